/* Permission checks that the kernel cannot make for the mount. */
#ifndef HOLDFAST_FS_FILE_PERMISSION_H
#define HOLDFAST_FS_FILE_PERMISSION_H

#include "fs/core/fs.h"

/* Does the mode of an inode give the caller this access (USER_ACCESS_READ, USER_ACCESS_WRITE)? */
bool permission_by_mode(fuse_req_t req, const struct inode *inode, unsigned access);

/* May the caller remove or rename entries of this directory?  The contents of a held lock
 * directory belong to the lock, so only a process that may release the lock can. */
bool permission_to_remove_in(fuse_req_t req, const struct inode *directory);

/* May the caller act on a lease without its descriptor or token? */
bool permission_for_lease(fuse_req_t req, const struct lease *lease);

#endif
