/* What programs do to small files: write, truncate, chmod, touch, remove them, and make them by
 * opening alone. */
#ifndef HOLDFAST_FS_OPS_SMALL_FILE_OPS_H
#define HOLDFAST_FS_OPS_SMALL_FILE_OPS_H

#include "fs/core/target.h"
#include "fs/file/handle.h"

/* Put bytes into the file that is open, made if nothing stands there.
 *
 * @is_append: behind what is there, wherever that ends by now. */
void file_ops_write(
    fuse_req_t req, struct handle *handle, struct bytes text, off_t off, bool is_append);

/* OPEN with O_TRUNC of a file that has a text: the answer comes when that is gone.
 *
 * @fi: the answer.  Return: false: there is none; the request is to be answered. */
bool file_ops_empty(fuse_req_t req, struct handle *handle, const struct fuse_file_info *fi);

/* SETATTR, but of a lease's times.  Return: false: that is not ours to answer. */
bool file_ops_setattr(fuse_req_t req,
                      struct inode *inode,
                      struct handle *handle,
                      const struct stat *attr,
                      int to_set);

/* SETATTR of a lease's times, which has renewed it: the file that programs see there gets inode->time_ns, too. */
void file_ops_touch(fuse_req_t req, struct inode *inode);

/* UNLINK of a name that nobody holds.
 *
 * @parent: inode number of its directory.  @without: the answer where there is no file. */
void file_ops_remove(fuse_req_t req, const struct target *name, fuse_ino_t parent, int without);

/* FLUSH: the open file made a name, and nobody has locked it: from now on it is a file.
 *
 * Return: false: it is none; the request is to be answered. */
bool file_ops_made(fuse_req_t req, struct handle *handle);

/* RELEASE: the same, where another process had it open still; nobody waits for it. */
void file_ops_made_late(const struct handle *handle);

#endif
