/* The records of lockers (fs/state/record.h), and lockers from the records of another daemon. */
#ifndef HOLDFAST_FS_FLOCK_LOCK_OWNER_RECORD_H
#define HOLDFAST_FS_FLOCK_LOCK_OWNER_RECORD_H

#include "fs/flock/lock_owner.h"

extern const struct saved_type locker_saved_type;

#endif
