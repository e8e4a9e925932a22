#include "tools/gateway/api/blocker.h"

#include "raftstore/base/lock_name.h"
#include "raftstore/wire/pack.h"
#include "tools/gateway/api/lock_query.h"
#include "tools/gateway/codec/json_write.h"
#include "tools/gateway/codec/owner_id.h"
#include "tools/gateway/http/auth.h"

#include <stdlib.h>

/* Return true if `blocker`, which conflicts with `lock_id`, is a tree lock (a lock on a whole
 * directory) that contains `lock_id`.  The client can derive such a name from `lock_id`, so
 * reporting it reveals nothing. */
static bool is_above(struct bytes blocker, struct bytes lock_id)
{
    return !lock_name_is_tree(lock_id) ||
           (lock_name_is_tree(blocker) &&
            lock_name_tree(blocker).size < lock_name_tree(lock_id).size);
}

const Hf__Node *blocker_of(const Hf__QueryReply *q, struct bytes owner, uint32_t mode)
{
    const Hf__Node *n = q != NULL && q->n_nodes == 1 ? q->blocked_by : NULL;
    if (n == NULL || n->n_holds == 0 || !hold_excludes(n->holds[0], mode, 0))
        return NULL;
    bool is_own = bytes_equal(pack_bytes(n->holds[0]->owner), owner);
    return is_own && is_above(pack_bytes(n->path), pack_bytes(q->nodes[0]->path)) ? NULL : n;
}

void blocker_add(struct buf *o,
                 const struct http_request *request,
                 struct bytes lock_id,
                 struct bytes blocker)
{
    if (blocker.size > 0 && (is_above(blocker, lock_id) || auth_can_see(request, blocker)))
        (void)json_add_bytes(o, "blocked_by", blocker);
}

char *blocker_message(const Hf__Node *blocker)
{
    struct bytes path = pack_bytes(blocker->path);
    bool is_tree = lock_name_is_tree(path);
    struct bytes what = is_tree ? lock_name_tree(path) : path;
    struct buf owner = BUF_INIT;
    owner_show(pack_bytes(blocker->holds[0]->owner), &owner);
    char *why = xasprintf("%s%.*s is locked by %.*s", is_tree ? "all of " : "", (int)what.size,
                          (const char *)what.data, (int)owner.size, (const char *)owner.data);
    buf_deinit(&owner);
    return why;
}
