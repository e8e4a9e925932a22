/* Counts the FUSE requests, refusals and open files of each user (telemetry/user_counts.h).
 *
 * The cluster counts the requests that pass through the mount's socket.  A restarted daemon starts
 * from zero, and does not count the files that were opened before. */
#ifndef HOLDFAST_FS_STATE_FUSE_USER_CALLS_H
#define HOLDFAST_FS_STATE_FUSE_USER_CALLS_H

#include "fs/state/core/fs.h"

/* A request whose reply is counted.  If it opens a file, it remains until the file is released. */
struct user_call {
    uint64_t unique; /* Hash key: the request's ID, which is also the `fh` of an open file. */
    uint32_t uid;
    bool opens;
    UT_hash_handle hh;
};

/* Count a request before it is processed.  @message: the whole request. */
void user_calls_on_request(struct fs *fs, struct bytes message);

/* Count a reply.  @parts: as for writev(2), starting with the header. */
void user_calls_on_reply(struct fs *fs, const struct iovec *parts, int n);

void user_calls_deinit(struct fs *fs);

#endif
