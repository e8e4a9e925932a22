/* Restores the mount's leases from a previous daemon's records. */
#ifndef HOLDFAST_FS_PROGRAM_RECOVERY_RESTORE_LEASES_H
#define HOLDFAST_FS_PROGRAM_RECOVERY_RESTORE_LEASES_H

#include "fs/state/core/fs.h"

/* Recreate the leases from their records.  Call after the client is set.  Then restore the objects
 * that reference leases, and call leases_restored().
 *
 * Return: 0.  A lease with a corrupt record is logged and dropped. */
int leases_restore(struct fs *fs);

/* Finish restoring the leases: report those that expired while no daemon was running, and resend
 * the releases that were in progress in the background. */
void leases_restored(struct fs *fs);

#endif
