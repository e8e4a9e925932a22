/* Translates and starts flock and fcntl requests. */
#ifndef HOLDFAST_FS_CALLS_OPS_FLOCK_FCNTL_H
#define HOLDFAST_FS_CALLS_OPS_FLOCK_FCNTL_H

#include "fs/locks/flock/request.h"

#include <fcntl.h>

struct lock_want lock_want_of_flock(int op);
struct lock_want lock_want_of_fcntl(const struct flock *lock, bool sleep);

/* Start a flock or fcntl request. Except with `noprotect`, refuse the lock if the mount could not
 * stop the calling process. */
void lock_call_start(fuse_req_t req,
                     struct handle *h,
                     uint64_t owner,
                     const struct lock_want *want);

#endif
