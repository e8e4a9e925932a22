/* Receives the signals of `holdfast run`, and forwards those that the command has not received.
 *
 * The kernel signals the newest process of a group first, so the witness (guard.h) has a signal to
 * the group before this process does. */
#include "tools/cli/run/run.h"

#include "raftstore/base/proc.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

/* timeout(1) and systemd signal this process, and then its group or unit.  PM2 signals each process of
 * the tree.  A signal waits this long for such copies, of which the bare command would get one. */
#define MERGE_MS        50u
#define COPIES_MS       1000u /* A helper that lacks CPU time can report its copy this late. */
#define WITNESS_POLL_MS 20
#define WITNESS_POLLS   50u
#define BATCH_MAX       64u

/* Values of held_signal.receivers. */
enum {
    TO_RUN = 1 << CHILD_SIGNALS,
    TO_GUARD = 1 << CHILD_GUARD,
    TO_WITNESS = 1 << CHILD_WITNESS,
    TO_GROUP = TO_RUN | TO_WITNESS,
    TO_TREE = TO_GROUP | TO_GUARD,
};

/* Signals that arrived together. */
struct batch {
    struct signalfd_siginfo own[BATCH_MAX];
    unsigned n_own;
    sigset_t of_group;
};

static bool is_termination(int number)
{
    return number == SIGTERM || number == SIGINT || number == SIGHUP || number == SIGQUIT;
}

/* Return true for the signals with which a manager stops or reloads a job. */
static bool is_merged(int number)
{
    return is_termination(number) || number == SIGUSR1 || number == SIGUSR2;
}

static bool ends_descendants(const struct child *c, int number)
{
    return is_termination(number) && !c->state->command_only && !c->state->is_service &&
           !sigismember(&c->ignored, number);
}

/* Return a number from /proc/PID/status, or 0 if it cannot be read. */
static uint64_t status_number(pid_t pid, const char *label, int base)
{
    char text[4096] = "";
    (void)proc_read(pid, "status", text, sizeof text);
    const char *line = strstr(text, label);
    return line != NULL ? strtoull(line + strlen(label), NULL, base) : 0;
}

/* A manager such as systemd or PM2 is an ancestor, and gives its job another process group. */
static bool is_manager(pid_t sender)
{
    pid_t pid = getppid();
    while (pid > 1 && pid != sender)
        pid = (pid_t)status_number(pid, "\nPPid:", 10);
    return sender != 0 && pid == sender && getpgid(sender) != getpgrp();
}

static bool can_survive(pid_t pid, int number)
{
    char wchan[64] = ""; /* sigwait(3) unblocks the signals for which it waits. */
    (void)proc_read(pid, "wchan", wchan, sizeof wchan);
    uint64_t set = status_number(pid, "\nSigBlk:", 16) | status_number(pid, "\nSigCgt:", 16) |
                   status_number(pid, "\nSigIgn:", 16);
    return (set >> (number - 1) & 1) != 0 || strstr(wchan, "sigtimedwait") != NULL;
}

/* `kill $(pgrep -P PID) PID` misses the sentry.  `killall PATH` reaches it, but is not a manager.  Neither
 * reaches the command, and in case of doubt, a repeated signal is better than a lost one. */
static bool has_reached_tree(struct job_state *s, pid_t command, int number, uint32_t sender)
{
    pid_t sentry = s->sentry;
    bool is_pending =
        sentry != 0 && (status_number(sentry, "\nShdPnd:", 16) >> (number - 1) & 1) != 0;
    if (atomic_exchange(&s->sentry_senders[number], 0) != sender && !is_pending)
        return false;
    return is_manager((pid_t)sender) && (command == 0 || can_survive(command, number));
}

/* A command that has received a signal with the group, or has sent it, decides what happens:
 * descendants outside the group get it only if it terminates the command. */
static void deliver(struct child *c, int number, uint32_t sender, unsigned receivers)
{
    pid_t command = c->state->has_ended || c->ended ? 0 : c->pid;
    pid_t group = command != 0 ? getpgid(command) : 0;
    bool is_of_tree = receivers == TO_TREE && has_reached_tree(c->state, command, number, sender);
    bool is_of_group = receivers == TO_GROUP;
    /* `kill 1` asks a container to stop, which includes the sender. */
    bool is_from_command = command != 0 && sender == (uint32_t)command && getpid() != 1;
    bool has_it =
        is_of_tree || is_from_command || (command != 0 && is_of_group && group == getpgrp());
    if (ends_descendants(c, number)) {
        c->ending = number;
        descendants_begin_signal(&c->descendants, is_of_tree                       ? GROUP_ALL
                                                  : is_of_group || is_from_command ? getpgrp()
                                                                                   : GROUP_NONE);
        if (!has_it)
            descendants_signal(&c->descendants, number, command);
    } else if (command != 0 && !has_it) {
        /* A command that has made a group for itself, as timeout(1) does, would lead the job's. */
        (void)kill(is_of_group && group == command ? -command : command, number);
    }
}

static void deliver_held(struct child *c, int number)
{
    struct held_signal *held = &c->held[number];
    if (held->is_held && !c->over)
        deliver(c, number, held->sender, held->receivers);
    held->is_held = false;
}

static void read_signals(struct child *c, bool asks);

static void on_merge_end(uv_timer_t *timer)
{
    struct child *c = timer->data;
    read_signals(c, true);
    for (int number = 1; number <= SIGTERM; number++)
        deliver_held(c, number);
}

/* Record a copy of a signal.  Another sender, or a second copy for one process, begins a new signal. */
static void add_copy(struct child *c, struct signal_note s, unsigned receivers)
{
    struct held_signal *held = &c->held[s.number];
    /* The witness's copy has been recorded, and timeout(1) has already sent one to this process. */
    bool is_repeated = receivers != TO_GROUP && (held->receivers & receivers) != 0;
    if (is_repeated || held->sender != s.sender || uv_now(c->loop) - held->seen_ms > COPIES_MS) {
        deliver_held(c, s.number);
        *held = (struct held_signal){.sender = s.sender};
    }
    held->receivers |= receivers;
    held->seen_ms = uv_now(c->loop);
}

static void hold(struct child *c, struct signal_note s, unsigned receivers)
{
    add_copy(c, s, receivers);
    c->held[s.number].is_held = true;
    /* Nothing is forwarded in this case.  A later copy from the guard holds the signal again. */
    if (receivers == TO_GROUP && c->held[s.number].receivers == TO_GROUP &&
        getpgid(c->pid) == getpgrp())
        deliver_held(c, s.number);
    else if (!uv_is_active((uv_handle_t *)&c->merge))
        (void)uv_timer_start(&c->merge, on_merge_end, MERGE_MS, 0); /* Cannot fail. */
}

/* Return whether a signal terminates a process by default.  SIGPIPE is ignored in this program. */
static bool is_fatal(int number)
{
    return number != SIGCONT && number != SIGTTIN && number != SIGTTOU && number != SIGURG &&
           number != SIGWINCH && number != SIGPIPE;
}

static void on_signal(struct child *c, struct signal_note s, unsigned receivers)
{
    bool is_ignored = sigismember(&c->ignored, s.number);
    if (s.number == SIGCONT)
        c->callbacks.on_continue(c->callbacks.arg);
    if (s.number == SIGTSTP || s.number == SIGCONT)
        c->suspend_ms = s.number == SIGTSTP ? uv_now(c->loop) : 0;
    if (s.number == SIGCHLD || s.sender == (uint32_t)getpid() ||
        (c->guard != 0 && s.sender == (uint32_t)c->guard))
        return;
    c->was_told_to_stop |= s.number == SIGTERM && s.sender != (uint32_t)c->pid;
    c->was_interrupted |= (s.number == SIGTERM || s.number == SIGINT || s.number == SIGQUIT) &&
                          s.sender != (uint32_t)c->pid && !is_ignored && !c->over;
    if (s.number == SIGTSTP && (c->pid == 0 || c->ended)) {
        if (!c->in_grace && !is_ignored)
            (void)raise(SIGSTOP);
    } else if (c->pid == 0 || c->over) {
        bool is_reload =
            c->state->is_service && s.number == SIGHUP; /* A standby keeps its place. */
        if (is_fatal(s.number) && !is_ignored && !is_reload)
            c->callbacks.on_signal(c->callbacks.arg, s);
    } else if (is_merged(s.number)) {
        hold(c, s, receivers);
    } else {
        deliver(c, s.number, s.sender, receivers);
    }
}

/* Return true if the process group has just received the same signal from the same sender. */
static bool is_last_copy(const struct child *c, struct signal_note note)
{
    if (!is_merged(note.number))
        return false;
    const struct held_signal *held = &c->held[note.number];
    return held->sender == note.sender && held->receivers == TO_GROUP &&
           uv_now(c->loop) - held->seen_ms <= COPIES_MS;
}

void forward_from_guard(struct child *c, struct signal_note note)
{
    if (note.sender != 1 || is_last_copy(c, note))
        on_signal(c, note, TO_GUARD);
    else if (is_merged(note.number)) /* Process 1 signals all processes of a unit or a host. */
        add_copy(c, note, TO_GUARD);
}

static void close_witness(struct child *c)
{
    (void)uv_poll_stop(&c->polls[CHILD_WITNESS]); /* Cannot fail. */
    c->has_witness = false;
}

/* Read the witness's notes up to its reply to a new request.  Without one, a signal is forwarded. */
static void ask_witness(struct child *c, struct batch *b)
{
    struct pollfd p = {.fd = c->fds[CHILD_WITNESS], .events = POLLIN};
    struct signal_note note = {.sender = ++c->n_queries};
    (void)send(p.fd, &note, sizeof note, MSG_DONTWAIT | MSG_NOSIGNAL);
    for (unsigned n_polls = 0; n_polls < WITNESS_POLLS;) {
        ssize_t n = recv(p.fd, &note, sizeof note, MSG_DONTWAIT);
        if (n < 0 && errno == EAGAIN) {
            child_continue_helpers(c);
            n_polls += poll(&p, 1, WITNESS_POLL_MS) <= 0;
        } else if (n <= 0) {
            close_witness(c);
            return;
        } else if (note.number == 0 && note.sender == c->n_queries) {
            return;
        } else if (note.number != 0 && note.sender != (uint32_t)getpid()) {
            (void)sigaddset(&b->of_group, note.number);
            if (is_merged(note.number))
                add_copy(c, note, TO_WITNESS);
        }
    }
}

/* Return: true if there was a signal that may be one to the group. */
static bool read_own(const struct child *c, struct batch *b)
{
    bool is_found = false;
    while (b->n_own < BATCH_MAX &&
           read(c->fds[CHILD_SIGNALS], &b->own[b->n_own], sizeof b->own[0]) > 0)
        is_found |= b->own[b->n_own++].ssi_signo != SIGCHLD;
    return is_found;
}

/* @asks: query the witness even if no signal is pending. */
static void read_signals(struct child *c, bool asks)
{
    struct batch b = {.of_group = c->unread_of_group};
    char byte;
    asks |= read_own(c, &b);
    asks = c->has_witness &&
           (asks || recv(c->fds[CHILD_WITNESS], &byte, 1, MSG_DONTWAIT | MSG_PEEK) >= 0);
    while (asks && c->has_witness) {
        ask_witness(c, &b);
        /* This call changes nothing, because the guard leads a session.  It needs a lock that the kernel
         * holds until it has signaled the whole group. */
        if (c->guard != 0)
            (void)setpgid(c->guard, c->guard);
        asks = read_own(c, &b);
    }
    sigset_t unread = {0};
    if (b.n_own == BATCH_MAX)
        (void)sigpending(&unread);
    (void)sigandset(&c->unread_of_group, &b.of_group, &unread);
    for (unsigned i = 0; i < b.n_own; i++) {
        struct signal_note s = {(int)b.own[i].ssi_signo, b.own[i].ssi_pid};
        on_signal(c, s, sigismember(&b.of_group, s.number) ? TO_GROUP : TO_RUN);
    }
}

void forward_read_signals(struct child *c)
{
    read_signals(c, false);
}
