/* Keep two users from sharing a lock through one owner name, from LOCK_LEVEL_FAIRNESS on.
 *
 * Holds of one owner never conflict, and `holdfast acquire --owner` lets a user choose the name.
 * A request that comes from a process therefore also counts as a different owner if its uid
 * differs.  Gateways send no pid and are exempt: they may run under different uids, and they put
 * the authenticated subject into the owner name. */
#include "raftstore/lock/layer_conflict.h"

static bool is_same_user(void *arg, struct hold *h)
{
    const struct acquisition *r = arg;
    return h->uid == r->holder.uid || (h->pid == 0 && r->holder.pid == 0);
}

/* Return true if another user holds the requested range under the same owner name. Every hold is
 * checked, because an owner's holds may have different uids, and their order changes when a
 * snapshot is loaded. */
static bool is_held_by_other_user(const struct path_node *lock, const struct acquisition *r)
{
    return lock != NULL && !own_visit(lock, r->claim.owner, r->claim.start, r->claim.end,
                                      is_same_user, (void *)(uintptr_t)r);
}

static bool is_tree_held_by_other_user(const struct path_node *directory,
                                       const struct acquisition *r)
{
    while (directory != NULL && !is_held_by_other_user(directory->directory->tree_lock, r))
        directory = directory->parent;
    return directory != NULL;
}

bool owner_is_other_user(const struct lock_table *t,
                         const struct place *p,
                         const struct acquisition *r)
{
    if (r->kind != LOCK_KIND_API || old_charges_no_user(t))
        return false;
    if (is_held_by_other_user(p->node, r) ||
        (t->n_tree_locks > 0 && is_tree_held_by_other_user(place_around(p).above, r)))
        return true;
    struct small_file *f = node_linked_file(t, p->node);
    struct file_name *name = f != NULL ? RB_MIN(file_name_tree, &f->names) : NULL;
    while (name != NULL && !is_held_by_other_user(name->node, r) &&
           !is_tree_held_by_other_user(name->node->parent, r))
        name = RB_NEXT(file_name_tree, &f->names, name);
    return name != NULL;
}
