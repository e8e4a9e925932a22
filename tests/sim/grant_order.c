/* Checks that the waiters for a lock are served in the order in which they were queued.
 *
 * From LOCK_LEVEL_FAIRNESS on, a request may overtake a conflicting waiter that one hold has
 * blocked for long.  The waiter then "yields".  The time for which it must first be blocked is its
 * "patience", which grows with each yield (docs/internals/design.md#conflicts-and-grant-order).
 *
 * The check derives these times from the ledger's record of past holds, not from the lock table's
 * own counters.  Where that record is incomplete, it assumes the shortest possible patience. */
#include "tests/sim/ledger.h"

#include "raftstore/lock/view.h"

#define PATIENCE_NS (1500 * MS)
#define AGE_MAX_NS  (PATIENCE_NS << 15) /* An older hold raises the patience no further. */

/* A grant, and the queue that it is checked against. */
struct queue_check {
    struct world *world;
    const struct lock_effect *granted;
    uint64_t place; /* The queue position of the granted request. */
    bool known;     /* The owner already held this lock, so it may overtake to avoid a deadlock. */
    const struct lock_table *table;
    uint64_t path_sum; /* check_hash() of the path whose waiters are visited. */
    bool at_tree;      /* The visited waiters are those for the tree lock. */
};

static bool visit_own(void *arg, const struct lock_hold_view *h)
{
    struct queue_check *l = arg;
    l->known = h->token != l->granted->token && bytes_equal(h->owner, l->granted->owner);
    return !l->known;
}

/* The table shows the state after the command, which may have ended the hold after the grant. */
static bool existed_at_grant(const struct queue_check *l, const struct token_record *h)
{
    struct lock_hold_view view;
    struct bytes path;
    for (const struct lock_effect *e = l->granted; e < l->world->ledger->effects_end; e++) {
        if ((e->type == LOCK_EFFECT_ENDED && e->token == h->token) ||
            (e->type == LOCK_EFFECT_CONVERTED && h->ended_ns == 0 &&
             check_hash(e->owner) == h->owner_sum))
            return true;
    }
    return lock_find_token(l->table, h->token, &view, &path);
}

static bool conflicts(const struct queue_check *l,
                      const struct token_record *h,
                      const struct lock_waiter_view *v,
                      uint64_t path_sum)
{
    bool overlaps = l->at_tree || h->path_sum == check_hash(bytes_str(LOCK_COMPONENT_RESERVED)) ||
                    (h->path_sum == path_sum && h->start <= v->end && v->start <= h->end);
    return overlaps && h->owner_sum != check_hash(v->owner) &&
           (h->exclusive || v->mode == LOCK_EXCLUSIVE);
}

/* Return when a hold stopped blocking a waiter at this path: it ended, was upgraded or was renamed.
 * Return 0 if it never blocked the waiter there, and UINT64_MAX if it still does. */
static uint64_t blocked_until(const struct queue_check *l,
                              const struct token_record *h,
                              const struct lock_waiter_view *v,
                              uint64_t path_sum)
{
    uint64_t until_ns = h->ended_ns != 0      ? h->ended_ns
                        : h->upgraded_ns != 0 ? h->upgraded_ns
                                              : UINT64_MAX;
    if (conflicts(l, h, v, path_sum))
        return until_ns;
    for (size_t i = h->n_departures; i > 0; i--) {
        const struct departure *d = &h->departures[i - 1];
        if (d->path_sum == path_sum && conflicts(l, h, v, h->path_sum))
            return until_ns < d->stamp_ns ? until_ns : d->stamp_ns;
    }
    return 0;
}

/* Return true if semaphore hold `h` has a higher limit than the waiter, and has shared its path
 * with enough other holds to fill the slots. */
static bool may_have_filled_slots(const struct ledger *ledger,
                                  const struct token_record *h,
                                  const struct lock_waiter_view *v)
{
    uint32_t n_holds = 0, limit = h->limit;
    if (v->limit == 0 || h->limit <= v->limit)
        return false;
    for (const struct token_record *o = ledger->tokens; o < ledger->tokens + ledger->n_tokens;
         o++) {
        if (o->path_sum != h->path_sum || o->limit == 0 ||
            (o->ended_ns != 0 && o->ended_ns < h->granted_ns) ||
            (h->ended_ns != 0 && h->ended_ns < o->granted_ns))
            continue;
        n_holds++;
        limit = o->limit < limit ? o->limit : limit;
    }
    return n_holds >= limit;
}

/* Return a lower bound of the waiter's patience after its first yield: twice the lowest age at
 * which a hold that can have caused the yield stopped blocking it. */
static uint64_t second_patience_ns(const struct queue_check *l,
                                   const struct lock_waiter_view *v,
                                   const struct request_record *t)
{
    const struct ledger *ledger = l->world->ledger;
    uint64_t shortest_ns = t->checks_age ? AGE_MAX_NS : PATIENCE_NS;
    for (const struct token_record *h = ledger->tokens; h < ledger->tokens + ledger->n_tokens;
         h++) {
        uint64_t since_ns = h->granted_ns > v->since_ns ? h->granted_ns : v->since_ns;
        uint64_t until_ns = blocked_until(l, h, v, t->path_sum);
        if (until_ns < since_ns + PATIENCE_NS)
            continue;
        /* The ledger does not know when a partial release or a downgrade ended the conflict.  A yield
         * also ends when clients with a higher limit than the waiter's fill the slots. */
        if (h->has_parts || v->mode == LOCK_SHARED || may_have_filled_slots(ledger, h, v))
            until_ns = since_ns + PATIENCE_NS;
        if (until_ns - h->granted_ns < shortest_ns)
            shortest_ns = until_ns - h->granted_ns;
    }
    return 2 * shortest_ns;
}

/* A yield may outlast its blocker by as long as that hold blocked the waiter beyond PATIENCE_NS.
 * @has_left: the waiter has just moved away with its file, so the holds there stop blocking it. */
static uint64_t minimum_yield_end(const struct queue_check *l,
                                  const struct lock_waiter_view *v,
                                  const struct request_record *t,
                                  bool has_left)
{
    const struct ledger *ledger = l->world->ledger;
    uint64_t end_ns = t->yield_until_ns;
    for (const struct token_record *h = ledger->tokens; h < ledger->tokens + ledger->n_tokens;
         h++) {
        uint64_t since_ns = h->granted_ns > v->since_ns ? h->granted_ns : v->since_ns;
        uint64_t until_ns = blocked_until(l, h, v, t->path_sum);
        if (until_ns == UINT64_MAX)
            until_ns = has_left ? ledger->last_stamp_ns : 0;
        if (until_ns > since_ns + PATIENCE_NS && 2 * until_ns - since_ns - PATIENCE_NS > end_ns)
            end_ns = 2 * until_ns - since_ns - PATIENCE_NS;
    }
    return end_ns;
}

/* Record that the waiter is at the path of `l`. */
static bool follow_waiter(void *arg, const struct lock_waiter_view *v)
{
    const struct queue_check *l = arg;
    struct request_record *t = ledger_request(l->world->ledger, v->session_id, v->seq);
    if (t != NULL && t->path_sum != l->path_sum) {
        t->yield_until_ns = minimum_yield_end(l, v, t, true);
        t->path_sum = l->path_sum;
        t->checks_age = false;
    }
    return true;
}

static bool follow_waiters(void *arg, const struct lock_node_view *node)
{
    struct queue_check *l = arg;
    if (node->type == LOCK_NODE_LOCK && node->n_waiters > 0) {
        l->path_sum = check_hash(node->path);
        lock_node_waiters(l->table, node, follow_waiter, l);
    }
    return true;
}

/* Return: the oldest hold that conflicted with the waiter at the time of the grant, or NULL. */
static const struct token_record *oldest_blocker(const struct queue_check *l,
                                                 const struct lock_waiter_view *v)
{
    const struct ledger *ledger = l->world->ledger;
    for (const struct token_record *h = ledger->tokens; h->token < l->granted->token; h++) {
        if (conflicts(l, h, v, l->path_sum) && existed_at_grant(l, h))
            return h;
    }
    return NULL;
}

/* One hold must have blocked the waiter for its patience, which grows with each yield. */
static bool
may_overtake(struct queue_check *l, const struct lock_waiter_view *v, struct request_record *t)
{
    const struct token_record *h = oldest_blocker(l, v);
    if (lock_level(l->table) < LOCK_LEVEL_FAIRNESS)
        return false;
    l->world->n_overtakings++;
    (void)follow_waiter(l, v);
    if (l->world->ledger->last_stamp_ns < minimum_yield_end(l, v, t, false))
        return true;
    if (h == NULL)
        return false;
    if (h->token > t->yield_token) { /* The hold that caused the previous yield has ended. */
        t->n_yields++;
        t->yield_token = l->granted->token - 1;
    }
    uint64_t since_ns = h->granted_ns > v->since_ns ? h->granted_ns : v->since_ns;
    uint64_t patience_ns =
        t->n_yields == 1 ? PATIENCE_NS : second_patience_ns(l, v, t) << (t->n_yields - 2);
    return l->world->ledger->last_stamp_ns - since_ns >= patience_ns;
}

/* Return true if the command moved the waiter to this path, with its file, only after the grant. */
static bool arrived_later(const struct queue_check *l, const struct request_record *t)
{
    for (const struct lock_effect *e = l->granted; e < l->world->ledger->effects_end; e++) {
        if (e->type == LOCK_EFFECT_FILE && bytes_equal(e->path, l->granted->path))
            return t->path_sum != l->path_sum;
    }
    return false;
}

static bool visit_waiter(void *arg, const struct lock_waiter_view *v)
{
    struct queue_check *l = arg;
    const struct lock_effect *e = l->granted;
    struct request_record *t = ledger_request(l->world->ledger, v->session_id, v->seq);
    if (t != NULL && t->place != 0 && t->place < l->place && v->start <= e->end &&
        e->start <= v->end && !bytes_equal(v->owner, e->owner) &&
        (v->mode == LOCK_EXCLUSIVE || e->mode == LOCK_EXCLUSIVE) && !arrived_later(l, t) &&
        !may_overtake(l, v, t)) {
        world_fail(l->world,
                   "token %llu is granted before request %llu of session %llu, which came earlier",
                   (unsigned long long)e->token, (unsigned long long)v->seq,
                   (unsigned long long)v->session_id);
        return false;
    }
    return true;
}

/* Return true if the owner had another hold at the path when the effect occurred. */
static bool owner_holds(struct world *w, const struct lock_table *t, const struct lock_effect *e)
{
    struct queue_check l = {.world = w, .granted = e};
    struct lock_node_view node = lock_lookup(t, e->path);
    for (const struct lock_effect *later = e; later < w->ledger->effects_end; later++) {
        if ((later->type == LOCK_EFFECT_ENDED || later->type == LOCK_EFFECT_RENAMED) &&
            later->token < e->token && bytes_equal(later->owner, e->owner) &&
            bytes_equal(later->path, e->path))
            return true;
    }
    if (node.type == LOCK_NODE_LOCK)
        lock_node_holds(t, &node, visit_own, &l);
    return l.known;
}

/* A request may go first if the tree has waiters and the caller holds another lock in it.  From
 * LOCK_LEVEL_FAIRNESS on, this applies only to requests that cannot wait. */
static bool may_be_nested(const struct lock_table *t, const struct lock_command *c)
{
    return ((c->wait_ms == 0 && c->wait_ttl_ms == 0) || lock_level(t) < LOCK_LEVEL_FAIRNESS) &&
           lock_lookup(t, bytes_str(LOCK_COMPONENT_RESERVED)).n_waiters > 0;
}

void grant_order_check(struct world *w,
                       const struct lock_table *t,
                       const struct lock_command *c,
                       const struct lock_effect *e)
{
    const struct request_record *request = ledger_request(w->ledger, e->session_id, e->seq);
    /* A POSIX lock replaces adjacent locks of its owner. */
    const struct lock_effect *ended = w->ledger->ended;
    bool grows = ended != NULL && bytes_equal(ended->owner, e->owner);
    bool waited = e->waited && request != NULL;
    /* A lock also replaces its holder's lease atomically, ahead of any waiter, and vice versa. */
    bool follows =
        ended != NULL && ((c->flags & LOCK_F_LEAVE) != 0
                              ? ended->token == c->token
                              : c->op == LOCK_OP_ACQUIRE && bytes_equal(ended->owner, c->held_by));
    struct queue_check l = {
        .world = w,
        .granted = e,
        .place = waited ? request->place : UINT64_MAX,
        .table = t,
        .path_sum = check_hash(e->path),
        .at_tree = lock_name_is_tree(e->path),
    };
    if (bytes_has_prefix(e->owner, LOCK_STOP_PREFIX)) /* It takes the place of a broken hold. */
        return;
    if (grows || follows || (waited ? request->known : may_be_nested(t, c)) || owner_holds(w, t, e))
        return;
    struct lock_node_view node = lock_lookup(t, e->path);
    if (node.type == LOCK_NODE_LOCK)
        lock_node_waiters(t, &node, visit_waiter, &l);
}

void grant_order_on_queued(struct world *w,
                           const struct lock_table *t,
                           const struct lock_command *c,
                           const struct lock_effect *e)
{
    struct ledger *l = w->ledger;
    struct request_record *request = ledger_request(l, e->session_id, e->seq);
    if (request != NULL) {
        request->checks_age = request->place == 0 && lock_level(t) >= LOCK_LEVEL_PRECONDITIONS;
        request->place = ++l->last_place;
        request->path_sum = check_hash(e->path);
        request->known = owner_holds(w, t, e) || may_be_nested(t, c);
    }
}

void grant_order_follow_waiters(struct world *w, const struct lock_table *t)
{
    lock_list_prefix(t, bytes_str(""), bytes_str(""), follow_waiters, NULL,
                     &(struct queue_check){.world = w, .table = t});
}
