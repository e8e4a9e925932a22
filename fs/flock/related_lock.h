/* Find a lock that the caller of a non-blocking request already holds in the same subtree.
 *
 * A waiter for a tree lock normally makes such requests fail.  The mount names the caller's lock so
 * that a script can take a second lock in a tree that it is already blocking.  Ownership is decided
 * as for a release.  Blocking requests need this only below WIRE_LEVEL_FAIRNESS; from then on,
 * the lock table lets them overtake. */
#ifndef HOLDFAST_FS_FLOCK_RELATED_LOCK_H
#define HOLDFAST_FS_FLOCK_RELATED_LOCK_H

#include "fs/core/fs.h"
#include "fs/sys/process.h"

/* Return the token of the caller's lock that shares the most directories with `path`, or 0 if none
 * is found. Only the most recent locks are searched. */
uint64_t related_lock_token(struct fs *fs, const char *path, uid_t uid, struct process_id process);

#endif
