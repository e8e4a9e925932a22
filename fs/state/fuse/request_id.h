/* Maps libfuse's requests to the kernel's request IDs, which a reply needs and libfuse hides.
 *
 * The dispatcher stores the ID in fs.fuse.current.unclaimed.  Before the handler returns, it claims that
 * ID, either by replying or by calling request_id_keep(). */
#ifndef HOLDFAST_FS_STATE_FUSE_REQUEST_ID_H
#define HOLDFAST_FS_STATE_FUSE_REQUEST_ID_H

#include "fs/state/core/fs.h"

/* Return a request's ID, and remember it for a later reply.  May be called more than once. */
uint64_t request_id_keep(fuse_req_t req);

/* Return a request's ID for its reply, and forget it, because libfuse reuses request addresses. */
uint64_t request_id_take(fuse_req_t req);

/* A function that fs_reply_err() calls once, instead of replying. */
struct reply_redirect {
    int (*reply)(fuse_req_t req, int error, void *arg);
    void *arg;
};
void request_id_redirect(fuse_req_t req, struct reply_redirect redirect);
struct reply_redirect request_id_take_redirect(fuse_req_t req);

/* Free the IDs of the requests that have no reply at shutdown. */
void request_ids_free(struct fs *fs);

#endif
