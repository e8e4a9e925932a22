/* End the expired sessions that block a request through a tree lock or a hard link. */
#include "raftstore/lock/layer_grant.h"

#include <stdlib.h>

/* The expired sessions that hold a set of locks.  A session can be listed more than once. */
struct lapsed_holders {
    struct session **list;
    size_t n, alloc;
};

/* Add the expired sessions that hold `lock` to the lapsed_holders at `arg`.  Return: true. */
static bool lapsed_holders_add(void *arg, const struct path_node *lock)
{
    struct lapsed_holders *holders = arg;
    for (const struct hold *h = lock->holds; h != NULL; h = h->next) {
        if (!hold_is_lapsed(h))
            continue;
        ARRAY_RESERVE(holders->list, holders->n, holders->alloc);
        holders->list[holders->n++] = hold_session(h);
    }
    return true;
}

static int expiry_order(const void *left, const void *right)
{
    const struct session *a = *(struct session *const *)left, *b = *(struct session *const *)right;
    if (a->deadline_ns != b->deadline_ns)
        return a->deadline_ns < b->deadline_ns ? -1 : 1;
    return (a->id > b->id) - (a->id < b->id);
}

/* End the sessions in the order of their expiry, and free the list.  Return: true if any ended. */
static bool lapsed_holders_end(struct lock_table *t, struct lapsed_holders *holders)
{
    if (holders->n == 0)
        return false;
    qsort(holders->list, holders->n, sizeof *holders->list, expiry_order);
    for (size_t i = 0; i < holders->n; i++) {
        if (i + 1 == holders->n || holders->list[i] != holders->list[i + 1])
            session_end(t, holders->list[i]);
    }
    free(holders->list);
    return true;
}

static bool linked_evict(struct lock_table *t, const struct around *x, const struct claim *c)
{
    struct small_file *f = node_linked_file(t, x->linked);
    struct file_name *name;
    bool any = false;
    if (f != NULL) {
        RB_FOREACH(name, file_name_tree, &f->names) {
            any |= evict_lapsed(t, name->node, c);
            any |= around_evict(t, &(struct around){.above = name->node->parent}, c);
        }
    }
    struct lapsed_holders holders = {0};
    if (x->below != NULL)
        linked_visit_below(t, x->below, MARK_LAPSED, lapsed_holders_add, &holders);
    return lapsed_holders_end(t, &holders) || any;
}

bool around_evict(struct lock_table *t, const struct around *x, const struct claim *c)
{
    struct claim all = claim_on_all(c);
    bool any = linked_evict(t, x, c);
    struct lapsed_holders holders = {0};
    for (const struct path_node *d = x->above; d != NULL && t->n_lapsed > 0; d = d->parent) {
        if (d->directory->tree_lock != NULL)
            any |= evict_lapsed(t, d->directory->tree_lock, &all);
    }
    if (x->below != NULL)
        (void)marks_visit(x->below, MARK_LAPSED, lapsed_holders_add, &holders);
    return lapsed_holders_end(t, &holders) || any;
}

bool evict_below(struct lock_table *t, const struct path_node *directory)
{
    struct lapsed_holders holders = {0};
    if (directory->directory->tree_lock != NULL)
        (void)lapsed_holders_add(&holders, directory->directory->tree_lock);
    (void)marks_visit(directory, MARK_LAPSED, lapsed_holders_add, &holders);
    linked_visit_below(t, directory, MARK_LAPSED, lapsed_holders_add, &holders);
    return lapsed_holders_end(t, &holders);
}

bool file_evict_lapsed(struct lock_table *t, const struct path_node *n)
{
    struct claim all = {bytes_of(NULL, 0), 0, LOCK_RANGE_END, true, 0};
    if (n == NULL || n->is_directory || !evict_lapsed(t, node_home(t, n), &all))
        return false;
    settle(t);
    return true;
}
