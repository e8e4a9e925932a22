/* Resolves the commands of a previous daemon that no replayed FUSE request has claimed. */
#ifndef HOLDFAST_FS_RECOVERY_UNCLAIMED_COMMANDS_H
#define HOLDFAST_FS_RECOVERY_UNCLAIMED_COMMANDS_H

#include "fs/core/fs.h"

/* Give up the locks and leases that unclaimed commands may still change.  Call after all FUSE
 * requests have been replayed. */
void unclaimed_commands_settle(struct fs *fs);

#endif
