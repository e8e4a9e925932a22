/* On a `files` mount, makes a non-blocking flock(2) fail only with EWOULDBLOCK, because .NET continues as
 * the holder after any other error.  fs/recovery applies the same rule after a daemon crash. */
#ifndef HOLDFAST_FS_OPS_TRY_FLOCK_H
#define HOLDFAST_FS_OPS_TRY_FLOCK_H

#include "fs/core/fs.h"

/* Wrap the FLOCK handler if the mount has `files`. */
void try_flock_install(struct fs *fs, struct fuse_lowlevel_ops *ops);

#endif
