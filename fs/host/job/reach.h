/* Decides whether the mount could stop a process that requests a lock. */
#ifndef HOLDFAST_FS_HOST_JOB_REACH_H
#define HOLDFAST_FS_HOST_JOB_REACH_H

#include "fs/host/sys/process.h"

enum job_obstacle {
    OBSTACLE_NONE,
    OBSTACLE_PID_NAMESPACE, /* The process is outside the mount's PID namespace. */
    OBSTACLE_PROC,          /* The mount's /proc does not show it. */
    OBSTACLE_PERMISSION,    /* The mount may not signal it on behalf of the lock's user. */
};

/* Return what would prevent the mount from stopping the process of the thread `tid`.  A temporary
 * failure to read /proc is no obstacle: the code that needs the process reports it.
 *
 * @uid, @tid: as in a FUSE request. */
enum job_obstacle job_obstacle(struct process_table *t, uint32_t uid, uint32_t tid);

/* Return the obstacle's name in `.holdfast/status` and in the log. */
const char *job_obstacle_name(enum job_obstacle obstacle);

#endif
