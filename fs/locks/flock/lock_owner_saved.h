/* Saves the owners of flock and fcntl locks (fs/host/saved/saved.h) for a restarted daemon. */
#ifndef HOLDFAST_FS_LOCKS_FLOCK_LOCK_OWNER_SAVED_H
#define HOLDFAST_FS_LOCKS_FLOCK_LOCK_OWNER_SAVED_H

#include "fs/locks/flock/lock_owner.h"

extern const struct saved_type lock_owner_saved_type;

#endif
