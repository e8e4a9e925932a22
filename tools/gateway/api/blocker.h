/* Reports conflicts between a lock and a tree lock.  A held tree lock ("a/.holdfast") blocks the
 * locks in its tree ("a/b"), and a held lock in the tree blocks the tree lock. */
#ifndef HOLDFAST_TOOLS_GATEWAY_API_BLOCKER_H
#define HOLDFAST_TOOLS_GATEWAY_API_BLOCKER_H

#include "tools/gateway/http/request.h"

/* Return the other lock that blocks the queried one, with the conflicting hold, or NULL if there is
 * none.
 *
 * @owner: owner string of the requester, whose own enclosing tree lock is no conflict.  Empty for
 * an arbitrary requester. */
const Hf__Node *blocker_of(const Hf__QueryReply *q, struct bytes owner, uint32_t mode);

/* Add "blocked_by" to a response if `blocker` is not empty and the client may see that name. */
void blocker_add(struct buf *o,
                 const struct http_request *request,
                 struct bytes lock_id,
                 struct bytes blocker);

/* Return a message that names the blocking lock and its holder.  The caller frees it. */
char *blocker_message(const Hf__Node *blocker);

#endif
