/* What the FUSE handlers remember between calls.  All zeros is the initial state. */
#ifndef HOLDFAST_FS_CALLS_OPS_STATE_H
#define HOLDFAST_FS_CALLS_OPS_STATE_H

#include "fs/state/core/fs.h"

#include <sys/statvfs.h>

struct ops_state {
    struct user_rate *rate; /* Per-user rate limit (fs/calls/ops/rate_limit.h), or NULL. */
    /* The handler that fs/calls/ops/try_flock.h has wrapped. */
    void (*plain_flock)(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, int op);
    struct statvfs counts[2]; /* The latest statfs(2) of other users and of root. */
};

#endif
