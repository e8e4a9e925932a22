/* Converts libfuse's reply arguments to the kernel's structures. */
#ifndef HOLDFAST_FS_STATE_FUSE_FUSE_ENCODE_H
#define HOLDFAST_FS_STATE_FUSE_FUSE_ENCODE_H

#include "fs/state/core/fs.h"

#include <linux/fuse.h>

struct fuse_attr_out fuse_encode_attr(const struct stat *attr, double timeout_s);
struct fuse_entry_out fuse_encode_entry(const struct fuse_entry_param *entry);
struct fuse_statfs_out fuse_encode_statfs(const struct statvfs *stats);
struct fuse_lk_out fuse_encode_lock(const struct flock *lock);

/* Encodes the handle and the two flags that the mount uses: direct_io and keep_cache. */
struct fuse_open_out fuse_encode_open(const struct fuse_file_info *fi);

#endif
