/* Decides whether a lease may be renamed, and updates the daemon's state afterwards. */
#ifndef HOLDFAST_FS_REPORT_LOSS_LEASE_RENAME_H
#define HOLDFAST_FS_REPORT_LOSS_LEASE_RENAME_H

#include "fs/state/core/fs.h"

/* Return false if the lease has a lock through a descriptor that would stay with its present name,
 * such as one that was opened before the lease. */
bool lease_may_move(const struct lease *lease);

/* Move the lease with this token, and its inode, to `path`. An unknown token is ignored.
 *
 * @index: log index at which the rename was reported; older reports are ignored.
 * @event: the report is a cluster event, and therefore arrives in log order. */
void lease_renamed(struct fs *fs, uint64_t token, struct bytes path, uint64_t index, bool event);

/* Move only the inode of a renamed lease, which may be NULL. */
void lease_move_inode(struct fs *fs, struct inode *inode, const char *path);

#endif
