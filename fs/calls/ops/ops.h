/* The FUSE request handlers of the mount, as libfuse calls them.
 *
 * Each handler replies exactly once, immediately or from a callback. holdfast-files(7) and
 * fs/locks/cluster/errno_table.c list the possible errors. */
#ifndef HOLDFAST_FS_CALLS_OPS_OPS_H
#define HOLDFAST_FS_CALLS_OPS_OPS_H

#include "fs/state/core/fs.h"

/* lookup.c */
void ops_lookup(fuse_req_t req, fuse_ino_t parent, const char *name);
void ops_forget(fuse_req_t req, fuse_ino_t ino, uint64_t n_lookups);
void ops_forget_multi(fuse_req_t req, size_t count, struct fuse_forget_data *forgets);
void ops_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);

/* open.c */
void ops_create(
    fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, struct fuse_file_info *fi);
void ops_open(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
void ops_flush(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
void ops_release(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);

/* Finish the releases that waited for a signaled job, if that job has exited. */
void ops_release_after_jobs(struct fs *fs);

void ops_fsync(fuse_req_t req, fuse_ino_t ino, int datasync, struct fuse_file_info *fi);

/* read.c, write.c */
void ops_read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off, struct fuse_file_info *fi);
void ops_write(fuse_req_t req,
               fuse_ino_t ino,
               const char *data,
               size_t size,
               off_t off,
               struct fuse_file_info *fi);

/* unlink.c */
void ops_unlink(fuse_req_t req, fuse_ino_t parent, const char *name);

/* setattr.c */
void ops_setattr(
    fuse_req_t req, fuse_ino_t ino, struct stat *attr, int to_set, struct fuse_file_info *fi);

/* xattr.c */
void ops_getxattr(fuse_req_t req, fuse_ino_t ino, const char *name, size_t size);
void ops_listxattr(fuse_req_t req, fuse_ino_t ino, size_t size);
void ops_setxattr(
    fuse_req_t req, fuse_ino_t ino, const char *name, const char *value, size_t size, int flags);
void ops_removexattr(fuse_req_t req, fuse_ino_t ino, const char *name);

/* mkdir_rmdir.c */
void ops_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode);
void ops_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name);

/* readdir.c */
void ops_opendir(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
void ops_readdir(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off, struct fuse_file_info *fi);
void ops_releasedir(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);

/* statfs.c */
void ops_statfs(fuse_req_t req, fuse_ino_t ino);

/* flock_fcntl.c */
void ops_flock(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, int op);
void ops_getlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, struct flock *lock);
void ops_setlk(
    fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, struct flock *lock, int sleep);

/* symlink.c */
void ops_symlink(fuse_req_t req, const char *text, fuse_ino_t parent, const char *name);
void ops_readlink(fuse_req_t req, fuse_ino_t ino);

/* link.c */
void ops_link(fuse_req_t req, fuse_ino_t ino, fuse_ino_t new_parent, const char *new_name);

/* rename.c */
void ops_rename(fuse_req_t req,
                fuse_ino_t parent,
                const char *name,
                fuse_ino_t new_parent,
                const char *new_name,
                unsigned flags);

/* The handler table for libfuse. */
extern const struct fuse_lowlevel_ops fs_ops;

/* control_ops.c: build the handler table that wraps fs_ops with the handlers of `.holdfast/`. */
void control_operations(struct fuse_lowlevel_ops *ret_ops);

#endif
