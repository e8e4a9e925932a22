/* Lets the holder of a stopping job leave it, once it has unlocked or closed every lock that it has lost.
 * The other members stay. */
#ifndef HOLDFAST_FS_LOSS_HOLDER_LEAVE_H
#define HOLDFAST_FS_LOSS_HOLDER_LEAVE_H

#include "fs/flock/request.h"

/* Call when the process `pid` has closed a descriptor.  `pid` may be 0. */
void holder_leave_after_close(struct fs *fs, uint32_t pid);

/* Call when all locks are restored.  The previous daemon may have written a departure to the journal,
 * and died before it saved the marks on that holder's other locks. */
void holder_leave_restored(struct fs *fs);

/* Call before an unlock starts, whatever its result will be.  `l` may be NULL. */
void holder_leave_on_unlock(struct lock_owner *l, const struct lock_want *want);

#endif
