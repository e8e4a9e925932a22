/* Limits the blocking flock and fcntl calls of each user.
 *
 * All users share the mount's client, which allows 65,536 waiting commands (client/bulkhead.c).  The
 * cluster's quotas are higher, so one user's leak would otherwise make all blocking calls fail. */
#ifndef HOLDFAST_FS_LOCKS_FLOCK_WAIT_QUOTA_H
#define HOLDFAST_FS_LOCKS_FLOCK_WAIT_QUOTA_H

#include <sys/types.h>

#define WAIT_QUOTA_USER_MAX 32768u

struct wait_quota;

/* Count a new call.  A call that is replayed after a daemon restart is never refused.
 *
 * @users: the hash table, initially NULL.
 * Return: the user's entry, for wait_quota_release(); NULL if the user is at the limit. */
struct wait_quota *wait_quota_acquire(struct wait_quota **users, uid_t uid, bool is_replay);

/* Stop counting a call.  NULL is ignored. */
void wait_quota_release(struct wait_quota **users, struct wait_quota *q);

#endif
