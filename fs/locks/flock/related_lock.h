/* Find a lock that the caller of a non-blocking request already holds in the same subtree.
 *
 * While a client waits for a tree lock (a lock on a whole directory), non-blocking requests inside
 * that directory normally fail.  The mount sends the token of the caller's existing lock with the
 * request, so that a script can take a second lock in a tree that it is already blocking.  A lock
 * counts as the caller's if the caller may release it.  Blocking requests overtake the waiter. */
#ifndef HOLDFAST_FS_LOCKS_FLOCK_RELATED_LOCK_H
#define HOLDFAST_FS_LOCKS_FLOCK_RELATED_LOCK_H

#include "fs/host/sys/process.h"
#include "fs/state/core/fs.h"

/* Return the token of the caller's lock that shares the most directories with `path`, or 0 if none
 * is found. Only the most recent locks are searched. */
uint64_t related_lock_token(struct fs *fs, const char *path, uid_t uid, struct process_id process);

#endif
