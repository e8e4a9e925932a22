/* Consistency checks of the lock table: a full check for tests, and a linear-time check for
 * imported snapshots. */
#include "raftstore/lock/identity.h"
#include "raftstore/lock/small_file.h"
#include "raftstore/lock/tree_lock.h"

struct tally {
    const struct lock_table *t;
    bool thorough; /* Include the digest and the superlinear checks. */
    uint64_t n_locks, n_holds, n_delays, n_directories, n_links, n_agent_holds;
};

/* Check a hold against the tree locks above it.  Each pair is checked from the lower lock. */
static const char *check_around(const struct path_node *n, const struct hold *h)
{
    struct around above = {.above = node_covering(n)};
    struct claim c = hold_claim(h);
    bool is_exempt = hold_is_provisional(h) && table_is_fair(node_table(n));
    if (!is_exempt && around_holds_conflict(&above, &c))
        return "a tree lock and a lock below it conflict";
    if (node_is_tree_lock(n) && !tree_claim_valid(&c, (enum lock_kind)h->kind))
        return "a tree lock has an invalid range, limit or kind";
    return NULL;
}

static const char *check_hold(struct tally *y, const struct path_node *n, const struct hold *h)
{
    const struct lock_table *t = y->t;
    const struct session *s = hold_session(h);
    y->n_holds++;
    y->n_agent_holds += hold_agent(h) != NULL;
    if (h->node != n)
        return "a hold is not on its node";
    if (h->follows ? node_file_id(n) == 0 : node_is_removed(n))
        return "a hold that follows a file is not at a file, or the reverse";
    if (h->token == 0 || h->token >= t->next_token)
        return "a hold's token was never issued";
    if (hold_start(h) > hold_end(h))
        return "a hold's range is empty";
    if ((s == NULL) != (h->ttl_ms != 0) || (h->ttl_ms != 0) != (h->heap_index != 0))
        return "a hold is neither a lease nor a session hold, or has no deadline";
    if (s != NULL && (session_find(t, s->id) != s || s->id != h->session_id))
        return "a hold refers to a session that does not exist";
    if (h->next != NULL && (hold_order(h, h->next) >= 0 || h->next->prev != h))
        return "the holds of a lock are out of order";
    const char *why = check_around(n, h);
    if (why != NULL || !y->thorough)
        return why == NULL && h->has_file ? file_check(t, h) : why;
    const struct hold *found = tokens_find(&t->tokens, h->token);
    if (found == NULL || found->token != h->token || found->node != n)
        return "a hold is not found by its token, or two locks share one";
    return file_check(t, h);
}

static const char *check_pairs(const struct path_node *n)
{
    for (const struct hold *a = n->holds; a != NULL; a = a->next) {
        struct claim ca = hold_claim(a);
        for (const struct hold *b = a->next; b != NULL; b = b->next) {
            struct claim cb = hold_claim(b);
            if (claims_conflict(&ca, &cb) && (ca.limit == 0 || cb.limit == 0))
                return "two holds of a lock conflict";
        }
    }
    return NULL;
}

/* Check that the number of holders exceeds no holder's semaphore limit. */
static const char *check_semaphores(const struct path_node *n)
{
    size_t n_semaphores = 0;
    for (const struct hold *h = n->holds; h != NULL; h = h->next)
        n_semaphores += hold_limit(h) != 0;
    for (const struct hold *h = n->holds; h != NULL; h = h->next) {
        if (hold_limit(h) == 0)
            continue;
        if (!h->exclusive || !hold_is_whole(h) || kind_is_posix((enum lock_kind)h->kind))
            return "a semaphore is not whole and exclusive";
        if (n_semaphores > hold_limit(h))
            return "a semaphore has more holders than its limit";
    }
    if (n->contention != NULL && n->contention->n_semaphores != n_semaphores)
        return "a lock's count of semaphores is wrong";
    return NULL;
}

static const char *check_queue(struct tally *y, const struct path_node *n, bool front)
{
    const struct link *l;
    uint64_t last = 0;
    TAILQ_FOREACH(l, front ? &n->contention->front : &n->contention->queue, entry)
    {
        const struct waiter *w = l->waiter;
        y->n_links++;
        if (l->node != n || front != ((w->flags & WAITER_F_FRONT) != 0))
            return "a waiter is in the wrong queue";
        if (w->queue_number <= last)
            return "a queue is out of order";
        last = w->queue_number;
        if (waiter_grantable(y->t, w))
            return "a waiter could be granted and was not";
    }
    return NULL;
}

static size_t list_size(const struct link_list *list)
{
    const struct link *l;
    size_t n = 0;
    TAILQ_FOREACH(l, list, entry)
    n++;
    return n;
}

static bool owner_has(const struct path_node *n, const struct hold *h)
{
    struct owner_cursor own = owner_holds(n, hold_owner(h));
    const struct hold *o;
    do
        o = owner_next(&own);
    while (o != NULL && o != h);
    return o != NULL;
}

static const char *check_contention(struct tally *y, const struct path_node *n)
{
    const struct contention *c = n->contention;
    size_t n_holds = 0, n_exclusive = 0, n_ranged = 0, n_leases = 0;
    for (const struct hold *h = n->holds; h != NULL; h = h->next) {
        n_holds++;
        n_exclusive += h->exclusive;
        n_ranged += !hold_is_whole(h);
        n_leases += h->ttl_ms != 0;
        if (y->thorough && !owner_has(n, h))
            return "a hold is not found by its owner";
    }
    if (n_holds != c->n_holds || n_exclusive != c->n_exclusive || n_ranged != c->n_ranged ||
        n_leases != c->n_leases)
        return "a lock's counts of holds are wrong";
    if (list_size(&c->front) + list_size(&c->queue) != c->n_links)
        return "a lock's count of waiters is wrong";
    size_t n_ranges = 0;
    const char *why = c->index == NULL ? NULL : ranges_check(c->index->ranges, &n_ranges);
    if (why != NULL || (c->index != NULL && n_ranges != n_holds))
        return why != NULL ? why : "a lock's index of ranges lacks a hold";
    if (c->dirty_start <= c->dirty_end)
        return "a lock was touched and not settled";
    if (c->delay_until_ns != 0) {
        y->n_delays++;
        if (c->delay_until_ns <= y->t->stamp_ns && !table_is_fair(y->t))
            return "an expired lock-delay was not removed";
    }
    if (c->n_holds < 2 && c->n_links == 0 && c->delay_until_ns == 0 && c->name == NULL)
        return "a lock is marked busy but is not";
    why = check_queue(y, n, true);
    return why != NULL ? why : check_queue(y, n, false);
}

static const char *check_lock(struct tally *y, const struct path_node *n)
{
    const char *why = NULL;
    if (n->holds == NULL && n->contention == NULL)
        return "an unused lock was not freed";
    if (n->contention == NULL && n->holds->next != NULL)
        return "a lock with several holds is not marked busy";
    for (const struct hold *h = n->holds; h != NULL && why == NULL; h = h->next)
        why = check_hold(y, n, h);
    if (why == NULL && y->thorough)
        why = check_pairs(n);
    if (why == NULL)
        why = check_semaphores(n);
    if (why == NULL && n->contention != NULL)
        why = check_contention(y, n);
    y->n_locks += n->holds != NULL || (n->contention != NULL && n->contention->n_links > 0);
    return why;
}

static const char *check_node(struct tally *y, const struct path_node *n);

static const char *check_entries(struct tally *y, const struct path_node *n)
{
    if (n == NULL)
        return NULL;
    const char *why = check_entries(y, n->child[0]);
    why = why != NULL ? why : check_node(y, n);
    return why != NULL ? why : check_entries(y, n->child[1]);
}

static const char *check_node(struct tally *y, const struct path_node *n)
{
    const char *why;
    if (n->touched)
        return "a node was touched and not settled";
    if (!n->is_directory)
        return check_lock(y, n);
    if (n->parent != NULL) {
        y->n_directories++;
        if (n->directory->implicit && lock_directory_is_empty(n))
            return "an implicit directory is empty";
        const struct path_node *lock = directory_lock(n);
        if (lock != NULL && memcmp(lock->name, n->name, n->name_size) != 0)
            return "a directory's own lock has a different name";
    }
    if (n->parent != NULL && directory_find(y->t, n->directory->id) != n)
        return "a directory is not found by its id";
    if (n->directory->abandoned && !n->directory->implicit)
        return "an abandoned directory is explicit";
    if (n->directory->id >= y->t->next_directory_id &&
        (n->directory->id & LOCK_LEASE_DIRECTORY) == 0)
        return "a directory's id was never issued";
    why = entry_tree_check(n);
    return why != NULL ? why : check_entries(y, n->entries);
}

static const char *check_session(const struct session *s)
{
    size_t n_holds = 0, n_waiters = 0;
    uint64_t reserved = 0;
    for (const struct hold *h = s->holds; h != NULL; h = hold_extra(h)->session_next) {
        const struct hold *next = hold_extra(h)->session_next;
        n_holds++;
        if (hold_session(h) != s || (next != NULL && hold_order(h, next) >= 0))
            return "a session's holds are out of order";
        if (s->lapsed && hold_is_awaited(h)) /* A waiter would have ended the session. */
            return "a waiter is blocked by a hold of a lapsed session";
    }
    const struct waiter *w;
    TAILQ_FOREACH(w, &s->waiters, session_entry)
    {
        n_waiters++;
        reserved += waiter_need(w);
        if (w->session != s || waiter_find(s, w->seq) != w)
            return "a waiter is missing from its session's index";
    }
    if (n_holds != s->n_holds || n_waiters != s->n_waiters || reserved != s->n_reserved)
        return "a session's counts are wrong";
    if (s->lapsed ? s->heap_index != 0 || n_holds == 0 || n_waiters > 0 : s->heap_index == 0)
        return "a session is neither alive nor lapsed";
    for (uint32_t i = 0; i < s->n_kept; i++) {
        const struct kept *k = &s->kept[s->kept_begin + i];
        if (k->seq <= (i == 0 ? s->ack_seq : k[-1].seq))
            return "a session's results are out of order";
        if (k->code == LOCK_QUEUED && waiter_find(s, k->seq) == NULL)
            return "a queued result has no waiter";
    }
    return NULL;
}

static const char *check_waiters(struct tally *y)
{
    const struct lock_table *t = y->t;
    uint64_t n = 0, links = 0, last = 0, reserved = 0;
    const struct waiter *w;
    TAILQ_FOREACH(w, &t->waiters, all_entry)
    {
        n++;
        links += w->n_paths;
        reserved += waiter_need(w);
        if (w->queue_number <= last || w->queue_number >= t->next_queue_number)
            return "the queue numbers are out of order";
        last = w->queue_number;
        if ((w->deadline_ns != LOCK_DEADLINE_NEVER) != (w->heap_index != 0))
            return "a waiter's timeout is not in the heap";
        if (session_find(t, w->session->id) != w->session || w->session->lapsed)
            return "a waiter's session is not alive";
        if (!waiter_patience_valid(w))
            return "a waiter yields without a blocker, or its patience is out of range";
        if (!limit_valid(w->limit, w->exclusive ? LOCK_EXCLUSIVE : LOCK_SHARED, w->kind, w->start,
                         w->end) ||
            (w->limit != 0 && w->convert_token != 0))
            return "a waiter requests an invalid semaphore slot";
    }
    if (n != t->n_waiters || links != y->n_links || reserved != t->n_reserved)
        return "the counts of waiters are wrong";
    return NULL;
}

static const char *check_agents(const struct tally *y)
{
    const struct lock_table *t = y->t;
    size_t n_holds = 0, n_waiters = 0;
    struct agent *a;
    RB_FOREACH(a, agent_tree, (struct agent_tree *)(uintptr_t)&t->agents)
    {
        if (a->n_holds + a->n_waiters == 0)
            return "an agent neither holds nor waits";
        n_holds += a->n_holds;
        n_waiters += a->n_waiters;
    }
    const struct waiter *w;
    TAILQ_FOREACH(w, &t->waiters, all_entry)
    n_waiters -= w->agent != NULL;
    if (n_waiters != 0 || n_holds != y->n_agent_holds)
        return "an agent's count of holds or waiters is wrong in deadlock detection";
    return NULL;
}

static const char *check(const struct lock_table *t, bool thorough)
{
    struct tally y = {.t = t, .thorough = thorough};
    uint64_t n_sessions = 0, n_lapsed = 0;
    const char *why = check_node(&y, t->root);
    if (why == NULL)
        why = check_node(&y, t->removed);
    if (why == NULL)
        why = aliases_check(t);
    struct session *s;
    RB_FOREACH(s, session_tree, (struct session_tree *)(uintptr_t)&t->sessions)
    {
        n_sessions++;
        n_lapsed += s->lapsed;
        if (why == NULL)
            why = check_session(s);
    }
    if (why == NULL)
        why = check_waiters(&y);
    if (why == NULL)
        why = check_agents(&y);
    if (why == NULL)
        why = small_files_check(t);
    if (why == NULL)
        why = covered_check(t);
    if (why == NULL)
        why = heap_check(t);
    if (why == NULL && thorough)
        why = accounts_check(t);
    if (why != NULL)
        return why;
    if (y.n_locks != t->n_locks || y.n_holds != t->n_holds || y.n_delays != t->n_delays ||
        y.n_directories != t->n_directories || n_sessions != t->n_sessions ||
        n_lapsed != t->n_lapsed || t->tokens.n != t->n_holds)
        return "the totals are wrong";
    /* From LOCK_LEVEL_FAIRNESS on, a log entry may leave expired deadlines for later entries.
     * Snapshots do not record whether it did, so this check applies only to older levels. */
    if (!table_is_fair(t) && lock_next_deadline_ns(t) <= t->stamp_ns)
        return "an expired deadline was not processed";
    if (thorough && !t->mute && digest_sum(t) != t->digest)
        return "the digest does not match the state";
    return NULL;
}

const char *lock_check(const struct lock_table *t)
{
    return check(t, /* thorough= */ true);
}

const char *check_imported(const struct lock_table *t)
{
    return check(t, /* thorough= */ false);
}
