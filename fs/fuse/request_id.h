/* Maps libfuse's requests to the kernel's request IDs, which a reply needs and libfuse hides.
 *
 * The dispatcher stores the ID in fs.current.unclaimed.  Before the handler returns, it claims that
 * ID, either by replying or by calling request_id_keep(). */
#ifndef HOLDFAST_FS_FUSE_REQUEST_ID_H
#define HOLDFAST_FS_FUSE_REQUEST_ID_H

#include "fs/core/fs.h"

/* Return a request's ID, and remember it for a later reply.  May be called more than once. */
uint64_t request_id_keep(fuse_req_t req);

/* Return a request's ID for its reply, and forget it, because libfuse reuses request addresses. */
uint64_t request_id_take(fuse_req_t req);

/* Free the IDs of the requests that have no reply at shutdown. */
void request_ids_free(struct fs *fs);

#endif
