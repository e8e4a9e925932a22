/* Lets the holder of a stopping job leave it, once it has unlocked or closed every lock that it has lost.
 * The other members stay. */
#ifndef HOLDFAST_FS_LOSS_HOLDER_LEAVE_H
#define HOLDFAST_FS_LOSS_HOLDER_LEAVE_H

#include "fs/flock/request.h"

/* Call when the member `pid` has closed a descriptor. */
void holder_leave_after_close(struct fs *fs, uint32_t pid);

/* Call before an unlock starts, whatever its result will be.  `l` may be NULL. */
void holder_leave_on_unlock(struct lock_owner *l, const struct lock_want *want);

#endif
