/* RENEW with lock_command.handover: pass a lease from one process to another.
 *
 * All processes in such a chain use the same owner and token, so the lease itself records whether one
 * of them has adopted it.  A lease is shortened only after its last user has said that it no longer
 * relies on it.  Any other renewal withdraws that statement (hold_claim_again()). */
#include "raftstore/lock/layer_command.h"

static uint64_t adoption_key(const struct op *o, const struct hold *h)
{
    return digest_request(LOCK_OP_RENEW, hold_owner(h), o->c->adopter, h->token);
}

static struct hold *change_hands(const struct op *o, struct hold *h, bool may_shorten)
{
    struct lock_holder holder = hold_holder(h);
    holder.handover = o->c->handover;
    if (o->c->handover == LOCK_HANDOVER_ADOPT) {
        holder.adopter = o->c->adopter;
        holder.names = o->c->names;
        holder.pid = o->c->pid;
    }
    struct hold *d = hold_dup_for(h, &holder);
    d->session_id = o->s->id;
    hold_replace(o->t, h, d);
    /* A delayed FINISH must not extend the job's period. */
    if (o->c->handover != LOCK_HANDOVER_FINISH ||
        time_after_ms(o->t->stamp_ns, o->c->ttl_ms) < hold_deadline(d))
        d = hold_renew(o->t, d, o->c->ttl_ms, 0, o->s->id, !may_shorten);
    effect_hold(o->t, LOCK_EFFECT_RENEWED, d);
    return hold_update_note(o->t, d, o->c->note);
}

enum lock_code op_handover(struct op *o)
{
    const struct lock_command *c = o->c;
    struct hold *h;
    enum lock_code code = find_own(o, &h);
    if (code != LOCK_OK)
        return code;
    bool adopts = c->handover == LOCK_HANDOVER_ADOPT;
    if (c->token == 0 || !ttl_valid(c->ttl_ms) || (adopts && c->adopter.size == 0) ||
        h->kind != LOCK_KIND_API || h->ttl_ms == 0 || hold_agent(h) != NULL || hold_start(h) != 0 ||
        hold_end(h) != LOCK_RANGE_END)
        return LOCK_INVALID;
    struct lock_holder was = hold_holder(h);
    bool is_outsider = was.handover == LOCK_HANDOVER_ADOPT && !bytes_equal(was.adopter, c->adopter);
    if (adopts && (is_outsider || receipt_exists(o->t, adoption_key(o, h))))
        return LOCK_CONFLICT;
    if (!adopts && c->adopter.size > 0)
        receipt_add(o->t, adoption_key(o, h));
    /* A former user of the lease can repeat its detach after the next one has adopted it. */
    if (!is_outsider)
        h = change_hands(o, h,
                         adopts ? was.handover == LOCK_HANDOVER_DETACH
                                : c->handover == LOCK_HANDOVER_FINISH);
    /* A finished lease may expire at any moment, so a cached result must not refer to it. */
    if (c->handover != LOCK_HANDOVER_FINISH)
        result_of_hold(h, o->r);
    return LOCK_OK;
}
