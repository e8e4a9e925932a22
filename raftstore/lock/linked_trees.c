/* Lock conflicts across hard links.
 *
 * A file with several names has one lock, stored at one of them, but a tree lock above any of the
 * names covers it.  The per-directory counters of tree_lock.c see only the name that stores the
 * lock; this file checks the other names.
 *
 * Several names can have holds and waiters of their own while they are linked leases, or if they
 * were locked at an older feature level.  A request is therefore also checked against the holds at
 * every other name. */
#include "raftstore/lock/identity.h"
#include "raftstore/lock/tree_lock.h"

static const struct lock_table *around_table(const struct around *x)
{
    return node_table(x->below != NULL ? x->below : x->linked);
}

static bool has_name_below(struct small_file *f, const struct path_node *directory)
{
    struct file_name *name;
    RB_FOREACH(name, file_name_tree, &f->names)
    {
        for (const struct path_node *d = name->node->parent; d != NULL; d = d->parent) {
            if (d == directory)
                return true;
        }
    }
    return false;
}

static bool is_held_against(struct small_file *f, const struct claim *c)
{
    struct file_name *name;
    RB_FOREACH(name, file_name_tree, &f->names)
    {
        const struct contention *contention = name->node->contention;
        if ((c->exclusive ? contention->n_holds : contention->n_exclusive) > 0)
            return true;
    }
    return false;
}

bool linked_holds_conflict(const struct around *x, const struct claim *c)
{
    const struct lock_table *t = around_table(x);
    struct small_file *f = node_linked_file(t, x->linked);
    struct file_name *name;
    if (f != NULL) {
        RB_FOREACH(name, file_name_tree, &f->names)
        {
            const struct path_node *n = name->node;
            bool counts = n != x->linked && !(x->skips_leases && node_is_created_lease(n));
            if ((counts && node_holds_conflict(n, c)) ||
                around_holds_conflict(&(struct around){.above = n->parent}, c))
                return true;
        }
    }
    if (x->below == NULL || !table_has_identity(t))
        return false;
    LIST_FOREACH(f, &t->linked, linked_entry)
    {
        if (is_held_against(f, c) && has_name_below(f, x->below))
            return true;
    }
    return false;
}

static bool holds_link_below(const struct lock_table *t,
                             const struct session *s,
                             const struct path_node *directory)
{
    for (const struct hold *h = s->holds; h != NULL; h = hold_extra(h)->session_next) {
        struct small_file *f = node_linked_file(t, h->node);
        if (f != NULL && has_name_below(f, directory))
            return true;
    }
    return false;
}

bool linked_evict(struct lock_table *t, const struct around *x, const struct claim *c)
{
    struct small_file *f = node_linked_file(t, x->linked);
    struct file_name *name;
    bool any = false;
    if (f != NULL) {
        RB_FOREACH(name, file_name_tree, &f->names)
        {
            any |= evict_lapsed(t, name->node, c);
            any |= around_evict(t, &(struct around){.above = name->node->parent}, c);
        }
    }
    if (x->below == NULL || LIST_EMPTY(&t->linked))
        return any;
    /* Iterate over the sessions instead of the hard-linked files (t->linked). The order of those
     * files differs between replicas, so it must not determine which session ends first. */
    struct session *s, *next;
    RB_FOREACH_SAFE(s, lapsed_tree, &t->lapsed, next)
    {
        if (holds_link_below(t, s, x->below)) {
            session_end(t, s);
            any = true;
        }
    }
    return any;
}

static void recheck_names(struct lock_table *t, struct small_file *f)
{
    struct file_name *name;
    RB_FOREACH(name, file_name_tree, &f->names)
    {
        tree_lock_recheck_above(t, name->node->parent);
        if (name->node->contention->n_links > 0)
            tree_lock_recheck_at(t, name->node);
    }
}

void linked_recheck(struct lock_table *t, const struct path_node *lock)
{
    struct small_file *f = node_linked_file(t, lock);
    if (f != NULL)
        recheck_names(t, f);
    if (!table_has_identity(t) || !node_is_tree_lock(lock))
        return;
    LIST_FOREACH(f, &t->linked, linked_entry)
    {
        if (has_name_below(f, lock->parent))
            recheck_names(t, f);
    }
}

static bool is_awaited_elsewhere(struct small_file *f, const struct path_node *lock)
{
    struct file_name *name;
    RB_FOREACH(name, file_name_tree, &f->names)
    {
        if (name->node != lock && name->node->contention->n_links > 0)
            return true;
    }
    return false;
}

bool linked_may_await(const struct lock_table *t, const struct hold *h)
{
    struct small_file *f = node_linked_file(t, h->node);
    if (f != NULL)
        return t->n_tree_locks > 0 || is_awaited_elsewhere(f, h->node);
    if (!table_has_identity(t) || !node_is_tree_lock(h->node))
        return false;
    LIST_FOREACH(f, &t->linked, linked_entry)
    {
        if (has_name_below(f, h->node->parent))
            return true;
    }
    return false;
}
