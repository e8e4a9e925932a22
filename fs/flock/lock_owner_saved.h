/* Saves the owners of flock and fcntl locks (fs/saved/saved.h) for a restarted daemon. */
#ifndef HOLDFAST_FS_FLOCK_LOCK_OWNER_SAVED_H
#define HOLDFAST_FS_FLOCK_LOCK_OWNER_SAVED_H

#include "fs/flock/lock_owner.h"

extern const struct saved_type lock_owner_saved_type;

#endif
