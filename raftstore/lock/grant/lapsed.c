/* From LOCK_LEVEL_LIVENESS on, the holds of a lapsed session look released.
 *
 * The holds stay in the table, so that the session can resume.  A ghost is a node that exists only
 * for them: a lock without a file, or an implicit directory that contains only ghosts.  Views skip
 * the holds and the ghosts.  A command that would meet either ends their sessions first, and so has
 * the same result as after a release.
 *
 * A query by token, session or owner still finds a lapsed hold, so that its client does not
 * forget a hold that can return.  Other subscribers receive `ended` at the deadline, and
 * `granted` with the same token on a resume.  The session's own subscriber receives only
 * `ended`, when the session ends.  Lapsed holds and ghosts count toward the quotas.  A session
 * does not stay lapsed with a hold inside an ended lock directory, because that release removes
 * files.
 *
 * A session whose names are never used again would stay forever, so the leader closes it once it is
 * stale (replica/replica_lapsed.c).  No result depends on that rule, so a version can change it. */
#include "raftstore/lock/lapsed.h"

#include "raftstore/lock/layer_grant.h"

/* A lapsed session is stale after this time, or sooner if it takes up a scarce quota. */
#define STALE_MS UINT64_C(86400000)
/* A mount resumes its session after a partition, so that session is never stale before this time. */
#define STALE_MOUNT_MS_MIN UINT64_C(60000)
/* Sessions and holds that one search visits.  It also bounds the holds that the closes release. */
#define SEARCH_STEPS_MAX 16384u

static const struct claim any_hold = {.end = LOCK_RANGE_END, .exclusive = true};

static void report_holds(struct lock_table *t,
                         const struct session *s,
                         enum lock_effect_type type,
                         enum lock_code code)
{
    for (const struct hold *h = s->holds; h != NULL; h = hold_extra(h)->session_next) {
        struct lock_effect *e = effect_hold(t, type, h);
        e->code = code;
        e->audience = LOCK_FOR_OTHERS;
        if (h->next == NULL || h->next->token != h->token)
            record_hold(t, h, type == LOCK_EFFECT_ENDED ? LOCK_ENDING_EXPIRED : LOCK_ENDING_NONE);
        for (const struct path_node *n = h->node; n->is_ghost && n->name_size > 0; n = n->parent)
            directory_changed(t, n->parent);
    }
}

/* Does the lock keep the directory of an ended mkdir lease from being removed? */
static bool keeps_abandoned_directory(const struct lock_table *t, const struct path_node *lock)
{
    struct small_file *f = node_linked_file(t, lock);
    struct file_name *name = f != NULL ? RB_MIN(file_name_tree, &f->names) : NULL;
    while (name != NULL && !name->node->parent->directory->abandoned)
        name = RB_NEXT(file_name_tree, &f->names, name);
    return name != NULL || lock->parent->directory->abandoned;
}

void lapsed_hide(struct lock_table *t, struct session *s)
{
    if (old_shows_lapsed_holds(t))
        return;
    report_holds(t, s, LOCK_EFFECT_ENDED, LOCK_SESSION_ENDED);
    const struct hold *h = s->holds;
    while (h != NULL && !keeps_abandoned_directory(t, h->node)) {
        progress_step(t->progress);
        h = hold_extra(h)->session_next;
    }
    if (h != NULL)
        session_end(t, s); /* The release removes files, which a resume could not restore. */
}

void lapsed_reveal(struct lock_table *t, const struct session *s)
{
    if (!old_shows_lapsed_holds(t))
        report_holds(t, s, LOCK_EFFECT_GRANTED, LOCK_OK);
}

/* End the lapsed sessions that hold the entry, its file under any name, or a tree lock above. */
static bool evict_entry(struct lock_table *t, struct path_node *n)
{
    struct path_node *lock = node_lock(n);
    struct around x = n->is_directory ? (struct around){.above = n} : node_around(n);
    bool any = lock != NULL && evict_lapsed(t, lock, &any_hold);
    return around_evict(t, &x, &any_hold) || any;
}

/* Return the node at a path or, if there is none, the deepest node on the way to it. */
static struct path_node *
find_nearest(const struct lock_table *t, struct bytes path, bool *ret_found)
{
    struct path_node *n = t->root;
    struct bytes name;
    *ret_found = false;
    while (path_next(&path, &name)) {
        struct path_node *entry = n->is_directory ? entry_tree_find(n, name) : NULL;
        if (entry == NULL)
            return n;
        n = entry;
    }
    *ret_found = true;
    return n;
}

/* acquire() itself ends the sessions whose holds conflict with the request. */
static bool evict_for_acquire(struct lock_table *t, const struct lock_command *c, unsigned i)
{
    bool found;
    struct path_node *n = find_nearest(t, c->paths[i], &found);
    if (!found)
        return !n->is_directory && n->is_ghost && evict_lapsed(t, n, &any_hold);
    if (n->is_directory) {
        struct path_node *lock = directory_lock(n);
        return (n->is_ghost && evict_below(t, n)) ||
               (lock != NULL && lock->is_ghost && evict_lapsed(t, lock, &any_hold));
    }
    /* A request without ids stays at its name, and all names of a file must share one lock. */
    struct path_node *home = node_home(t, n);
    return home != n && home->is_lapsed && !kind_makes(c->kind) && evict_lapsed(t, home, &any_hold);
}

/* Does the command fail if its path `i` exists? */
static bool needs_free_name(const struct lock_command *c, unsigned i)
{
    if (i == 1)
        return c->op == LOCK_OP_LINK || (c->flags & LOCK_F_REPLACE) == 0;
    return c->op == LOCK_OP_MKDIR || (c->op == LOCK_OP_WRITE && (c->flags & LOCK_F_CREATE) != 0);
}

static bool evict_for_change(struct lock_table *t, const struct lock_command *c, unsigned i)
{
    bool found;
    if (i >= c->n_paths || !lock_path_valid(c->paths[i]))
        return false;
    struct path_node *n = find_nearest(t, c->paths[i], &found);
    if (!found && (n->is_directory || !n->is_ghost))
        return around_evict(t, &(struct around){.above = n->is_directory ? n : n->parent},
                            &any_hold);
    if (needs_free_name(c, i) && (n->is_directory ? !n->is_ghost : node_name_of_file(n) != NULL))
        return false;
    if (n->is_directory && (n->is_ghost || c->op == LOCK_OP_RMDIR || i == 1))
        return directory_count_visible(n) == 0 && (evict_below(t, n) || evict_entry(t, n));
    return (n->is_directory && c->op == LOCK_OP_RENAME && evict_below(t, n)) || evict_entry(t, n);
}

/* A token selects a hold or a file, which need not be at the command's path. */
static bool evict_for_token(struct lock_table *t, const struct lock_command *c)
{
    const struct hold *h = c->token != 0 ? tokens_find(&t->tokens, c->token) : NULL;
    if (h != NULL)
        return evict_entry(t, h->node);
    struct small_file *f = small_file_find(t, c->token);
    return f != NULL && evict_entry(t, RB_MIN(file_name_tree, &f->names)->node);
}

/* End the lapsed sessions that hold the lock at path `i`, if the command's owner is among them. */
static bool evict_own(struct lock_table *t, const struct lock_command *c, unsigned i)
{
    struct path_node *lock = node_lock(node_find(t, c->paths[i]));
    return node_lapsed_hold(lock, c->owner) != NULL && evict_lapsed(t, lock, &any_hold);
}

/* A hold that another client has tried to release or break must not return. */
static bool evict_named_hold(struct lock_table *t, const struct lock_command *c)
{
    if (c->token != 0) {
        const struct hold *h = tokens_find(&t->tokens, c->token);
        if (h == NULL || !hold_is_lapsed(h) ||
            ((c->flags & LOCK_F_ANYWHERE) == 0 && !node_has_path(h->node, c->paths[0])))
            return false;
        session_end(t, hold_session(h));
        return true;
    }
    return evict_own(t, c, 0);
}

/* A command that needs its directory to exist must not find a ghost there. */
static bool evict_parents(struct lock_table *t, const struct lock_command *c)
{
    if (t->n_ghost_directories == 0 || command_is_one_of_pool(c) ||
        ((c->flags & LOCK_F_PARENTS) != 0 && c->parent_id == 0))
        return false;
    for (unsigned i = 0; i < c->n_paths && i < LOCK_POOL_MAX; i++) {
        bool found = false;
        const struct path_node *n = path_valid(t, c->paths[i]) && removed_path_id(c->paths[i]) == 0
                                        ? find_nearest(t, c->paths[i], &found)
                                        : NULL;
        n = n != NULL && found ? n->parent : n;
        if (n != NULL && n->is_directory && n->is_ghost && evict_below(t, n))
            return true;
    }
    return false;
}

static bool evict_some(struct lock_table *t, const struct lock_command *c)
{
    bool any = false;
    if (evict_parents(t, c))
        return true;
    switch (c->op) {
    case LOCK_OP_ACQUIRE:
        /* A pool prefers a lock that its owner holds, and then runs an ACQUIRE for each path. */
        for (unsigned i = 0; i < c->n_paths && i < LOCK_POOL_MAX; i++)
            any |= removed_path_id(c->paths[i]) == 0 &&
                   (command_is_one_of_pool(c) ? evict_own(t, c, i) : evict_for_acquire(t, c, i));
        return any;
    case LOCK_OP_RENEW:
    case LOCK_OP_RELEASE:
    case LOCK_OP_CONVERT:
    case LOCK_OP_NOTE:
    case LOCK_OP_BREAK:
        return evict_named_hold(t, c);
    case LOCK_OP_MKDIR:
    case LOCK_OP_RMDIR:
    case LOCK_OP_SETATTR:
        return evict_for_change(t, c, 0);
    case LOCK_OP_WRITE:
    case LOCK_OP_REMOVE:
        return evict_for_change(t, c, 0) || evict_for_token(t, c);
    case LOCK_OP_LINK:
    case LOCK_OP_RENAME:
        return evict_for_change(t, c, 0) || evict_for_change(t, c, 1) || evict_for_token(t, c);
    default:
        return false;
    }
}

bool lapsed_evict(struct lock_table *t, const struct lock_command *c)
{
    bool any = false;
    while (!old_shows_lapsed_holds(t) && t->n_lapsed > 0 && c->n_paths > 0 && evict_some(t, c)) {
        settle(t);
        any = true;
    }
    return any;
}

/* ---- Stale sessions ---- */

/* One user can fill half of a total, which must not cost other users their lapsed sessions. */
static bool table_is_crowded(const struct lock_table *t)
{
    return t->n_holds + t->n_reserved >= quota_total(t, LOCK_RESOURCE_HOLDS) / 4 * 3 ||
           t->n_directories >= quota_total(t, LOCK_RESOURCE_DIRECTORIES) / 4 * 3 ||
           t->n_sessions >= quota_total(t, LOCK_RESOURCE_SESSIONS) / 4 * 3;
}

static bool account_is_crowded(const struct lock_table *t, const struct account *a)
{
    return a != NULL && (a->used[LOCK_RESOURCE_HOLDS] * 2 >= t->limits.holds_max ||
                         a->used[LOCK_RESOURCE_DIRECTORIES] * 2 >= t->limits.directories_max);
}

static bool session_is_stale(const struct lock_table *t, const struct session *s, uint64_t now_ns)
{
    /* Only `holdfast run` charges a session with holds to a user, and it never uses them again. */
    bool is_job = s->account != NULL && s->holds != NULL && s->holds->account == s->account;
    if (now_ns >= time_after_ms(s->deadline_ns, STALE_MS))
        return true;
    if (!is_job && now_ns < time_after_ms(s->deadline_ns, STALE_MOUNT_MS_MIN))
        return false;
    const struct hold *h = s->holds;
    while (h != NULL && !account_is_crowded(t, h->account))
        h = hold_extra(h)->session_next;
    return h != NULL || table_is_crowded(t);
}

unsigned lock_stale_sessions(const struct lock_table *t,
                             uint64_t now_ns,
                             struct lock_lapsed_cursor *cursor,
                             uint64_t *ret_ids,
                             unsigned n_max)
{
    /* At older feature levels, the holds are listed, so an operator can break them. */
    if (old_shows_lapsed_holds(t))
        return 0;
    struct session key = {.deadline_ns = cursor->deadline_ns, .id = cursor->session_id};
    struct session *s = RB_NFIND(lapsed_tree, (struct lapsed_tree *)(uintptr_t)&t->lapsed, &key);
    unsigned n = 0;
    for (size_t n_steps = 0; s != NULL && n < n_max && n_steps < SEARCH_STEPS_MAX;) {
        if (session_is_stale(t, s, now_ns))
            ret_ids[n++] = s->id;
        n_steps += 1 + s->n_holds;
        s = RB_NEXT(lapsed_tree, &t->lapsed, s);
    }
    *cursor = (struct lock_lapsed_cursor){0};
    if (s != NULL)
        *cursor = (struct lock_lapsed_cursor){s->deadline_ns, s->id};
    return n;
}
