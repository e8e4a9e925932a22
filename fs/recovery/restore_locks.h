/* Restores the flock and fcntl lock owners from a previous daemon's records. */
#ifndef HOLDFAST_FS_RECOVERY_RESTORE_LOCKS_H
#define HOLDFAST_FS_RECOVERY_RESTORE_LOCKS_H

#include "fs/core/fs.h"

/* In the place of another daemon: take in what it had.  The client, leases and open files are there.
 *
 * What the programs believe in and can't be found out to be so is lost, and they are told.
 * Return: 0. */
int lockers_restore(struct fs *fs);

#endif
