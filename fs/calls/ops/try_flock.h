/* Makes a non-blocking flock(2) report its failures as EWOULDBLOCK, because .NET continues as the
 * holder after any other error.  The real error is logged and counted.  Without `-o files`, a
 * descriptor whose lock is lost keeps ESTALE, so that a loop on that descriptor ends.
 *
 * fs/program/recovery applies the same rule after a daemon crash. */
#ifndef HOLDFAST_FS_CALLS_OPS_TRY_FLOCK_H
#define HOLDFAST_FS_CALLS_OPS_TRY_FLOCK_H

#include "fs/state/core/fs.h"

/* Wrap the FLOCK handler. */
void try_flock_install(struct fs *fs, struct fuse_lowlevel_ops *ops);

#endif
