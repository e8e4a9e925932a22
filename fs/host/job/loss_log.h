/* Logs lost locks and leases in one format.  mount.holdfast(8) documents the reasons. */
#ifndef HOLDFAST_FS_HOST_JOB_LOSS_LOG_H
#define HOLDFAST_FS_HOST_JOB_LOSS_LOG_H

#include "raftstore/base/bytes.h"

#include <stdint.h>

enum loss_reason {
    LOSS_UNKNOWN, /* The cluster no longer has the lock, and no event has reported why. */
    LOSS_EXPIRED,
    LOSS_BROKEN,
    LOSS_RELEASED, /* By a process other than the holder. */
    LOSS_RENAMED,
    LOSS_UNMOUNTED,
    LOSS_UNCONFIRMED, /* A request that may have ended the lock has an unknown outcome. */
    LOSS_SHUTDOWN,    /* The lock is still valid, but the host is shutting down. */
    LOSS_NONE,        /* The holder has requested the end.  Every other end is a loss. */
};

struct loss_cause {
    enum loss_reason reason;
    struct bytes broken_by, break_reason; /* Empty if unknown. */
    /* With LOSS_EXPIRED: why the cluster denied the lease's renewal; NULL if it did not. */
    const char *denial;
    uint64_t newest_token; /* The token that a rename has reissued for the lease, or 0. */
};

static inline struct loss_cause loss_cause(enum loss_reason reason)
{
    return (struct loss_cause){.reason = reason};
}

/* Return the reason that corresponds to the code of an event or of a failed renewal. */
enum loss_reason loss_reason_of_code(uint32_t code);

/* Log the loss of a flock or fcntl lock, or of a lease.  `pid` is the holder, or 0 if unknown. */
void loss_log_lock(struct bytes path, uint64_t token, uint32_t pid, struct loss_cause cause);
void loss_log_lease(struct bytes path, uint64_t token, uint32_t pid, struct loss_cause cause);

#endif
