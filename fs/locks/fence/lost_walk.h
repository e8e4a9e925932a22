/* Follows a system call whose caller lost a lock during the path walk, until the call has failed.
 *
 * An error from the mount does not always end a call:
 *
 * - Before Linux 7.3, the kernel drops a cached name whose LOOKUP fails, and looks it up again.
 * - open(2) with O_CREAT ignores a failed GETATTR of the directory if the file exists.
 * - link(2) ignores a failed GETATTR of a source that the caller owns.
 *
 * FUSE does not say which call a request belongs to.  The mount therefore marks the thread, and
 * treats each request that can continue the call as begun before the loss.  The first request that
 * cannot continue it removes the mark.  A new call that looks like a continuation fails once.
 *
 * The marks are not saved, because a new daemon fences all blocked threads (fence_restored()). */
#ifndef HOLDFAST_FS_LOCKS_FENCE_LOST_WALK_H
#define HOLDFAST_FS_LOCKS_FENCE_LOST_WALK_H

#include "fs/state/fuse/fuse_request.h"

struct fuse_in_header;

/* Mark the thread of a LOOKUP in the inode `directory`.
 * @failed_name: the name if the request fails, or NULL if it succeeds. */
void lost_walk_after_lookup(const struct fuse_request *r,
                            uint64_t directory,
                            const char *failed_name);

/* Mark the thread of a GETATTR of `inode` that fails. */
void lost_walk_after_getattr(const struct fuse_request *r, uint64_t inode);

/* Remove a thread's mark, because the reply to its current request certainly ends the call. */
void lost_walk_end(struct fs *fs, const struct fuse_ctx *caller);

/* Call for each request before its handler.  The request's arguments follow `head`. */
void lost_walk_on_request(struct fs *fs, const struct fuse_in_header *head);

/* If the caller's current request continues a marked call, return the ID of the request that was in
 * progress at the loss.  Otherwise return 0. */
uint64_t lost_walk_start(const struct fs *fs, const struct fuse_ctx *caller);

void lost_walk_free_all(struct fs *fs);

#endif
