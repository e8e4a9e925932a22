#include "fs/locks/file/caller_check.h"

#include "fs/state/fuse/fuse_request.h"
#include "fs/state/fuse/reply.h"
#include "raftstore/base/log.h"

#include <errno.h>

enum job_obstacle caller_obstacle(struct fs *fs, const struct fuse_ctx *caller)
{
    if (!stop_plan_applies(fs->options, true))
        return OBSTACLE_NONE;
    return job_obstacle(fs->processes, caller->uid, (uint32_t)caller->pid);
}

bool caller_is_refused(struct fs *fs, const struct fuse_ctx *caller)
{
    static const char *const remedies[] = {
        [OBSTACLE_PID_NAMESPACE] = "the caller is outside the mount's PID namespace; run the mount "
                                   "in the host's PID namespace (--pid host, hostPID: true)",
        [OBSTACLE_PROC] = "/proc hides the caller; give the mount a /proc of its own PID "
                          "namespace, without hidepid=",
        [OBSTACLE_PERMISSION] = "the mount may not signal the caller; run the mount as root with "
                                "CAP_KILL, and lock with the process's real or saved user ID",
    };
    enum job_obstacle obstacle = caller_obstacle(fs, caller);
    if (obstacle == OBSTACLE_NONE)
        return false;
    fs->files->refusals.n++;
    fs->files->refusals.last = obstacle;
    LOG_WARN_LIMITED("lock refused: the mount could not stop the caller after a loss",
                     "uid=%u pid=%d cause=%s why=\"%s, or mount with noprotect to stop no job\"",
                     caller->uid, caller->pid, job_obstacle_name(obstacle), remedies[obstacle]);
    return true;
}

bool caller_refuse(fuse_req_t req)
{
    bool is_refused = caller_is_refused(fuse_request_fs(req), fuse_req_ctx(req));
    if (is_refused)
        (void)fs_reply_err(req, EPERM);
    return is_refused;
}
