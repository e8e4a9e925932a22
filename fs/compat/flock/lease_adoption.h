/* Lets flock and fcntl lock a descriptor that holds an O_EXCL lease, on a cluster without small
 * files (below feature level 2).  Such a cluster cannot replace the lease with a lock, so the lock
 * owner adopts the lease as its hold. */
#ifndef HOLDFAST_FS_COMPAT_FLOCK_LEASE_ADOPTION_H
#define HOLDFAST_FS_COMPAT_FLOCK_LEASE_ADOPTION_H

#include "fs/flock/lock_owner.h"

/* Return true if a new flock or fcntl lock owner may use the O_EXCL lease of this handle instead of
 * acquiring a lock of its own. An open file has only one flock owner; among processes that use
 * fcntl, only the first may use the lease. */
bool lock_owner_may_adopt(const struct handle *h, enum lock_owner_kind kind);

/* Back a lock owner's flock or fcntl locks with an O_EXCL lease, so that it needs no hold of its
 * own in the cluster. */
void lock_owner_adopt(struct lock_owner *l, struct lease *lease);

#endif
