/* Resolves the commands of a previous daemon that no replayed FUSE request has claimed. */
#ifndef HOLDFAST_FS_RECOVERY_UNCLAIMED_COMMANDS_H
#define HOLDFAST_FS_RECOVERY_UNCLAIMED_COMMANDS_H

#include "fs/core/fs.h"

/* Everybody has been asked again: nobody relies any more on what the others may do yet. */
void inherited_settle(struct fs *fs);

#endif
