/* Queue order between tree locks and the locks that they cover.  See tree_lock.h.
 *
 * A change to a lock can unblock its own waiters, which grant_waiting.c handles, and the waiters
 * above and below it.  This file marks the latter for a recheck, and tree_lock_grant.c tries them
 * by queue number. */
#include "raftstore/lock/layer_conflict.h"

#include <assert.h>

/* Most holds of a session, newest first, that is_inside() examines to decide whether a requester
 * holds a lock in a directory tree. */
#define INSIDE_HOLDS_MAX 1000

static int numbers_order(const struct waiter *a, const struct waiter *b)
{
    return (a->queue_number > b->queue_number) - (a->queue_number < b->queue_number);
}

RB_GENERATE(grant_candidate_tree, waiter, candidate_entry, numbers_order)

/* ---- Lists of locks with waiters ---- */

void awaited_enter(struct path_node *lock)
{
    struct awaited *a = &lock->contention->awaited;
    struct path_node *n = lock;
    for (struct path_node *d = node_covering(lock); d != NULL; d = d->parent) {
        bool is_listed = !LIST_EMPTY(&d->directory->awaited_in);
        a->node = n;
        LIST_INSERT_HEAD(&d->directory->awaited_in, a, entry);
        if (is_listed)
            return;
        n = d;
        a = &d->directory->awaited;
    }
}

void awaited_leave(struct path_node *lock)
{
    struct awaited *a = &lock->contention->awaited;
    for (struct path_node *d = node_covering(lock); d != NULL; d = d->parent) {
        assert(a->node != NULL);
        LIST_REMOVE(a, entry);
        a->node = NULL;
        if (!LIST_EMPTY(&d->directory->awaited_in))
            return;
        a = &d->directory->awaited;
    }
}

bool around_is_awaited(const struct around *x)
{
    const struct path_node *d = x->above;
    while (d != NULL &&
           (d->directory->tree_lock == NULL || d->directory->tree_lock->contention == NULL ||
            d->directory->tree_lock->contention->n_links == 0))
        d = d->parent;
    return d != NULL;
}

/* ---- Queue order ---- */

bool above_is_ahead(const struct link *l, const struct claim *c, uint32_t flags, uint64_t number)
{
    const struct waiter *w = l->waiter;
    struct claim ahead = waiter_claim(w), all = claim_on_all(c);
    if ((flags & (WAITER_F_FRONT | WAITER_F_INSIDE)) != 0 || !claims_conflict(&ahead, &all))
        return false;
    return w->queue_number < number && !waiter_yields(w) &&
           !owner_blocks(l->node, c->owner, &ahead);
}

/* Does a waiter of this lock precede the request?  Queues are in arrival order, so the scan stops
 * at the request's queue number, `number`. */
static bool
any_ahead(const struct path_node *lock,
          const struct claim *c,
          uint32_t flags,
          uint64_t number,
          bool (*is_ahead)(const struct link *, const struct claim *, uint32_t, uint64_t))
{
    for (int i = 0; i < 2 && lock->contention != NULL; i++) {
        const struct link *l =
            TAILQ_FIRST(i == 0 ? &lock->contention->front : &lock->contention->queue);
        for (; l != NULL && l->waiter->queue_number < number; l = TAILQ_NEXT(l, entry)) {
            if (is_ahead(l, c, flags, number))
                return true;
        }
    }
    return false;
}

static bool waits_for_tree(const struct link *l)
{
    struct claim c = waiter_claim(l->waiter);
    for (const struct path_node *d = node_covering(l->node); d != NULL; d = d->parent) {
        if (d->directory->tree_lock != NULL &&
            any_ahead(d->directory->tree_lock, &c, l->waiter->flags, l->waiter->queue_number,
                      above_is_ahead))
            return true;
    }
    return false;
}

bool waiter_is_passed(const struct link *l, uint32_t flags)
{
    return (flags & WAITER_F_INSIDE) != 0 && waits_for_tree(l);
}

bool below_is_ahead(const struct link *l, const struct claim *c, uint32_t flags, uint64_t number)
{
    const struct waiter *w = l->waiter;
    struct claim ahead = waiter_claim(w), all = claim_on_all(&ahead);
    if ((flags & WAITER_F_FRONT) != 0 || !claims_conflict(&all, c))
        return false;
    return w->queue_number < number && !waiter_yields(w) &&
           !owner_blocks(l->node, c->owner, &ahead) && !waiter_is_passed(l, flags);
}

static bool any_below_ahead(const struct path_node *directory,
                            const struct claim *c,
                            uint32_t flags,
                            uint64_t number)
{
    const struct awaited *a;
    LIST_FOREACH(a, &directory->directory->awaited_in, entry) {
        if (a->node->is_directory ? any_below_ahead(a->node, c, flags, number)
                                  : any_ahead(a->node, c, flags, number, below_is_ahead))
            return true;
    }
    return false;
}

enum lock_code
around_check(const struct around *x, const struct claim *c, uint32_t flags, uint64_t number)
{
    bool delayed = x->below != NULL && x->below->directory->covered.n_delays > 0;
    if (around_holds_conflict(x, c))
        return LOCK_CONFLICT;
    for (const struct path_node *d = x->above; d != NULL; d = d->parent) {
        const struct path_node *n = d->directory->tree_lock;
        if (n == NULL || n->contention == NULL)
            continue;
        if (any_ahead(n, c, flags, number, above_is_ahead))
            return LOCK_CONFLICT;
        delayed |= n->contention->delay_until_ns != 0;
    }
    if (x->below != NULL && any_below_ahead(x->below, c, flags, number))
        return LOCK_CONFLICT;
    return delayed ? LOCK_DELAYED : LOCK_OK;
}

/* ---- Blockers, for deadlock detection ---- */

struct way {
    const struct obstacles *o;
    const struct waiter *waiter;
    struct claim claim;
};

static bool see(const struct way *way)
{
    return ++*way->o->n_seen <= LOCK_EDGES_MAX;
}

static bool
visit_waiters(const struct way *way,
              const struct path_node *lock,
              bool (*is_ahead)(const struct link *, const struct claim *, uint32_t, uint64_t))
{
    const struct waiter *w = way->waiter;
    const struct link *l;
    for (int i = 0; i < 2 && lock->contention != NULL && way->o->waiter != NULL; i++) {
        TAILQ_FOREACH(l, i == 0 ? &lock->contention->front : &lock->contention->queue, entry) {
            if (!see(way))
                return false;
            if (is_ahead(l, &way->claim, w->flags, w->queue_number) &&
                !way->o->waiter(way->o->arg, l->waiter))
                return false;
        }
    }
    return true;
}

static bool visit_below(void *arg, const struct path_node *n)
{
    const struct way *way = arg;
    if (!see(way))
        return false;
    if (n->is_directory)
        return true;
    for (const struct hold *h = n->holds; h != NULL; h = h->next) {
        if (!see(way))
            return false;
        if (hold_blocks_tree(h, &way->claim) && !way->o->hold(way->o->arg, h))
            return false;
    }
    return visit_waiters(way, n, below_is_ahead);
}

bool obstacles_visit(const struct obstacles *o, const struct waiter *w, const struct around *x)
{
    struct way way = {o, w, waiter_claim(w)};
    struct claim all = claim_on_all(&way.claim);
    for (const struct path_node *d = x->above; d != NULL; d = d->parent) {
        const struct path_node *n = d->directory->tree_lock;
        for (const struct hold *h = n != NULL ? n->holds : NULL; h != NULL; h = h->next) {
            struct claim held = hold_claim(h);
            if (!see(&way))
                return false;
            if (claims_conflict(&held, &all) && !o->hold(o->arg, h))
                return false;
        }
        if (n != NULL && !visit_waiters(&way, n, above_is_ahead))
            return false;
    }
    return x->below == NULL || covered_visit(x->below, &way.claim, visit_below, &way);
}

/* ---- Priority of a new request ---- */

/* Does the requester hold another lock in this tree?  A matching pid also counts, because the
 * descriptors of one process have different owner names. */
static bool is_inside(const struct path_node *directory, const struct acquisition *r)
{
    const struct hold *first = r->session->holds;
    const struct hold *h = first != NULL ? hold_extra(first)->session_prev : NULL;
    for (unsigned i = 0; h != NULL && i < INSIDE_HOLDS_MAX; i++) {
        const struct path_node *d = node_covering(h->node);
        bool is_own = (r->holder.pid != 0 && h->pid == r->holder.pid) ||
                      bytes_equal(hold_owner(h), r->claim.owner);
        while (is_own && d != NULL && d != directory)
            d = d->parent;
        if (is_own && d != NULL)
            return true;
        h = h == first ? NULL : hold_extra(h)->session_prev;
    }
    return false;
}

/* Is the hold on the directory's tree lock or inside its tree? */
static bool is_of_tree(const struct path_node *directory, const struct hold *h)
{
    const struct path_node *d =
        node_is_tree_lock(h->node) ? h->node->parent : node_covering(h->node);
    while (d != NULL && d != directory)
        d = d->parent;
    return d != NULL;
}

uint32_t around_priority_flags(const struct place *p, const struct acquisition *r)
{
    for (const struct path_node *d = place_around(p).above; d != NULL; d = d->parent) {
        const struct path_node *n = d->directory->tree_lock;
        if (n == NULL)
            continue;
        struct owner_cursor same = owner_holds(n, r->claim.owner);
        if (owner_next(&same) != NULL || owner_waits(n, r->claim.owner))
            return WAITER_F_KNOWN;
    }
    return 0;
}

bool around_is_inside(const struct place *p, const struct acquisition *r, const struct hold *own)
{
    const struct path_node *top = NULL; /* The highest directory whose tree lock has waiters. */
    for (const struct path_node *d = place_around(p).above; d != NULL; d = d->parent) {
        const struct path_node *n = d->directory->tree_lock;
        if (n != NULL && n->contention != NULL && n->contention->n_links > 0)
            top = d;
    }
    return top != NULL && (is_inside(top, r) || (own != NULL && is_of_tree(top, own)));
}

/* ---- Expired sessions that still have holds ---- */

static bool any_wants(const struct path_node *directory, const struct hold *h)
{
    const struct awaited *a;
    const struct link *l;
    LIST_FOREACH(a, &directory->directory->awaited_in, entry) {
        if (a->node->is_directory) {
            if (any_wants(a->node, h))
                return true;
            continue;
        }
        for (int i = 0; i < 2; i++) {
            TAILQ_FOREACH(l, i == 0 ? &a->node->contention->front : &a->node->contention->queue,
                          entry) {
                struct claim c = waiter_claim(l->waiter), all = claim_on_all(&c);
                if (claim_wants(&all, h))
                    return true;
            }
        }
    }
    return false;
}

bool around_awaits(const struct hold *h)
{
    struct around x = node_around(h->node);
    return around_is_awaited(&x) || (x.below != NULL && any_wants(x.below, h));
}

/* ---- Grant candidates ---- */

static void mark(struct lock_table *t, struct path_node *n, bool below)
{
    if (!n->recheck && !n->recheck_below) {
        ARRAY_RESERVE(t->recheck, t->n_recheck, t->recheck_alloc);
        t->recheck[t->n_recheck++] = n;
    }
    n->recheck |= !below;
    n->recheck_below |= below;
}

void tree_lock_recheck_above(struct lock_table *t, const struct path_node *directory)
{
    for (const struct path_node *d = directory; d != NULL; d = d->parent) {
        struct path_node *n = d->directory->tree_lock;
        if (n != NULL && n->contention != NULL && n->contention->n_links > 0)
            mark(t, n, false);
    }
}

void tree_lock_recheck_at(struct lock_table *t, struct path_node *lock)
{
    mark(t, lock, false);
}

void tree_lock_recheck(struct lock_table *t, struct path_node *lock)
{
    linked_recheck(t, lock);
    tree_lock_recheck_above(t, node_covering(lock));
    if (!node_is_tree_lock(lock) || LIST_EMPTY(&lock->parent->directory->awaited_in))
        return;
    mark(t, lock, true);
    if (lock->contention != NULL && lock->contention->n_links > 0)
        /* Recheck the tree lock's own waiters too: an owner that now holds it no longer queues
         * behind the waiters below. */
        mark(t, lock, false);
}

void grant_candidates_remove(struct lock_table *t, struct waiter *w)
{
    if (!w->is_grant_candidate)
        return;
    w->is_grant_candidate = false;
    RB_REMOVE(grant_candidate_tree, &t->grant_candidates, w);
}
