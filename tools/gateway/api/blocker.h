/* Why a lock can't be had though nobody holds it: somebody holds the lock of a tree that it is in ("a/.holdfast" is in
 * the way of "a/b"), or, where that is wanted, something in the tree. */
#ifndef HOLDFAST_TOOLS_GATEWAY_API_BLOCKER_H
#define HOLDFAST_TOOLS_GATEWAY_API_BLOCKER_H

#include "tools/gateway/http/request.h"

/* From a read of one lock: the other one that is in the way, with the hold that is.  NULL: none.
 *
 * @owner: who wants it, as the cluster knows him; his own hold of a tree is not in his way.  Empty: anybody. */
const Hf__Node *blocker_of(const Hf__QueryReply *q, struct bytes owner, uint32_t mode);

/* Add "blocked_by" to an answer about a lock, if there is something (else `blocker` is empty) that the caller may
 * know of. */
void blocker_add(struct buf *o,
                 const struct call *call,
                 struct bytes lock_id,
                 struct bytes blocker);

/* The same in a sentence.  malloc()ed. */
char *blocker_tell(const Hf__Node *blocker);

#endif
