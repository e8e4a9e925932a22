/* Translates the arguments of flock and fcntl requests. */
#ifndef HOLDFAST_FS_OPS_FLOCK_FCNTL_H
#define HOLDFAST_FS_OPS_FLOCK_FCNTL_H

#include "fs/flock/request.h"

#include <fcntl.h>

struct lock_want lock_want_of_flock(int op);
struct lock_want lock_want_of_fcntl(const struct flock *lock, bool sleep);

#endif
