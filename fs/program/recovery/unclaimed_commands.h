/* Resolves the cluster commands that a previous daemon left in flight and that belong to no
 * replayed FUSE request. */
#ifndef HOLDFAST_FS_PROGRAM_RECOVERY_UNCLAIMED_COMMANDS_H
#define HOLDFAST_FS_PROGRAM_RECOVERY_UNCLAIMED_COMMANDS_H

#include "fs/state/core/fs.h"

/* Give up the locks and leases that the previous daemon's commands may still change, if no replayed
 * FUSE request waits for those commands.  Call after all FUSE requests have been replayed. */
void unclaimed_commands_settle(struct fs *fs);

#endif
