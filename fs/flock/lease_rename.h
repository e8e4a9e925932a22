/* Updates the daemon's state after a lease has been renamed. */
#ifndef HOLDFAST_FS_FLOCK_LEASE_RENAME_H
#define HOLDFAST_FS_FLOCK_LEASE_RENAME_H

#include "fs/core/fs.h"

/* Move the lease with this token, and its inode, to `path`. An unknown token is ignored.
 *
 * `index` and `event` are passed to leases_moved(). */
void lease_renamed(struct fs *fs, uint64_t token, struct bytes path, uint64_t index, bool event);

#endif
