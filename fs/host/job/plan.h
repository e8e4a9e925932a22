/* Decides how a job is stopped.  The daemon and the supervisor both use this function, which is pure.
 *
 * | cause                               | signal              | SIGKILL                 |
 * |-------------------------------------|---------------------|-------------------------|
 * | a loss, or the end of the mount     | `lost=`             | after `grace=`          |
 * | `is_past_grace`                     | `lost=`             | now                     |
 * | LOSS_UNCONFIRMED                    |                     | now                     |
 * | LOSS_SHUTDOWN                       | `lost=`, or SIGTERM | after `grace=`, or 20 s |
 * | a loss in a shutdown, `noprotect`   |                     | now                     | */
#ifndef HOLDFAST_FS_HOST_JOB_PLAN_H
#define HOLDFAST_FS_HOST_JOB_PLAN_H

#include "fs/host/config/options.h"
#include "fs/host/job/loss_log.h"

#define STOP_NEVER UINT64_MAX

struct stop_cause {
    enum loss_reason reason;
    uint64_t deadline_boot_ns; /* Of the lock; 0 or 1 if it is unknown. */
    uint64_t grace_ms;         /* How long the cluster keeps the lock after that deadline. */
    bool is_past_grace; /* The cluster no longer keeps the lock, whatever the deadline says. */
};

struct stop_plan {
    int signal; /* 0: none. */
    /* The time of the cause.  A process gets one signal for each, however many locks it has. */
    uint64_t event_boot_ns;
    uint64_t kill_boot_ns;
};

struct stop_plan stop_plan(const struct options *o, struct stop_cause cause, uint64_t now_boot_ns);

/* Return true if `lost=` applies to a lock.  @is_renewed: the mount renews it. */
static inline bool stop_plan_applies(const struct options *o, bool is_renewed)
{
    return o->lost_signal != 0 && (is_renewed || !o->lost_only_renewed);
}

/* Return true if a lock still has the short times with which version 1.0.0 granted it on a mount that
 * stopped no job.  A brief outage would kill its job, without a grace period.
 * @lease_grace_ms: 0 for a lock of the session. */
static inline bool
stop_plan_spares(const struct options *o, uint64_t session_grace_ms, uint64_t lease_grace_ms)
{
    return o->protects_by_default && session_grace_ms == 0 && lease_grace_ms == 0;
}

#endif
