/* Applies the limit on each user's open files and directories (fs/host/sys/user_usage.h). */
#ifndef HOLDFAST_FS_LOCKS_FILE_OPEN_LIMIT_H
#define HOLDFAST_FS_LOCKS_FILE_OPEN_LIMIT_H

#include "fs/state/core/fs.h"
#include "fs/state/fuse/reply.h"

#include <errno.h>

/* Fail an OPEN, OPENDIR or CREATE with ENFILE if its user is at the limit.  A request that is
 * replayed after a daemon restart passes, because its command may be in flight.
 *
 * Return: true if the request has been failed. */
static inline bool open_limit_refuse(fuse_req_t req)
{
    const struct fs *fs = fuse_req_userdata(req);
    if (fs->pending_commands != nullptr ||
        user_usage_admits(&fs->usages, fuse_req_ctx(req)->uid, USER_OBJECT_OPEN))
        return false;
    (void)fs_reply_err(req, ENFILE); /* Fails only after unmount. */
    return true;
}

#endif
