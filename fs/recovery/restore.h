/* Another daemon goes on in the place of one that has ended: what the mount knew comes back out of its records. */
#ifndef HOLDFAST_FS_RECOVERY_RESTORE_H
#define HOLDFAST_FS_RECOVERY_RESTORE_H

#include "fs/core/fs.h"

/* Write everything that was changed into the records (saved_write()): before anybody else can hear of it, that is before an
 * answer to the kernel and before a frame to a node, and at the end of each turn of the loop. */
void fs_save(struct fs *fs);

/* Behind fs_set_client(), before the first request.
 *
 * Return: 0; -EBADMSG: this state can't be gone on with. */
int fs_restore(struct fs *fs);

/* The requests that the other daemon had not answered have been carried out again: nobody takes up anything more of
 * what it was about. */
void fs_restored(struct fs *fs);

#endif
