/* Implements POST /locks/acquire-all, which acquires all locks of a list or none.
 *
 * The lock table grants the locks in one command and keeps the leases that the owner already has,
 * so the request is safe to retry at any gateway.  acquire.c sends the command. */
#include "raftstore/base/lock_name.h"
#include "raftstore/base/protocol.h"
#include "tools/gateway/api/acquire.h"
#include "tools/gateway/api/handlers.h"
#include "tools/gateway/codec/json_write.h"

#include <string.h>

/* Return true if `inner` is below the name `outer`, or in the tree of the tree lock `outer`. */
static bool contains(struct bytes outer, struct bytes inner)
{
    struct bytes top = lock_name_is_tree(outer) ? lock_name_tree(outer) : outer;
    return inner.size > top.size && ((const char *)inner.data)[top.size] == '/' &&
           memcmp(inner.data, top.data, top.size) == 0;
}

bool acquire_check_overlap(struct http_request *request, const struct request_body *f)
{
    for (unsigned i = 0; i < f->n_lock_ids; i++) {
        for (unsigned k = 0; k < f->n_lock_ids; k++) {
            if (i == k || !contains(f->lock_ids[i], f->lock_ids[k]))
                continue;
            struct buf o = problem_begin(
                &PROBLEM_BAD_REQUEST,
                "lock_ids has overlapping entries: entry %u contains entry %u: remove one of them",
                i + 1, k + 1);
            json_add_text(&o, "field", "lock_ids");
            problem_respond_json(request, &PROBLEM_BAD_REQUEST, &o);
            return false;
        }
    }
    return true;
}

/* Reject the request if the cluster would replace the owner's existing holds, which could shorten
 * or release them.  Returns false after sending an error response. */
static bool check_level(struct http_request *request)
{
    const struct client *client = request->gw->client;
    if (client_level(client) >= LOCK_LEVEL_LEASE_SETS)
        return true;
    if (client_session_live(client))
        problem_respond(request, &PROBLEM_BAD_REQUEST,
                        "acquire-all needs feature level %u, but the cluster is at level %u: "
                        "upgrade all nodes first",
                        LOCK_LEVEL_LEASE_SETS, client_level(client));
    else
        problem_respond(request, &PROBLEM_NO_MAJORITY,
                        "cannot acquire the locks because the gateway has no connection to a "
                        "quorum of the nodes: retry the request");
    return false;
}

void handle_acquire_all(struct http_request *request)
{
    struct request_body f;
    if (!request_body_parse(request, ACQUIRE_LIST_FIELDS, ACQUIRE_FIELDS, &f))
        return;
    if (acquire_check_overlap(request, &f) && acquire_check(request, &f) &&
        acquire_authorize_list(request, &f) && check_level(request))
        acquire_list_begin(request, &f);
    request_body_deinit(&f);
}
