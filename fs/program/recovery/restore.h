/* Saves a mount's state, and restores it when a new daemon replaces one that has died. */
#ifndef HOLDFAST_FS_PROGRAM_RECOVERY_RESTORE_H
#define HOLDFAST_FS_PROGRAM_RECOVERY_RESTORE_H

#include "fs/state/core/fs.h"

/* Save all changed state of the mount, so that it survives a daemon crash.  Call before a change
 * becomes visible, that is, before a reply to the kernel or a frame to a node, and at the end of
 * each loop iteration. */
void fs_save(struct fs *fs);

/* Restore the previous daemon's state.  Call after fs_set_client() and before the first request.
 *
 * Return: 0, or -EBADMSG if the saved state is unusable. */
[[nodiscard]] int fs_restore(struct fs *fs);

/* Finish recovery after the previous daemon's FUSE requests have been replayed: resolve its cluster
 * commands that belong to no replayed request, and check with the cluster that the locks are still
 * held. */
void fs_restored(struct fs *fs);

#endif
