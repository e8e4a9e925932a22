#include "fs/host/job/reach.h"

#include <errno.h>

enum job_obstacle job_obstacle(struct process_table *t, uint32_t uid, uint32_t tid)
{
    struct lineage caller;
    if (tid == 0)
        return OBSTACLE_PID_NAMESPACE;
    int r = process_identify(t, tid, &caller);
    if (caller.n == 0)
        return r == 0 || r == -EACCES ? OBSTACLE_PROC : OBSTACLE_NONE;
    r = process_may_signal(t, caller.ids[0], uid);
    return r == -EPERM || r == -EACCES ? OBSTACLE_PERMISSION : OBSTACLE_NONE;
}

const char *job_obstacle_name(enum job_obstacle obstacle)
{
    static const char *const names[] = {
        [OBSTACLE_NONE] = "none",
        [OBSTACLE_PID_NAMESPACE] = "pid_namespace",
        [OBSTACLE_PROC] = "proc",
        [OBSTACLE_PERMISSION] = "permission",
    };
    return names[obstacle];
}
