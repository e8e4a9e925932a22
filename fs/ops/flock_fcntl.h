/* Translates and starts flock and fcntl requests. */
#ifndef HOLDFAST_FS_OPS_FLOCK_FCNTL_H
#define HOLDFAST_FS_OPS_FLOCK_FCNTL_H

#include "fs/flock/request.h"

#include <fcntl.h>

struct lock_want lock_want_of_flock(int op);
struct lock_want lock_want_of_fcntl(const struct flock *lock, bool sleep);

/* Start a flock or fcntl request. If the mount signals processes that lose a lock (option lost=),
 * refuse the lock when the calling process cannot be identified. */
void lock_call_start(fuse_req_t req,
                     struct handle *h,
                     uint64_t owner,
                     const struct lock_want *want);

#endif
