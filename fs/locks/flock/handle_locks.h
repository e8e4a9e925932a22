/* Relates open files and inodes to the locks and leases that were acquired through them. */
#ifndef HOLDFAST_FS_LOCKS_FLOCK_HANDLE_LOCKS_H
#define HOLDFAST_FS_LOCKS_FLOCK_HANDLE_LOCKS_H

#include "fs/locks/flock/lock_owner.h"

/* Return true if a lease or lock acquired through this handle has been lost. For a flock or fcntl
 * lock, this call marks the program as notified, so the caller must report the loss. */
bool handle_lost(const struct handle *h);

/* Return true if the hold with this token or owner was acquired through the open file. */
bool handle_owns(const struct handle *h, uint64_t token, struct bytes owner);

struct fuse_request;

/* Return true if the descriptor, the caller or an ancestor holds an flock or fcntl lock on the
 * file. */
bool handle_caller_holds(const struct handle *h, const struct fuse_request *r);

/* Associate an inode, which so far stood only for a name, and its locks with the stored file
 * `file_id`. Does nothing if the inode already has a file or `file_id` is 0. */
void bind_inode_to_file(struct fs *fs, struct inode *inode, uint64_t file_id);

#endif
