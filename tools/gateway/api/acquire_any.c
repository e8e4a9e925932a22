/* POST /locks/acquire-any: one lock out of a pool.
 *
 * The lock table chooses the lock in one command and gives an owner at most one lock of a pool, so
 * the request is safe to retry at any gateway.  acquire.c sends the command. */
#include "tools/gateway/api/acquire.h"
#include "tools/gateway/api/handlers.h"
#include "tools/gateway/api/request_body.h"
#include "tools/gateway/http/auth.h"

/* Authorize the request for every lock in the pool, because the client does not choose which one it
 * gets.  Returns false after sending an error response. */
static bool may_have_all(struct call *call, const struct fields *f)
{
    if (!access_may_change(call, f->lock_ids[0], f->owner_id))
        return false;
    access_charge(call, f->owner_id, f->n_lock_ids - 1);
    for (unsigned i = 1; i < f->n_lock_ids; i++)
        if (!access_may(call, POLICY_ACQUIRE, f->lock_ids[i]))
            return false;
    return true;
}

void handle_acquire_any(struct call *call)
{
    struct fields f;
    const unsigned required =
        FIELD_BIT(FIELD_LOCK_IDS) | FIELD_BIT(FIELD_OWNER_ID) | FIELD_BIT(FIELD_TTL);
    if (!fields_parse(call, required, ACQUIRE_FIELDS, &f))
        return;
    if (acquire_check(call, &f) && may_have_all(call, &f))
        acquire_pool_begin(call, &f);
    fields_deinit(&f);
}
