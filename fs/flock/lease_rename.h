/* A lease got another name: what of the daemon's own state follows. */
#ifndef HOLDFAST_FS_FLOCK_LEASE_RENAME_H
#define HOLDFAST_FS_FLOCK_LEASE_RENAME_H

#include "fs/core/fs.h"

/* The hold with this token stands at `path` now: its record, its file, and the locks that rely on
 * it.  Nothing happens where it is not known.
 *
 * @index, @event: as of leases_moved(). */
void lease_renamed(struct fs *fs, uint64_t token, struct bytes path, uint64_t index, bool event);

#endif
