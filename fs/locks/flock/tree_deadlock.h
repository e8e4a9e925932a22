/* Detect a process that waits for a lock inside a tree that it has locked itself.
 *
 * Each open file is a separate lock owner, so the cluster cannot see this deadlock.  Once a request
 * has waited for a while, the mount asks the cluster which hold blocks it.  The caller counts as
 * the holder of a tree lock if it acquired the lock, inherited its descriptor, or runs under the
 * `holdfast run` that holds it.  Other descendants of the holder may wait legitimately. */
#ifndef HOLDFAST_FS_LOCKS_FLOCK_TREE_DEADLOCK_H
#define HOLDFAST_FS_LOCKS_FLOCK_TREE_DEADLOCK_H

#include "fs/state/fuse/fuse_request.h"

/* Start a deadlock check for the waiting `request`, which wants the lock at `path`.  If the request
 * is blocked by its own caller's lock on an enclosing directory, `on_deadlock` is later called with
 * the FUSE request ID; the request may have finished by then. */
void tree_deadlock_check(const struct fuse_request *request,
                         const char *path,
                         bool exclusive,
                         void (*on_deadlock)(struct fs *fs, uint64_t unique));

#endif
