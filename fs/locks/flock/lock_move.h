/* Decides whether this mount's flock and fcntl locks can follow the rename of their file. */
#ifndef HOLDFAST_FS_LOCKS_FLOCK_LOCK_MOVE_H
#define HOLDFAST_FS_LOCKS_FLOCK_LOCK_MOVE_H

#include "fs/locks/flock/lock_file.h"

/* Return true if the locks of `f` (may be NULL) can follow a rename. */
bool lock_file_may_move(const struct lock_file *f);

/* Record that this mount has begun to rename the name `f`. */
void lock_file_begin_move(struct lock_file *f);

/* Return true if this mount holds or requests a lock that must stay at `name`, although the cluster
 * would move it with a rename of `file`: one through a descriptor of a file that no longer has that
 * name.
 *
 * Such a lock may have left with its file, which only the cluster knows.  Unless `unsure` is full
 * or NULL, its owner is therefore added to that list (lock_command.absent_owners) instead. */
bool lock_owners_stay_at(const struct fs *fs,
                         const struct target *name,
                         const struct inode *file,
                         struct buf *unsure);

#endif
