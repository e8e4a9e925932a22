/* Lock conflicts across hard links.
 *
 * A file with several names has one lock, stored at one of them, but a tree lock above any of the
 * names covers it.  The per-directory counters of tree_lock.c see only the name that stores the
 * lock; this file checks the other names, which it finds by their marks (marks.h).
 *
 * Several names can have holds and waiters of their own while they are linked leases, or if they
 * were locked at an older feature level.  A request is therefore also checked against the holds at
 * every other name. */
#include "raftstore/lock/layer_conflict.h"

#include <assert.h>

static const struct lock_table *around_table(const struct around *x)
{
    return node_table(x->below != NULL ? x->below : x->linked);
}

struct linked_conflict {
    struct claim claim;
    struct hold *found;
};

static bool find_hold_on_file(void *arg, const struct path_node *lock)
{
    struct linked_conflict *s = arg;
    struct file_name *name;
    RB_FOREACH(name, file_name_tree, &node_name_of_file(lock)->file->names) {
        s->found = node_first_conflict(name->node, &s->claim);
        if (s->found != NULL)
            break;
    }
    assert(s->found != NULL); /* The lock's marks promise a conflict. */
    return false;
}

struct hold *linked_first_conflict(const struct around *x, const struct claim *c)
{
    if (x->below == NULL && x->linked == NULL)
        return NULL;
    const struct lock_table *t = around_table(x);
    struct small_file *f = node_linked_file(t, x->linked);
    struct file_name *name;
    if (f != NULL) {
        RB_FOREACH(name, file_name_tree, &f->names) {
            const struct path_node *n = name->node;
            bool counts = n != x->linked && !(x->skips_leases && node_is_created_lease(n));
            struct hold *h = counts ? node_first_conflict(n, c) : NULL;
            if (h == NULL)
                h = around_first_conflict(&(struct around){.above = n->parent}, c);
            if (h != NULL)
                return h;
        }
    }
    /* The claim has no owner, because a tree lock is also blocked by its owner's holds. */
    struct linked_conflict s = {.claim = {.end = LOCK_RANGE_END, .exclusive = c->exclusive}};
    if (x->below != NULL && !old_links_lock_separately(t))
        (void)marks_visit(x->below, MARK_ON_LINK(mark_blocking(c)), find_hold_on_file, &s);
    return s.found;
}

/* Is `lock` a tree lock above any name of the file?  False if `f` is NULL. */
static bool covers_file(const struct path_node *lock, struct small_file *f)
{
    struct file_name *name = f != NULL ? RB_MIN(file_name_tree, &f->names) : NULL;
    while (name != NULL && !tree_lock_overlaps(lock, name->node))
        name = RB_NEXT(file_name_tree, &f->names, name);
    return name != NULL;
}

bool linked_hold_blocks(const struct lock_table *t,
                        const struct hold *h,
                        const struct path_node *lock,
                        const struct claim *c)
{
    struct small_file *held_file = node_linked_file(t, h->node), *file = node_linked_file(t, lock);
    struct claim held = hold_claim(h);
    if (file != NULL && file == held_file)
        return claims_conflict(&held, c);
    return (held.exclusive || c->exclusive) &&
           (covers_file(lock, held_file) || covers_file(h->node, file));
}

struct name_search {
    uint64_t number;
    bool (*visit)(void *arg, const struct path_node *lock);
    void *arg;
};

static bool visit_names_once(void *arg, const struct path_node *lock)
{
    const struct name_search *s = arg;
    struct small_file *f = node_name_of_file(lock)->file;
    struct file_name *name;
    if (f->link_search == s->number)
        return true;
    f->link_search = s->number;
    RB_FOREACH(name, file_name_tree, &f->names) {
        if (!s->visit(s->arg, name->node))
            return false;
    }
    return true;
}

void linked_visit_below(struct lock_table *t,
                        const struct path_node *directory,
                        unsigned mark,
                        bool (*visit)(void *arg, const struct path_node *lock),
                        void *arg)
{
    struct name_search s = {++t->link_search, visit, arg};
    if (!old_links_lock_separately(t))
        (void)marks_visit(directory, MARK_ON_LINK(mark), visit_names_once, &s);
}

static bool recheck_name(void *arg, const struct path_node *lock)
{
    struct lock_table *t = arg;
    tree_lock_recheck_above(t, lock->parent);
    if (lock->contention->n_links > 0)
        tree_lock_recheck_at(t, node_name_of_file(lock)->node);
    return true;
}

void linked_recheck(struct lock_table *t, const struct path_node *lock)
{
    if (node_linked_file(t, lock) != NULL)
        (void)visit_names_once(&(struct name_search){++t->link_search, recheck_name, t}, lock);
    if (node_is_tree_lock(lock))
        linked_visit_below(t, lock->parent, MARK_AWAITED, recheck_name, t);
}

static bool is_awaited_elsewhere(struct small_file *f, const struct path_node *lock)
{
    struct file_name *name;
    RB_FOREACH(name, file_name_tree, &f->names) {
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
    return !old_links_lock_separately(t) && node_is_tree_lock(h->node) &&
           marks_below(h->node->parent, MARK_LINKED);
}
