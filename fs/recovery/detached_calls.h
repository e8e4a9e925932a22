/* Completes the detached calls that a daemon of version 0.3.0 leaves at a live upgrade.
 *
 * That version replies ESTALE to a call that creates or removes a name, runs the command, and gives
 * the result to the kernel's retry.  A retry that reached a handler would run the command again.
 * The first request is therefore replayed, and its reply is kept for the retry. */
#ifndef HOLDFAST_FS_RECOVERY_DETACHED_CALLS_H
#define HOLDFAST_FS_RECOVERY_DETACHED_CALLS_H

#include "fs/core/fs.h"

#include <linux/fuse.h>

/* Restore the previous daemon's calls, after its inodes.  Return: 0. */
int detached_calls_restore(struct fs *fs);
void detached_calls_free(struct fs *fs);

/* Return whether request `unique` must be replayed although the kernel has had its reply. */
bool detached_call_needs(const struct fs *fs, uint64_t unique);

/* Examine a request.  Return: true if it belongs to a retry and must not be dispatched. */
bool detached_call_on_request(struct fs *fs, const struct fuse_in_header *request);

/* Examine a reply, and keep it if it completes a detached call. */
void detached_call_on_reply(struct fs *fs, const struct iovec *parts, int n);

#endif
