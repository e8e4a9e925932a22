/* The mount option rate=: limits how often each user requests locks.
 *
 * Each uid has a token bucket.  open(O_CREAT|O_EXCL), mkdir, symlink and link fail with EAGAIN when
 * it is empty.  Releases, unlocks and renewals are never limited.
 *
 * flock and fcntl are delayed instead, because many programs continue without the lock after any
 * error other than EWOULDBLOCK.  The calls of one user wait for tokens in the order of arrival:
 *
 * | call         | wait                               | interrupted by a signal                  |
 * |--------------|------------------------------------|------------------------------------------|
 * | blocking     | unlimited                          | EINTR; a restarted call keeps its place  |
 * | non-blocking | EWOULDBLOCK if it would exceed     | EWOULDBLOCK                              |
 * |              | USER_RATE_DELAY_MS or timeout=     |                                          |
 *
 * A delayed call blocks a thread, so the kernel's limits on threads bound the queues.  After a
 * daemon restart the buckets are full, and delayed calls queue again in their original order. */
#ifndef HOLDFAST_FS_CALLS_OPS_RATE_LIMIT_H
#define HOLDFAST_FS_CALLS_OPS_RATE_LIMIT_H

#include "fs/state/core/fs.h"

#define USER_RATE_DELAY_MS 2000u

struct user_rate;

/* If the mount option rate= is set, replace the handlers in `ops` that acquire locks with wrappers
 * that enforce the per-user rate limit. */
void user_rate_install(struct fs *fs, struct fuse_lowlevel_ops *ops);

/* Charge a request that cannot be delayed to the user's rate limit.  Return: false if the limit is
 * exceeded and the request must be refused. */
bool user_rate_allows(struct user_rate *rate, uid_t uid); /* A NULL `rate` allows all. */

/* Fail a call with EWOULDBLOCK if it is delayed.  Return: false if it is not. */
bool user_rate_cancel(struct user_rate *rate, fuse_req_t req);

/* The mount is closing: fail the delayed calls with EIO.  NULL is ignored. */
void user_rate_close(struct user_rate *rate);

void user_rate_free(struct user_rate *rate); /* NULL is ignored. */

#endif
