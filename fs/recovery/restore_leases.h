/* Restores the mount's leases from a previous daemon's records. */
#ifndef HOLDFAST_FS_RECOVERY_RESTORE_LEASES_H
#define HOLDFAST_FS_RECOVERY_RESTORE_LEASES_H

#include "fs/core/fs.h"

/* In the place of another daemon: take in what it had.  The client is there; whoever refers to leases
 * comes behind, and then leases_restored().
 *
 * Return: 0.  What can't be read is no lease of ours any more: whoever asks for it finds none. */
int leases_restore(struct fs *fs);

/* All that refers to leases is there: what ended meanwhile is told now, and what was being released for
 * nobody that waits is released again. */
void leases_restored(struct fs *fs);

#endif
