/* Create an ordinary file or symbolic link in the cluster before the system call returns. */
#ifndef HOLDFAST_FS_CALLS_COMMAND_SMALL_FILE_CREATE_H
#define HOLDFAST_FS_CALLS_COMMAND_SMALL_FILE_CREATE_H

#include "fs/state/core/fs.h"

/* Handle CREATE of an ordinary file.  Without O_EXCL, a file that another host created since the
 * kernel's lookup is opened instead. */
void small_file_create_regular(
    fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, struct fuse_file_info *fi);

/* Handle SYMLINK for a symbolic link that is not a lock (fs/state/inode/name_kind.h), and so exists until
 * it is removed. */
void small_file_create_symlink(fuse_req_t req,
                               fuse_ino_t parent,
                               const char *name,
                               const char *text);

#endif
