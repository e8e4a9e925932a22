/* flock and fcntl locks on the caller's own pinned lease, which has received `renew` or `keep`.
 *
 * Runtimes lock files without being asked to, so these locks must neither end the lease nor wait for
 * it.  The lease already excludes all other clients.  The mount therefore grants the locks itself,
 * orders them among the lease's owners, and renews the lease while it has any.  A lock owner adopts
 * the lease for as long as it holds a range. */
#ifndef HOLDFAST_FS_LOCKS_FLOCK_LEASE_LOCK_H
#define HOLDFAST_FS_LOCKS_FLOCK_LEASE_LOCK_H

#include "fs/locks/flock/request.h"

/* Return true if the descriptor has a lock on a lease that was lost, rather than released. */
bool lease_lock_is_lost(const struct handle *h);

/* If the owner's lease is lost, record that in its descriptors, so that they still report the loss
 * after the close of one of them has ended their links. */
void lease_lock_keep_loss(const struct lock_owner *l);

/* Return the live, pinned lease that backs a lock of this caller on this descriptor, or NULL. */
struct lease *lease_lock_find_lease(const struct handle *h, uid_t uid, struct process_id process);

/* Return the caller's pinned lease at the former name of the descriptor's file, or NULL.  It backs a
 * lock only if the cluster shows that the file has no name left. */
struct lease *lease_lock_find_at_name(const struct handle *h, uid_t uid, struct process_id process);

/* Return a lock on the lease that conflicts with a request, or NULL.
 * @own: the requesting lock owner; may be NULL.
 * @ret_range: receives the conflicting range. */
const struct lock_owner *lease_lock_find_conflict(const struct lease *lease,
                                                  const struct lock_owner *own,
                                                  struct process_id process,
                                                  const struct lock_want *want,
                                                  const struct byte_range **ret_range);

/* Grant or refuse a request that has no command in flight, or let it wait for another owner.
 * Return: false if no pinned lease backs the lock, so that the cluster must decide. */
bool lease_lock_begin(struct lock_request *r);

/* Remove a request from the waiters of a lease, if it is one. */
void lease_lock_stop_waiting(struct lock_request *r);

/* Let the lease back the ranges of a lock owner, until lock_owner_unlock_lease(). */
void lease_lock_adopt(struct lock_owner *l, struct lease *lease);

/* Start the lease's waiters again, a few in each later turn of the event loop. */
void lease_lock_wake(struct fs *fs, struct lease *lease);

/* Return the live lease that a lock request through `h` turns into a file, or NULL. */
struct lease *
lease_lock_find_replaced(const struct handle *h, uid_t uid, struct process_id process);

#endif
