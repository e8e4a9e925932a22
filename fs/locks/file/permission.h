/* Permission checks that the kernel cannot make for the mount. */
#ifndef HOLDFAST_FS_LOCKS_FILE_PERMISSION_H
#define HOLDFAST_FS_LOCKS_FILE_PERMISSION_H

#include "fs/state/core/fs.h"

/* Return whether the inode's owner, group and mode grant the caller `access` (USER_ACCESS_READ or
 * USER_ACCESS_WRITE). */
bool permission_by_mode(fuse_req_t req, const struct inode *inode, unsigned access);

/* Return whether the caller may remove or rename entries of this directory. The contents of a
 * directory that is held as a lock belong to that lock, so only a process that may release the lock
 * is allowed to. */
bool permission_to_remove_in(fuse_req_t req, const struct inode *directory);

/* Return whether the calling process may renew or release a lease without presenting its descriptor
 * or token. */
bool permission_for_lease(fuse_req_t req, const struct lease *lease);

#endif
