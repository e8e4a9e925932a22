/* ACQUIRE with LOCK_F_ANY: one lock, or `count` locks, out of a pool.
 *
 * A request with a count gets all its locks in one step, as a lease set, so it holds none while it
 * waits.  Its place in every queue keeps later requests off the locks that are already free.
 *
 * Without a count, an owner gets at most one lock.  If it already holds one, the request is for
 * that lock.  Otherwise the locks are tried in order, and then a single waiter queues on all of
 * them. The waiter repeats the check for an existing hold when its turn comes, because a retry of
 * the same request may have been granted in the meantime.  That check covers only the waiter's own
 * locks, so while an owner waits in the pool, its other requests are limited to those locks. */
#include "raftstore/lock/layer_command.h"

static bool pool_valid(const struct lock_table *t, const struct lock_command *c)
{
    if (old_rejects_pools(t) || c->n_paths < 1 || c->n_paths > LOCK_POOL_MAX ||
        !owner_valid(c->owner) || c->kind != LOCK_KIND_API || c->agent != 0 || c->parent_id != 0 ||
        c->start != 0 || c->end != LOCK_RANGE_END || (c->flags & LOCK_F_LEAVE) != 0 ||
        !pool_count_valid(t, c->count, c->n_paths))
        return false;
    for (unsigned i = 0; i < c->n_paths; i++) {
        if (!path_valid(t, c->paths[i]) || ((const char *)c->paths[i].data)[0] == '/' ||
            (c->limit != 0 && lock_name_is_tree(c->paths[i])))
            return false;
    }
    return true;
}

static struct path_node *lock_at(const struct op *o, unsigned i)
{
    return node_lock(node_find(o->t, o->c->paths[i]));
}

/* Run a plain ACQUIRE for one lock of the pool. */
static enum lock_code acquire_one(const struct op *o, unsigned i, uint64_t wait_ms)
{
    struct lock_command one = *o->c;
    struct op single = {o->t, &one, o->s, o->r, &one};
    one.flags &= ~LOCK_F_ANY;
    one.paths[0] = o->c->paths[i];
    one.n_paths = 1;
    one.wait_ms = wait_ms;
    *o->r = (struct lock_result){.stamp_ns = o->t->stamp_ns, .path_index = i};
    return op_acquire(&single);
}

/* Add a path to `busy` unless it overlaps one that is already there. One waiter cannot queue twice
 * on a lock, or on both a tree lock and a lock in that tree. */
static void add_if_independent(struct lock_command *busy, struct bytes path)
{
    for (unsigned i = 0; i < busy->n_paths; i++) {
        if (path_excludes(busy->paths[i], path) || path_excludes(path, busy->paths[i]))
            return;
    }
    busy->paths[busy->n_paths++] = path;
}

/* Return a bit mask of the command's paths that may be granted. If the owner already waits for some
 * of them, only those qualify; otherwise all do. */
static uint64_t eligible_paths(const struct op *o)
{
    static_assert(LOCK_POOL_MAX <= 64, "each path has a bit");
    uint64_t awaited = 0;
    for (unsigned i = 0; i < o->c->n_paths; i++) {
        const struct path_node *lock = lock_at(o, i);
        if (lock != NULL && owner_waits(lock, o->c->owner))
            awaited |= UINT64_C(1) << i;
    }
    return awaited != 0 ? awaited : UINT64_MAX;
}

bool pool_may_skip(const struct lock_table *t, enum lock_code code)
{
    return !old_pool_never_skips(t) && (code == LOCK_IS_DIR || code == LOCK_NOT_DIR);
}

enum lock_code pool_acquire_without(const struct op *o, unsigned skipped)
{
    struct lock_command rest = *o->c;
    uint64_t *tokens = o->t->set_tokens;
    size_t n_after = --rest.n_paths - skipped;
    memmove(&rest.paths[skipped], &rest.paths[skipped + 1], n_after * sizeof rest.paths[0]);
    o->r->path_index = 0;
    enum lock_code code = op_acquire(&(struct op){o->t, &rest, o->s, o->r, &rest});
    if (code == LOCK_OK) {
        memmove(&tokens[skipped + 1], &tokens[skipped], n_after * sizeof tokens[0]);
        tokens[skipped] = 0;
        o->r->n_tokens++;
    } else if (o->r->path_index >= skipped) {
        o->r->path_index++;
    }
    return code;
}

/* Try to acquire each of the command's paths in order, until one is granted.  Paths that cannot be
 * locks, such as directories, fail the request only if all paths are like that.
 *
 * @busy: receives the paths that are worth waiting for.
 * Return: LOCK_OK if one was granted, LOCK_CONFLICT if any is held or awaited, LOCK_DELAYED if all
 * are in a lock-delay, or the error that failed the request. */
static enum lock_code try_each(const struct op *o, struct lock_command *busy)
{
    enum lock_code best = LOCK_OK;
    unsigned best_index = 0;
    uint64_t eligible = eligible_paths(o);
    busy->n_paths = 0;
    for (unsigned i = 0; i < o->c->n_paths; i++) {
        if ((eligible >> i & 1) == 0)
            continue;
        enum lock_code code = acquire_one(o, i, 0);
        bool is_busy = code == LOCK_CONFLICT || code == LOCK_DELAYED;
        if (!is_busy && !pool_may_skip(o->t, code)) {
            busy->n_paths = 0;
            return code;
        }
        if (busy->n_paths == 0 || code == LOCK_CONFLICT) {
            best = code;
            best_index = i;
        }
        if (is_busy)
            add_if_independent(busy, o->c->paths[i]);
    }
    *o->r = (struct lock_result){.stamp_ns = o->t->stamp_ns, .path_index = best_index};
    return best;
}

enum lock_code op_acquire_any(struct op *o)
{
    struct path_node *locks[LOCK_POOL_MAX];
    const struct lock_command *c = o->c;
    if (!pool_valid(o->t, c))
        return LOCK_INVALID;
    if (c->count != 0)
        return op_acquire(o);
    for (unsigned i = 0; i < c->n_paths; i++)
        locks[i] = lock_at(o, i);
    unsigned owned = pool_find_owned(locks, c->n_paths, c->owner);
    if (owned < c->n_paths)
        return acquire_one(o, owned, c->wait_ms);
    struct lock_command busy = *c;
    enum lock_code code;
    uint64_t n_sessions;
    do { /* An attempt may end an expired session and so free a lock that was tried before. */
        n_sessions = o->t->n_sessions;
        code = try_each(o, &busy);
    } while (busy.n_paths > 0 && o->t->n_sessions != n_sessions);
    if (busy.n_paths > 0 && c->wait_ms != 0)
        return acquire_enqueue(&(struct op){o->t, &busy, o->s, o->r, &busy}, WAITER_F_ANY);
    if (code == LOCK_CONFLICT)
        pool_show_conflict(o);
    return code;
}

/* Return true if conflict `a` is a better retry hint than `b`: its holder expires sooner or, if
 * neither expiry is known, only `a` names a holder. */
static bool ends_sooner(const struct lock_result *a, const struct lock_result *b)
{
    if (a->holder_deadline_ns == 0)
        return b->holder.size == 0 && a->holder.size > 0;
    return b->holder_deadline_ns == 0 || a->holder_deadline_ns < b->holder_deadline_ns;
}

void pool_show_conflict(struct op *o)
{
    const struct lock_result empty = *o->r;
    for (unsigned i = 0; i < o->c->n_paths; i++) {
        struct lock_result shown = empty;
        shown.path_index = i;
        conflict_show_path(&(struct op){.t = o->t, .c = o->c, .r = &shown}, o->c->paths[i]);
        if (ends_sooner(&shown, o->r))
            *o->r = shown;
    }
}

bool pool_find_grant(const struct op *o, uint64_t token, uint32_t *ret_index)
{
    const struct hold *h = tokens_find(&o->t->tokens, token);
    for (unsigned i = 0; h != NULL && i < o->c->n_paths; i++) {
        if (lock_at(o, i) == h->node) {
            *ret_index = i;
            return true;
        }
    }
    return false;
}
