/* Implements POST /locks/acquire-any, which acquires one or `count` locks from a list (a pool).
 *
 * The lock table chooses the locks in one command and prefers those that the owner already holds,
 * so the request is safe to retry at any gateway.  acquire.c sends the command. */
#include "tools/gateway/api/acquire.h"
#include "tools/gateway/api/handlers.h"
#include "tools/gateway/api/request_body.h"

void handle_acquire_any(struct http_request *request)
{
    struct request_body f;
    if (!request_body_parse(request, ACQUIRE_LIST_FIELDS, ACQUIRE_FIELDS | FIELD_BIT(FIELD_COUNT),
                            &f))
        return;
    if (f.count > f.n_lock_ids)
        request_body_refuse(request, bytes_str("count"),
                            "exceeds the number of lock_ids: lower it or name more locks");
    else if ((f.count <= 1 || acquire_check_overlap(request, &f)) && acquire_check(request, &f) &&
             acquire_authorize_list(request, &f))
        acquire_list_begin(request, &f);
    request_body_deinit(&f);
}
