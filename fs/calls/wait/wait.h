/* Wait directories: opening DIR/.wait=30s/NAME for writing is open(DIR/NAME) and flock(2) in one call.
 *
 * Every name in a wait directory exists, so the kernel sends OPEN instead of CREATE, and holds no
 * directory lock while the caller waits.  These nodes say nothing about the cluster, so the kernel may
 * cache them.  The descriptor's handle refers to a private inode of DIR/NAME, and is an ordinary flock
 * holder for the rest of the daemon.
 *
 *     nodes.c       the node numbers that the kernel knows
 *     opening.c     an OPEN until its reply
 *     descriptor.c  the calls on an open descriptor
 *     ops.c         the FUSE handlers */
#ifndef HOLDFAST_FS_CALLS_WAIT_WAIT_H
#define HOLDFAST_FS_CALLS_WAIT_WAIT_H

#include "fs/state/core/fs.h"

/* Create the state.  Call wait_close() at shutdown, and wait_free() after the loop has run. */
struct wait_state *wait_new(void);
void wait_close(struct fs *fs);
void wait_free(struct fs *fs);

/* Wrap the handlers.  Call last, so that the lock request passes through all other wrappers. */
void wait_install(struct fs *fs, struct fuse_lowlevel_ops *ops);

/* Load the previous daemon's state, after its handles.  Return: 0. */
int wait_restore(struct fs *fs);

/* After the replay of requests, drop the handles of the opens that had already failed. */
void wait_restored(struct fs *fs);

#endif
