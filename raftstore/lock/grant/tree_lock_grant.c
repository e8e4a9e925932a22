/* Grant the waiters that a change above or below their lock has unblocked.  See tree_lock.h. */
#include "raftstore/lock/layer_grant.h"

static void add_candidate(struct lock_table *t, struct waiter *w)
{
    if (w->is_grant_candidate)
        return;
    w->is_grant_candidate = true;
    RB_INSERT(grant_candidate_tree, &t->grant_candidates, w);
}

static void add_candidates_at(struct lock_table *t, const struct path_node *lock)
{
    const struct contention *c = lock->contention;
    const struct link *l;
    if (c == NULL)
        return;
    TAILQ_FOREACH(l, &c->front, entry)
        add_candidate(t, l->waiter);
    TAILQ_FOREACH(l, &c->queue, entry) {
        const struct waiter *w = l->waiter;
        add_candidate(t, l->waiter);
        if (c->n_known == 0 && w->exclusive && w->limit == 0 && w->start == 0 &&
            w->end == LOCK_RANGE_END && !waiter_yields(w))
            return; /* This waiter blocks all later ones. */
    }
}

static void add_candidates_below(struct lock_table *t, const struct path_node *directory)
{
    const struct awaited *a;
    LIST_FOREACH(a, &directory->directory->awaited_in, entry) {
        if (a->node->is_directory)
            add_candidates_below(t, a->node);
        else
            add_candidates_at(t, a->node);
    }
}

bool tree_lock_settle(struct lock_table *t)
{
    struct waiter *w;
    for (size_t i = 0; i < t->n_recheck; i++) {
        struct path_node *n = t->recheck[i];
        if (n->recheck)
            add_candidates_at(t, n);
        if (n->recheck_below)
            add_candidates_below(t, n->parent);
        n->recheck = n->recheck_below = 0;
    }
    t->n_recheck = 0;
    while ((w = RB_MIN(grant_candidate_tree, &t->grant_candidates)) != NULL) {
        grant_candidates_remove(t, w);
        if (!waiter_grantable(t, w))
            continue;
        const struct path_node *slots = w->limit != 0 ? w->links[0].node : NULL;
        settle_waiter(t, w);
        if (slots != NULL)
            add_candidates_at(t, slots); /* The semaphore may have a slot for the next waiter. */
        return true;
    }
    return false;
}
