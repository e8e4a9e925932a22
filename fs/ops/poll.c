/* FUSE handler for POLL. */
#include "fs/file/handle.h"
#include "fs/ops/ops.h"
#include "fs/watch/poller.h"

#include "fs/core/reply.h"

/* Handle poll(2) on an open file. Replies immediately from local state, without a query. */
void ops_poll(fuse_req_t req,
              fuse_ino_t ino,
              struct fuse_file_info *fi,
              struct fuse_pollhandle *wake_by)
{
    struct handle *h = handle_of(req, fi);
    (void)ino;
    if (h != NULL)
        (void)fs_reply_poll(req, poll_events(h, wake_by != NULL)); /* Fails only after unmount. */
    if (wake_by != NULL)
        fuse_pollhandle_destroy(wake_by);
}
