/* The supervisor's check that its daemon makes progress.
 *
 * Each heartbeat (fs/program/daemon/heartbeat.h) carries a timeout of half the time until the earliest
 * deadline that depends on the daemon.  The watchdog divides the timeout into WATCHDOG_CHECKS
 * intervals and counts intervals, not elapsed time.  A suspend, or a freeze that includes the
 * supervisor, therefore costs the daemon at most one interval.
 *
 * After WATCHDOG_CHECKS intervals without a heartbeat, the daemon's main thread's state decides:
 *
 * | state                           | verdict                                                    |
 * |---------------------------------|------------------------------------------------------------|
 * | stopped by a signal or debugger | replace it                                                 |
 * | blocked at two checks in a row  | replace it                                                 |
 * | running, with CPU time used     | replace it once it has used more than a restart would cost |
 * | waiting for a CPU               | keep it, since a successor would be no faster              |
 *
 * A daemon that is still restoring the mount's state sends no heartbeats.  It is replaced only if
 * it is stopped; the supervisor's time limit covers the other cases. */
#ifndef HOLDFAST_FS_PROGRAM_SUPERVISOR_WATCHDOG_H
#define HOLDFAST_FS_PROGRAM_SUPERVISOR_WATCHDOG_H

#include <stdint.h>
#include <sys/types.h>

#define WATCHDOG_CHECKS         4u
#define WATCHDOG_TIMEOUT_MIN_MS 100u
#define WATCHDOG_TIMEOUT_MAX_MS 5000u
/* The daemon may use at least this much CPU time without a heartbeat before it counts as stuck. */
#define WATCHDOG_CPU_MIN_MS 500u
/* On a busy host, using that much takes longer than a session lasts.  After this long without a
 * heartbeat, twice the CPU time of the longest normal turn is therefore enough. */
#define WATCHDOG_LATE_MS     2500u
#define WATCHDOG_CPU_LATE_MS 50u

enum watchdog_verdict { WATCHDOG_OK, WATCHDOG_STOPPED, WATCHDOG_STUCK };

struct watchdog {
    pid_t pid;
    /* The daemon is still restoring its state: no heartbeat has arrived yet. */
    bool restoring;
    uint64_t timeout_ms;    /* Time allowed between heartbeats; 0 disables the watchdog. */
    bool was_runnable;      /* At the last check. */
    uint64_t check_boot_ns; /* When the next check is due. */
    unsigned n_missed;      /* Checks since the last heartbeat. */
    uint64_t missed_cpu_ms; /* The daemon's CPU time at the first missed heartbeat. */
    /* The daemon's CPU time at its first heartbeat, which estimates the cost of a restart. */
    uint64_t restore_cpu_ms;
};

/* Return the heartbeat timeout for a deadline: half the remaining time, clamped between
 * WATCHDOG_TIMEOUT_MIN_MS and WATCHDOG_TIMEOUT_MAX_MS. */
uint64_t watchdog_timeout_ms(uint64_t deadline_boot_ns, uint64_t now_boot_ns);

/* Watch a new daemon, a child of the caller.
 *
 * @ready_boot_ns: when it must be ready; 0: unlimited. */
void watchdog_start(struct watchdog *w, pid_t pid, uint64_t ready_boot_ns, uint64_t now_boot_ns);
void watchdog_stop(struct watchdog *w);

void watchdog_heartbeat(struct watchdog *w, uint64_t timeout_ms, uint64_t now_boot_ns);

/* Return when watchdog_check() must next be called, or UINT64_MAX for never. */
uint64_t watchdog_due_boot_ns(const struct watchdog *w);

/* Check the daemon's progress, after all pending heartbeats have been received.  An early call has
 * no effect. */
enum watchdog_verdict watchdog_check(struct watchdog *w, uint64_t now_boot_ns);

const char *watchdog_verdict_name(enum watchdog_verdict verdict);

#endif
