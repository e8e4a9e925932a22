/* The records of lockers (fs/saved.h), and lockers from the records of another daemon. */
#ifndef HOLDFAST_FS_LOCKER_SAVED_H
#define HOLDFAST_FS_LOCKER_SAVED_H

#include "fs/locker.h"

extern const struct saved_type locker_saved_type;

#endif
