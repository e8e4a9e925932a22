#include "tools/gateway/api/conflict.h"

#include "tools/gateway/api/blocker.h"
#include "tools/gateway/api/lock_query.h"
#include "tools/gateway/codec/json_write.h"

void taken_answer(struct call *call, const struct taken *t)
{
    struct buf o = json_begin();
    json_add_bool(&o, "lock_acquired", false);
    if (t->names_lock)
        (void)json_add_bytes(&o, "lock_id", t->lock_id);
    add_owner(&o, t->holder);
    add_expiry(&o, call->gw, t->holder_deadline_ns);
    blocker_add(&o, call, t->lock_id, t->blocker);
    call_answer_json(call, 409, &o);
}
