/* Decides how a job is stopped.  The daemon and the supervisor both use this function, which is pure.
 *
 * | cause                              | signal                    | SIGKILL                       |
 * |------------------------------------|---------------------------|-------------------------------|
 * | a loss, or the end of the mount    | `lost=`                   | after `grace=`, or never      |
 * | the same with `lost=freeze`        | SIGSTOP if `may_resume`   | after `grace=`; otherwise now |
 * | LOSS_UNCONFIRMED with `grace=`     |                           | now                           |
 * | `is_past_grace` with `grace=`      | `lost=`                   | now                           |
 * | LOSS_SHUTDOWN                      | `lost=`, or SIGTERM       | after `grace=`, or 20 s       |
 * | a loss in a shutdown, without grace|                           | now                           | */
#ifndef HOLDFAST_FS_JOB_PLAN_H
#define HOLDFAST_FS_JOB_PLAN_H

#include "fs/config/options.h"
#include "fs/job/loss_log.h"

#define STOP_NEVER UINT64_MAX

struct stop_cause {
    enum loss_reason reason;
    uint64_t deadline_boot_ns; /* Of the lock; 0 or 1 if it is unknown. */
    uint64_t grace_ms;         /* How long the cluster keeps the lock after that deadline. */
    bool may_resume;           /* The lock's session is in doubt, and may still be resumed. */
    bool is_host_stopping;
    bool is_past_grace; /* The cluster no longer keeps the lock, whatever the deadline says. */
};

struct stop_plan {
    int signal; /* 0: none. */
    /* The time of the cause.  A process gets one signal for each, however many locks it has. */
    uint64_t event_boot_ns;
    uint64_t kill_boot_ns;
    bool is_frozen; /* A resumed session cancels the plan. */
};

struct stop_plan stop_plan(const struct options *o, struct stop_cause cause, uint64_t now_boot_ns);

/* Return true if the job is certain to end.  Any other plan only notifies or pauses it. */
static inline bool stop_plan_is_final(const struct stop_plan *p)
{
    return p->kill_boot_ns != STOP_NEVER && !p->is_frozen;
}

/* Return true if `lost=` applies to a lock.  @is_renewed: the mount renews it. */
static inline bool stop_plan_applies(const struct options *o, bool is_renewed)
{
    return (o->lost_signal != 0 || o->lost_freeze) && (is_renewed || !o->lost_only_renewed);
}

#endif
