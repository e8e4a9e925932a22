/* Restores the flock and fcntl lock owners from a previous daemon's records. */
#ifndef HOLDFAST_FS_PROGRAM_RECOVERY_RESTORE_LOCKS_H
#define HOLDFAST_FS_PROGRAM_RECOVERY_RESTORE_LOCKS_H

#include "fs/state/core/fs.h"

/* Recreate the lock owners from their records.  The client, the leases and the open files must
 * exist.  A lock whose state cannot be reconstructed counts as lost, and its holder is notified.
 *
 * Return: 0, or -EBADMSG if a record is corrupt. */
int lockers_restore(struct fs *fs);

#endif
