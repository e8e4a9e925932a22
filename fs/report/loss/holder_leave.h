/* Lets the holder of a stopping job leave it, once it has unlocked or closed every lock that it has lost.
 * The other members stay. */
#ifndef HOLDFAST_FS_REPORT_LOSS_HOLDER_LEAVE_H
#define HOLDFAST_FS_REPORT_LOSS_HOLDER_LEAVE_H

#include "fs/locks/flock/request.h"

/* Call when the process `pid` has closed a descriptor.  `pid` may be 0. */
void holder_leave_after_close(struct fs *fs, uint32_t pid);

/* Call when all locks are restored.  The previous daemon may have written a departure to the journal,
 * and died before it saved the marks on that holder's other locks. */
void holder_leave_restored(struct fs *fs);

/* Call when revalidate_is_checking() may have become false.  A holder that has given up its lost locks
 * during the check leaves now if its other locks are valid. */
void holder_leave_after_checks(struct fs *fs);

/* Release a lost lock like flock_release_owner(), but keep the record that its holder has unlocked it.
 * May free `l`. */
void holder_leave_release(struct lock_owner *l);

/* Call before an unlock starts, whatever its result will be.  @owner: the kernel's ID. */
void holder_leave_on_unlock(fuse_req_t req,
                            struct handle *h,
                            uint64_t owner,
                            const struct lock_want *want);

#endif
