/* The command of `holdfast run` as a process.
 *
 * It stays in our process group, as under env(1) or flock(1), so that pipelines, the terminal and
 * the shell's job control see no difference: Ctrl-C and Ctrl-Z reach it from the terminal itself.
 * What is sent to us alone is passed on, and what is to end it, to all its descendants.  When it stops
 * for the terminal's sake, we stop, so that the shell sees the job stop; when it is stopped by SIGSTOP
 * we go on keeping its locks. */
#include "tools/cli/run/run.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

/* Those that go on to the command. */
static const int forwarded[] = {SIGTERM, SIGINT,  SIGHUP,  SIGQUIT,
                                SIGUSR1, SIGUSR2, SIGCONT, SIGTSTP};
#define N_FORWARDED (sizeof forwarded / sizeof forwarded[0])

/* Those that this process sets for itself; as in child.old. */
static const int changed[] = {SIGCHLD, SIGPIPE, SIGTTIN, SIGTTOU};
#define N_CHANGED (sizeof changed / sizeof changed[0])

/* ---- Signals of ours -------------------------------------------------------------------- */

/* SIGSTOP comes back when we are continued; SIGCONT is then read like any other signal. */
static void stop_self(const struct child *c)
{
    if (!c->in_grace)
        (void)raise(SIGSTOP);
}

static bool is_terminal_stop(int number)
{
    return number == SIGTSTP || number == SIGTTIN || number == SIGTTOU;
}

static bool is_to_end(int number)
{
    return number == SIGTERM || number == SIGINT || number == SIGHUP || number == SIGQUIT;
}

/* The command, and its descendants that lost their parents. */
static void reap(struct child *c)
{
    int status;
    pid_t pid;
    bool obeyed = false;
    while ((pid = waitpid(-1, &status, WNOHANG | WUNTRACED)) > 0) {
        bool is_command = pid == c->pid && !c->ended; /* Afterwards its number may be another's. */
        if (WIFSTOPPED(status)) {
            if (is_command && is_terminal_stop(WSTOPSIG(status)))
                stop_self(c);
            continue;
        }
        descendants_reaped(&c->descendants, pid);
        obeyed |= c->ending != 0 && child_exit_code(status) == 128 + c->ending;
        if (is_command) {
            c->ended = true;
            c->status = status;
        }
    }
    c->over = c->ended && (c->command_only || !descendants_are_left(&c->descendants));
    if (obeyed && c->ended && !c->over) /* Whom he left, or had only just started. */
        descendants_signal(&c->descendants, c->ending, 0);
}

/* A signal of ours, but not to stop or to continue, while not all is over.
 *
 * The terminal, and who signals the whole group, have reached the group already.  What comes of that
 * is, as without us, for the command to say: the others are told if it ends by it. */
static void pass_on(struct child *c, const struct signalfd_siginfo *info)
{
    int number = (int)info->ssi_signo;
    pid_t command = c->ended ? 0 : c->pid;
    bool told_us = command != 0 && info->ssi_pid == (uint32_t)command; /* What it knows. */
    bool group_knows = info->ssi_code > 0 || told_us;
    bool knows = told_us || (group_knows && getpgid(command) == getpgrp());
    if (c->command_only || !is_to_end(number)) {
        if (command != 0 && !knows)
            (void)kill(command, number);
        return;
    }
    c->ending = number;
    descendants_know(&c->descendants, group_knows ? getpgrp() : -1);
    if (command == 0 || !knows)
        descendants_signal(&c->descendants, number, command);
}

static void on_one(struct child *c, const struct signalfd_siginfo *info)
{
    int number = (int)info->ssi_signo;
    bool runs = c->pid != 0 && !c->ended;
    if (number == SIGCHLD) {
        reap(c);
    } else if (number == SIGCONT) {
        c->callbacks.on_continue(c->callbacks.arg);
        if (runs)
            (void)kill(c->pid, SIGCONT);
    } else if (number == SIGTSTP && !runs) {
        stop_self(c);
    } else if (c->pid != 0 && !c->over) {
        pass_on(c, info);
    } else {
        c->callbacks.on_signal(c->callbacks.arg, number);
    }
}

static void on_readable(uv_poll_t *poll, int status, int events)
{
    struct child *c = poll->data;
    struct signalfd_siginfo info;
    (void)status; /* Reading tells. */
    (void)events;
    while (read(c->signal_fd, &info, sizeof info) == (ssize_t)sizeof info)
        on_one(c, &info);
    uv_stop(c->loop);
}

int child_init(struct child *c,
               uv_loop_t *loop,
               const struct child_callbacks *callbacks,
               const struct sigaction *old_pipe)
{
    struct sigaction ignore = {.sa_handler = SIG_IGN}, normal = {.sa_handler = SIG_DFL}, old;
    sigset_t set;
    *c = (struct child){.callbacks = *callbacks, .loop = loop, .error_fd = -1};
    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGCHLD);
    for (size_t i = 0; i < N_FORWARDED; i++) {
        /* What is ignored (nohup, a shell's background) stays so, for the command too. */
        (void)sigaction(forwarded[i], NULL, &old);
        if (old.sa_handler != SIG_IGN)
            (void)sigaddset(&set, forwarded[i]);
    }
    for (size_t i = 0; i < N_CHANGED; i++)
        (void)sigaction(changed[i], changed[i] == SIGCHLD ? &normal : &ignore, &c->old[i]);
    c->old[1] = *old_pipe; /* Ignored since the program's start. */
    if (sigprocmask(SIG_BLOCK, &set, &c->old_mask) < 0)
        return -errno;
    c->signal_fd = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
    if (c->signal_fd < 0)
        return -errno;
    int rc = uv_poll_init(loop, &c->poll, c->signal_fd);
    if (rc < 0) {
        (void)close(c->signal_fd);
        return rc;
    }
    c->poll.data = c;
    uv_unref((uv_handle_t *)&c->poll); /* The loop goes on for the client's sake. */
    return uv_poll_start(&c->poll, UV_READABLE, on_readable);
}

void child_deinit(struct child *c)
{
    uv_close((uv_handle_t *)&c->poll, NULL);
    (void)uv_run(c->loop, UV_RUN_NOWAIT);
    descendants_deinit(&c->descendants);
    (void)close(c->signal_fd);
    if (c->error_fd >= 0)
        (void)close(c->error_fd);
}

/* ---- The command ------------------------------------------------------------------------ */

/* After fork(): only what may be done between it and exec. */
static void become(const struct child *c, char **command, pid_t parent, int error_fd)
{
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) < 0 || getppid() != parent)
        _exit(EXIT_OS);
    for (size_t i = 0; i < N_CHANGED; i++)
        (void)sigaction(changed[i], &c->old[i], NULL);
    (void)sigprocmask(SIG_SETMASK, &c->old_mask, NULL);
    (void)execvp(command[0], command);
    int error = errno;
    (void)!write(error_fd, &error, sizeof error); /* Else the exit code has to do. */
    _exit(error == ENOENT ? EXIT_NOT_FOUND : EXIT_NOT_EXECUTABLE);
}

int child_start(struct child *c, char **command)
{
    int fds[2];
    pid_t parent = getpid();
    descendants_init(&c->descendants);
    if (prctl(PR_SET_CHILD_SUBREAPER, 1) < 0 || pipe2(fds, O_CLOEXEC | O_NONBLOCK) < 0)
        return -errno;
    pid_t pid = fork();
    if (pid < 0) {
        int error = errno;
        (void)close(fds[0]);
        (void)close(fds[1]);
        return -error;
    }
    if (pid == 0)
        become(c, command, parent, fds[1]);
    (void)close(fds[1]);
    c->error_fd = fds[0];
    c->pid = pid;
    return 0;
}

int child_exec_error(const struct child *c)
{
    int error;
    return read(c->error_fd, &error, sizeof error) == (ssize_t)sizeof error ? -error : 0;
}

int child_exit_code(int status)
{
    return WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
}

void child_begin_grace(struct child *c)
{
    c->in_grace = true;
    c->command_only = false;
}

void child_stop(const struct child *c, int number)
{
    descendants_stop(&c->descendants, number, c->ended ? 0 : c->pid);
}
