/* Starts the command of `holdfast run` below its guard (guard.h), and follows its state.
 *
 * The command stays in this process group, as under env(1) or flock(1), so pipelines and job
 * control work as usual, and Ctrl-C and Ctrl-Z reach it directly.  If the terminal stops the
 * command, this process stops too, so that the shell sees the job stop.  If SIGSTOP stops the
 * command, this process keeps running and holding the locks. */
#include "tools/cli/run/run.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

/* su(1) and top(1) handle SIGTSTP, and then stop by SIGSTOP within this time. */
#define SUSPEND_MS 5000u

#define SENTRY_DELAY_MS 10 /* A shorter job does not pay for that process. */

/* ---- The job's state ------------------------------------------------------------------------- */

int child_exit_code(int status)
{
    return WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
}

uint64_t child_fatal_signal_bit(int status)
{
    int number = WIFSIGNALED(status) || WIFEXITED(status) ? child_exit_code(status) - 128 : 0;
    return number > 0 && number <= 64 ? UINT64_C(1) << (number - 1) : 0;
}

void child_continue_helpers(const struct child *c)
{
    const pid_t helpers[] = {c->guard, c->witness};
    for (unsigned i = 0; i < 2; i++) {
        siginfo_t info = {0};
        if (helpers[i] != 0 && waitid(P_PID, (id_t)helpers[i], &info, WSTOPPED | WNOHANG) == 0 &&
            info.si_pid != 0)
            (void)kill(helpers[i], SIGCONT);
    }
}

static void end_witness(struct child *c)
{
    if (c->witness == 0)
        return;
    (void)kill(c->witness, SIGKILL);
    (void)waitpid(c->witness, NULL, 0);
    c->witness = 0;
    pid_t sentry = atomic_exchange(&c->state->sentry, 0); /* This process has adopted it. */
    if (sentry > 0 && kill(sentry, SIGKILL) == 0)
        (void)waitpid(sentry, NULL, 0);
}

/* The remaining descendants are now children of this process. */
static void on_guard_exit(struct child *c, int status)
{
    c->guard = c->descendants.guard = 0;
    end_witness(c);
    if (c->state->is_empty || status == 0 || c->over)
        return;
    c->is_unguarded = c->is_killing = true;
    c->state->command_only = false;
    run_report("the guard process has died; SIGKILL sent to the command and its descendants");
}

static void reap(struct child *c)
{
    struct job_state *s = c->state;
    int status;
    pid_t pid;
    child_continue_helpers(c);
    while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
        descendants_reaped(&c->descendants, pid);
        s->fatal_signals |= child_fatal_signal_bit(status);
        if (pid == c->witness) {
            c->witness = 0;
        } else if (pid == s->sentry) {
            s->sentry = 0;
        } else if (pid == c->guard) {
            on_guard_exit(c, status);
        } else if (pid == c->pid && !s->has_ended) { /* The PID may be reused after that. */
            s->status = status;
            s->has_ended = true;
        }
    }
}

/* Stop with the signal that has stopped the command.  The guard undoes that if the command continues. */
static void follow_stop(struct child *c)
{
    struct sigaction normal = {.sa_handler = SIG_DFL};
    unsigned n_stops = c->state->n_stops;
    int number = c->state->stop_signal;
    sigset_t set;
    bool is_suspended = c->suspend_ms != 0 && uv_now(c->loop) - c->suspend_ms < SUSPEND_MS;
    if (number == 0 || n_stops == c->n_stops || c->in_grace || c->guard == 0 ||
        (number == SIGSTOP && !is_suspended))
        return;
    c->n_stops = n_stops;
    (void)sigemptyset(&set);
    (void)sigaddset(&set, number);
    (void)sigaction(number, &normal, NULL); /* Fails for SIGSTOP. */
    c->state->is_following = true;
    if (c->state->stop_signal != 0) {
        (void)raise(number);
        (void)sigprocmask(SIG_UNBLOCK, &set, NULL);
        (void)sigprocmask(SIG_BLOCK, &set, NULL);
    }
    c->state->is_following = false;
}

static void update(struct child *c)
{
    struct job_state *s = c->state;
    if (c->is_killing)
        child_stop(c, SIGKILL);
    bool is_left = !s->is_empty && (c->guard != 0 || descendants_are_left(&c->descendants));
    /* A guard that was killed may have reaped the command without recording its status. */
    c->ended = s->has_ended || !is_left;
    c->status = s->has_ended ? s->status : SIGKILL;
    c->over = c->ended && (s->command_only || !is_left);
    if (s->is_lost)
        c->callbacks.on_continue(c->callbacks.arg);
    /* A process exited because of the forwarded termination signal, so also send that signal to
     * orphaned or newly forked processes. */
    uint64_t fatal = atomic_exchange(&s->fatal_signals, 0);
    if (c->ending != 0 && (fatal >> (c->ending - 1) & 1) != 0 && c->ended && !c->over)
        descendants_signal(&c->descendants, c->ending, 0);
    follow_stop(c);
}

static void read_guard(struct child *c)
{
    struct signal_note note;
    ssize_t n;
    while ((n = recv(c->fds[CHILD_GUARD], &note, sizeof note, MSG_DONTWAIT)) > 0) {
        if (note.number != 0)
            forward_from_guard(c, note);
    }
    if (n == 0 || errno != EAGAIN)
        (void)uv_poll_stop(&c->polls[CHILD_GUARD]); /* Cannot fail. */
}

static void on_readable(uv_poll_t *poll, int status, int events)
{
    struct child *c = poll->data;
    (void)status; /* The reads report any error. */
    (void)events;
    forward_read_signals(c);
    if (c->pid != 0)
        read_guard(c);
    reap(c); /* Process 1 also adopts orphans while it waits for the locks. */
    if (c->pid != 0 && !c->over)
        update(c);
    uv_stop(c->loop);
}

static int watch(struct child *c, enum child_channel channel, int fd)
{
    int rc = uv_poll_init(c->loop, &c->polls[channel], fd);
    if (rc < 0) {
        (void)close(fd);
        return rc;
    }
    c->fds[channel] = fd;
    c->polls[channel].data = c;
    uv_unref((uv_handle_t *)&c->polls[channel]); /* Only the client keeps the loop alive. */
    return uv_poll_start(&c->polls[channel], UV_READABLE, on_readable);
}

int child_init(struct child *c,
               uv_loop_t *loop,
               const struct child_callbacks *callbacks,
               const struct sigaction *old_pipe)
{
    struct sigaction normal = {.sa_handler = SIG_DFL}, old;
    sigset_t all;
    *c = (struct child){.callbacks = *callbacks,
                        .loop = loop,
                        .old_pipe = *old_pipe,
                        .fds = {-1, -1, -1},
                        .error_fd = -1};
    c->state =
        mmap(NULL, sizeof *c->state, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (c->state == MAP_FAILED)
        return -errno;
    for (int number = 1; number < NSIG; number++) {
        if (sigaction(number, NULL, &old) == 0 && old.sa_handler == SIG_IGN)
            (void)sigaddset(&c->ignored, number);
    }
    (void)sigaction(SIGCHLD, &normal, &c->old_child);
    (void)sigfillset(&all);
    (void)sigprocmask(SIG_BLOCK, &all, &c->old_mask); /* Cannot fail. */
    int fd = signalfd(-1, &all, SFD_CLOEXEC | SFD_NONBLOCK);
    int rc = fd < 0 ? -errno : watch(c, CHILD_SIGNALS, fd);
    if (rc == 0) {
        (void)uv_timer_init(loop, &c->merge); /* Cannot fail. */
        c->merge.data = c;
        reap(c); /* No SIGCHLD is pending for a child that has already exited. */
    }
    return rc;
}

void child_deinit(struct child *c)
{
    uv_close((uv_handle_t *)&c->merge, NULL);
    for (unsigned i = 0; i < CHILD_CHANNELS; i++) {
        if (c->fds[i] >= 0)
            uv_close((uv_handle_t *)&c->polls[i], NULL);
    }
    (void)uv_run(c->loop, UV_RUN_NOWAIT);
    end_witness(c);
    if (c->guard != 0 && (c->over || c->pid == 0 || c->callbacks.free_locks == NULL)) {
        (void)kill(c->guard, SIGKILL);
        (void)waitpid(c->guard, NULL, 0);
    }
    for (unsigned i = 0; i < CHILD_CHANNELS; i++) {
        if (c->fds[i] >= 0)
            (void)close(c->fds[i]);
    }
    if (c->error_fd >= 0)
        (void)close(c->error_fd);
    descendants_deinit(&c->descendants);
    (void)munmap(c->state, sizeof *c->state);
}

/* ---- The command ----------------------------------------------------------------------------- */

struct launch {
    const struct child *child;
    char **command;
    pid_t run;
    int fd; /* Receives one byte when the command may start, and sends the errno of a failed exec. */
};

static void become_command(void *arg)
{
    const struct launch *l = arg;
    char byte;
    service_become_command(l->run);
    if (read(l->fd, &byte, 1) != 1)
        _exit(EXIT_OS);
    (void)sigaction(SIGCHLD, &l->child->old_child, NULL);
    (void)sigaction(SIGPIPE, &l->child->old_pipe, NULL);
    (void)sigprocmask(SIG_SETMASK, &l->child->old_mask, NULL);
    (void)execvp(l->command[0], l->command);
    int error = errno;
    (void)send(l->fd, &error, sizeof error, MSG_NOSIGNAL); /* Without it, the exit code suffices. */
    _exit(error == ENOENT ? EXIT_NOT_FOUND : EXIT_NOT_EXECUTABLE);
}

/* Fork a process with a socket to this one.  Return: as fork(2), with each side's end in *ret_fd. */
static pid_t fork_linked(int *ret_fd)
{
    int fds[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, fds) < 0)
        return -errno;
    pid_t pid = fork();
    if (pid < 0) {
        pid = -errno;
        (void)close(fds[0]);
    }
    (void)close(fds[pid != 0]);
    *ret_fd = fds[pid == 0];
    return pid;
}

static int start_guard(struct child *c, char **command, int *ret_link_fd)
{
    int fds[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, fds) < 0)
        return -errno;
    struct launch launch = {c, command, getpid(), fds[1]};
    c->error_fd = fds[0];
    pid_t pid = fork_linked(ret_link_fd);
    if (pid == 0) {
        (void)close(fds[0]);
        guard_run(&(struct guard_config){.state = c->state,
                                         .link_fd = *ret_link_fd,
                                         .loss_signal = c->loss_signal,
                                         .become_command = become_command,
                                         .arg = &launch,
                                         .keep_locks = c->callbacks.keep_locks,
                                         .free_locks = c->callbacks.free_locks,
                                         .locks_arg = c->callbacks.arg});
    }
    (void)close(fds[1]);
    c->guard = c->descendants.guard = pid > 0 ? pid : 0;
    return pid > 0 ? 0 : pid;
}

static void witness_send(int fd, struct signal_note note)
{
    if (send(fd, &note, sizeof note, MSG_NOSIGNAL) < 0)
        _exit(0);
}

/* Call in the witness.  Without a sentry, a signal to the whole tree is repeated. */
static void start_sentry(struct job_state *s, int link_fd)
{
    pid_t witness = getpid(), pid = fork();
    sigset_t all;
    siginfo_t info;
    if (pid != 0) {
        s->sentry = pid > 0 ? pid : 0;
        return;
    }
    (void)close(link_fd);
    (void)setsid();
    (void)sigfillset(&all);
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) < 0 || getppid() != witness)
        _exit(0);
    for (;;) {
        if (sigwaitinfo(&all, &info) > 0 && info.si_signo <= SIGTERM)
            s->sentry_senders[info.si_signo] = (uint32_t)info.si_pid;
    }
}

/* Run the witness, in a new child process that blocks all signals.
 * The reply to a request follows the notes of all signals that arrived before the request. */
[[noreturn]] static void witness_run(struct job_state *s, int link_fd)
{
    helper_rename("run-witness");
    int signal_fd = helper_begin(link_fd);
    struct pollfd fds[] = {{.fd = link_fd, .events = POLLIN}, {.fd = signal_fd, .events = POLLIN}};
    (void)poll(fds, 2, SENTRY_DELAY_MS);
    start_sentry(s, link_fd);
    for (;;) {
        struct signalfd_siginfo info;
        struct signal_note request;
        (void)poll(fds, 2, -1);
        ssize_t n = recv(link_fd, &request, sizeof request, MSG_DONTWAIT);
        if (n == 0)
            _exit(0);
        while (read(signal_fd, &info, sizeof info) == (ssize_t)sizeof info)
            witness_send(link_fd, (struct signal_note){(int)info.ssi_signo, info.ssi_pid});
        if (n > 0)
            witness_send(link_fd, request);
    }
}

static int start_witness(struct child *c)
{
    int fd = -1;
    pid_t pid = fork_linked(&fd);
    if (pid == 0)
        witness_run(c->state, fd);
    if (pid < 0)
        return pid;
    c->witness = pid;
    int rc = watch(c, CHILD_WITNESS, fd);
    c->has_witness = rc == 0;
    return rc;
}

/* The command starts only when the guard has left the group and the witness is in it. */
int child_start(struct child *c, char **command)
{
    struct signal_note note;
    int link_fd = -1;
    descendants_init(&c->descendants);
    if (prctl(PR_SET_CHILD_SUBREAPER, 1) < 0)
        return -errno;
    int rc = start_guard(c, command, &link_fd);
    if (rc < 0)
        return rc;
    rc = start_witness(c);
    bool is_ready = recv(link_fd, &note, sizeof note, 0) > 0;
    int watched = watch(c, CHILD_GUARD, link_fd);
    if (rc == 0)
        rc = !is_ready ? -ECHILD : c->state->command < 0 ? c->state->command : watched;
    if (rc < 0)
        return rc;
    c->pid = c->state->command;
    (void)send(c->error_fd, "", 1, MSG_NOSIGNAL); /* Fails only if the process has been killed. */
    return 0;
}

int child_exec_error(const struct child *c)
{
    int error;
    return recv(c->error_fd, &error, sizeof error, MSG_DONTWAIT) == (ssize_t)sizeof error ? -error
                                                                                          : 0;
}

void child_set_deadlines(struct child *c, struct job_deadlines d)
{
    bool is_sooner = d.kill_boot_ns < c->state->kill_boot_ns;
    c->state->kill_boot_ns = d.kill_boot_ns;
    c->state->signal_boot_ns = d.signal_boot_ns;
    c->state->late_boot_ns = d.late_boot_ns;
    if (is_sooner && c->guard != 0) /* Otherwise the guard wakes up in time. */
        (void)send(c->fds[CHILD_GUARD], "", 1, MSG_DONTWAIT | MSG_NOSIGNAL);
}

void child_begin_grace(struct child *c)
{
    c->in_grace = true;
    c->state->command_only = false;
}

void child_stop(struct child *c, int number)
{
    pid_t command = c->state->has_ended || c->ended ? 0 : c->pid;
    c->is_killing |= number == SIGKILL;
    if (job_signals_all(c->state, number)) {
        descendants_stop(&c->descendants, number, command, true);
    } else if (command != 0) {
        (void)kill(command, number);
        if (c->state->stop_signal != 0)
            (void)kill(command, SIGCONT); /* A stopped process cannot handle the signal. */
    }
}
