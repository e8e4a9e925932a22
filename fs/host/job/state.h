/* What a daemon knows about its holders' jobs, and about those that it is stopping. */
#ifndef HOLDFAST_FS_HOST_JOB_STATE_H
#define HOLDFAST_FS_HOST_JOB_STATE_H

#include "fs/host/job/child_cache.h"
#include "fs/host/job/stopping.h"
#include "raftstore/client/boot_timer.h"

struct job_state {
    struct open_traces traces;
    struct child_cache children;
    struct boot_timer children_timer; /* Refreshes `children` while a file has a trace. */
    struct stopping stopping;
    struct boot_timer stop_timer; /* The next turn of `stopping`. */
    bool has_signaled;            /* Further losses wait for that turn. */
    bool sees_holders;            /* Caches a true result of job_signal_reaches_all(). */
    struct id_list leaving;       /* Holders that wait for holder_leave_after_checks(). */
    uint64_t ended_early_boot_ns; /* When a session last ended before its deadline, or 0. */
    /* Why the mount is ending its jobs (fs/program/daemon/host_shutdown.h), or LOSS_NONE. */
    enum loss_reason ending;
};

#endif
