/* The processes that `holdfast run` adds to its job.
 *
 *     run ----+-- witness -- sentry       the witness is in the job's process group
 *             `-- guard -- command ...    the guard has a session of its own
 *
 * The guard is the parent of the command and the subreaper of its descendants.  No signal to the job's
 * group or from its terminal reaches it.  It ends the job if `run` dies or misses the locks' deadline,
 * and `run` ends the job if the guard dies.  The survivor then frees the locks.  A parent in another session also leaves it unchanged
 * whether the job's group is orphaned, on which Ctrl-Z and hang-ups depend.
 *
 * A signal does not show whether it was sent to a process or to its group.  The witness reports every
 * signal that it receives, so that `run` forwards only those that the command has not received too.
 * Its child, the sentry, tells a signal to the whole tree from one to `run` and its children.
 *
 * Neither process may wait for `run`, which can be stopped, so the guard's state is in shared memory.
 *
 * If a process is killed or frozen:
 *
 * - `run`
 *     killed by SIGKILL: The guard sees their socket close, and kills the job immediately.  It then
 *       releases the locks, or keeps them for `--at-least`, and confirms any break
 *       (`run/stand_in.c`).
 *     frozen by SIGSTOP: Renewals stop.  The guard signals and kills the job at the deadlines.
 *       Once continued, `run` exits with 79.
 * - guard
 *     killed by SIGKILL: The kernel kills the command (`PR_SET_PDEATHSIG`).  `run`, also a
 *       subreaper, kills the descendants, frees the locks, and kills itself.
 *     frozen by SIGSTOP: `run` continues it.
 * - `run` and the guard
 *     killed by SIGKILL: The kernel kills only the command.  Its descendants outlive the locks.
 *     frozen by SIGSTOP: The job outlives the locks.
 * - witness
 *     killed by SIGKILL: The sentry dies too.  The command can receive a signal to the group twice.
 *     frozen by SIGSTOP: `run` continues it.
 * - sentry
 *     killed by SIGKILL: The command can receive a signal to the whole tree twice.
 *     frozen by SIGSTOP: `run` finds the pending signal in `/proc`.
 * - command
 *     killed by SIGKILL: `run` holds the locks until the descendants have exited; see also
 *       `--service` and `--command-only`.
 *     frozen by SIGSTOP: `run` keeps renewing.  After Ctrl-Z, however, it stops too, so that the
 *       shell sees the job stop. */
#ifndef HOLDFAST_TOOLS_CLI_RUN_GUARD_H
#define HOLDFAST_TOOLS_CLI_RUN_GUARD_H

#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <sys/types.h>

/* The local times that apply unless the locks are renewed; 0 for never. */
struct job_deadlines {
    uint64_t late_boot_ns;   /* A renewal is overdue. */
    uint64_t signal_boot_ns; /* The locks are lost. */
    uint64_t kill_boot_ns;   /* The grace period ends. */
};

struct job_state {
    _Atomic pid_t sentry;                         /* 0 before its start and once reaped. */
    _Atomic uint32_t sentry_senders[SIGTERM + 1]; /* By signal: the sender of its latest copy. */
    /* Constant once the guard exists. */
    bool is_service;   /* The guard ends the descendants when the command exits. */
    uint64_t grace_ms; /* Between its SIGTERM and its SIGKILL. */

    /* Written by `run`. */
    _Atomic uint64_t late_boot_ns, signal_boot_ns, kill_boot_ns;
    atomic_bool command_only; /* The job ends with the command. */
    atomic_bool is_following; /* `run` has stopped, or is about to, because the command has. */

    /* Written by the guard. */
    atomic_int command;     /* Its process ID, or the negative errno of fork(). */
    atomic_int stop_signal; /* The signal that has stopped the command; 0 while it runs. */
    atomic_uint n_stops;
    atomic_int status; /* The command's wait status, once `has_ended` is set. */
    atomic_bool has_ended;
    atomic_bool is_empty;         /* All descendants have exited. */
    atomic_bool has_killed_rest;  /* Descendants of a service have outlasted the grace period. */
    atomic_bool has_killed_early; /* The job is too large to wait for `kill_boot_ns`. */
    atomic_bool is_keeping;       /* The guard renews the locks. */

    /* Written by both. */
    atomic_bool is_lost; /* The process that sets this sends the signal for lost locks. */
    _Atomic uint64_t
        fatal_signals; /* Bit N - 1: a process has been reaped with the code 128 + N. */
};

/* Return whether a signal that stops the job also goes to the descendants.  A service stops its own
 * workers, if it can handle the signal. */
static inline bool job_signals_all(const struct job_state *s, int number)
{
    return !s->is_service || number == SIGKILL || number == SIGSTOP;
}

/* A message from the guard or the witness, on a SOCK_SEQPACKET socket. */
struct signal_note {
    int number; /* A signal that the process has received; 0 for a new state, or a reply. */
    uint32_t sender;
};

struct guard_config {
    struct job_state *state;
    int link_fd; /* The socket to `run`, whose death closes it. */
    int loss_signal;
    void (*become_command)(void *arg); /* Runs in the command's process, and does not return. */
    void *arg;
    /* Called repeatedly to renew the locks in place of `run`, while the job has a process that its user
     * may not signal.  Must not block.  May be NULL. */
    void (*keep_locks)(void *locks_arg);
    /* Called before the guard exits, if `run` has died and the job has exited.  May be NULL. */
    void (*free_locks)(void *locks_arg, int exit_code);
    void *locks_arg;
};

/* Run the guard in a new child process that blocks all signals. */
[[noreturn]] void guard_run(const struct guard_config *config);

/* ---- helper.c: what the guard and the witness have in common ---- */

/* Record the command line's memory, for helper_rename().  Call this before `argv` is permuted. */
void helper_set_command_line(int argc, char **argv);

/* Rename the process, so that `pkill holdfast` means `run` alone. */
void helper_rename(const char *name);

/* Close all descriptors above 2 except `link_fd`.  Return: a non-blocking signalfd for all signals, or -1. */
int helper_begin(int link_fd);

#endif
