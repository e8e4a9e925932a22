/* Refuses a lock to a process that the mount could not stop after a loss, unless it has `noprotect`.
 *
 * Every call that takes a lock is checked, because a descriptor can pass to another process.  An open
 * that creates a name or may write to a file is checked too: a failed non-blocking flock(2) can only
 * report a busy lock (fs/calls/ops/try_flock.h), so its caller would never see the error.  Reading, and the
 * commands for an existing lease, are not refused. */
#ifndef HOLDFAST_FS_LOCKS_FILE_CALLER_CHECK_H
#define HOLDFAST_FS_LOCKS_FILE_CALLER_CHECK_H

#include "fs/locks/file/state.h"
#include "fs/state/core/fs.h"

/* Return why the mount would refuse a lock to the caller. */
enum job_obstacle caller_obstacle(struct fs *fs, const struct fuse_ctx *caller);

/* Return true if the call must fail with EPERM.  The refusal is logged and counted. */
bool caller_is_refused(struct fs *fs, const struct fuse_ctx *caller);

/* The same, but also send the error reply. */
bool caller_refuse(fuse_req_t req);

#endif
