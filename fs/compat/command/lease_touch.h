/* Sets the mtime of a leased file with a second command, on a cluster whose renewals cannot set it
 * (below feature level 7). */
#ifndef HOLDFAST_FS_COMPAT_COMMAND_LEASE_TOUCH_H
#define HOLDFAST_FS_COMPAT_COMMAND_LEASE_TOUCH_H

#include "fs/core/fs.h"

/* After SETATTR has renewed a lease, store inode->time_ns as the mtime of its file, and reply. */
void lease_touch_file(fuse_req_t req, struct inode *inode);

#endif
