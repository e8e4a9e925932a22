/* Turns a creator's lock into a lease again, when the creator writes its first `renew` or `keep`.
 *
 * .NET locks every file that it opens, so its lock has replaced the lease before the program can write
 * a command.  If that lock has been held ever since, one command replaces it with a pinned lease,
 * which then backs the lock (fs/locks/flock/lease_lock.h).  The lease has a new token. */
#ifndef HOLDFAST_FS_CALLS_COMMAND_LEASE_REINSTATE_H
#define HOLDFAST_FS_CALLS_COMMAND_LEASE_REINSTATE_H

#include "fs/locks/flock/lock_owner.h"

/* Return the lock that a command of the caller through this descriptor can replace, or NULL. */
struct lock_owner *lease_reinstate_find(const struct fuse_request *r, const struct handle *h);

/* Replace the lock `l`, and then call `on_done` with 0 or a positive errno.  It must reply to `r`,
 * which must stay valid until then.  The lock is lost if the outcome is unknown.
 *
 * @note: the lease's note, which replaces the contents of the file; NULL keeps those. */
void lease_reinstate(struct fuse_request *r,
                     struct lock_owner *l,
                     const struct buf *note,
                     void (*on_done)(struct fuse_request *r, int error));

/* Return the earliest time at which a lock is lost unless its command has a result, or UINT64_MAX. */
uint64_t lease_reinstate_next_deadline_boot_ns(const struct fs *fs);

/* Fail the calls that wait for a retry.  Closing the client ends the others. */
void lease_reinstate_close(struct fs *fs);

#endif
