#include "tools/gateway/api/conflict.h"

#include "tools/gateway/api/blocker.h"
#include "tools/gateway/api/hold_json.h"
#include "tools/gateway/codec/json_write.h"

void conflict_respond(struct http_request *request, const struct conflict *t)
{
    struct buf o = json_begin();
    json_add_bool(&o, "lock_acquired", false);
    if (t->names_lock)
        (void)json_add_bytes(&o, "lock_id", t->lock_id);
    add_owner(&o, t->holder);
    add_expiry(&o, request->gw, t->holder_deadline_ns);
    blocker_add(&o, request, t->lock_id, t->blocker);
    request_respond_json(request, 409, &o);
}
