/* Read-only queries of one node of the namespace: its table, path, lock and file. */
#include "raftstore/lock/layer_index.h"

/* Return the node whose path is reported for `n`: the parent directory if `n` is the unnamed lock
 * on that directory's path, otherwise `n`. */
static const struct path_node *named_node(const struct path_node *n)
{
    return n->name_size == 0 && n->parent != NULL ? n->parent : n;
}

struct lock_table *node_table(const struct path_node *n)
{
    while (n->parent != NULL)
        n = n->parent;
    return n->directory->table;
}

/* Return true if the node contributes a component to a path, which the unnamed root does not. */
static bool is_component(const struct path_node *n)
{
    return n != NULL && n->name_size > 0;
}

size_t node_path_size(const struct path_node *n)
{
    size_t size = 0;
    for (n = named_node(n); is_component(n); n = n->parent)
        size += n->name_size + (size_t)is_component(n->parent);
    return size;
}

/* Write a node's path: node_path_size() bytes, without a terminator. */
void node_path_write(const struct path_node *n, char *to)
{
    char *p = to + node_path_size(n);
    for (n = named_node(n); is_component(n); n = n->parent) {
        p -= n->name_size;
        memcpy(p, n->name, n->name_size);
        if (is_component(n->parent))
            *--p = '/';
    }
}

/* Does the node have this path?  Comparing from the last component avoids a lookup. */
bool node_has_path(const struct path_node *n, struct bytes path)
{
    const char *begin = path.data, *p = begin + path.size;
    for (n = named_node(n); is_component(n); n = n->parent) {
        if (p - begin < n->name_size || memcmp(p - n->name_size, n->name, n->name_size) != 0)
            return false;
        p -= n->name_size;
        if (is_component(n->parent) && (p == begin || *--p != '/'))
            return false;
    }
    return p == begin;
}

struct path_node *directory_lock(const struct path_node *directory)
{
    return directory->parent == NULL ? NULL : entry_tree_find(directory, bytes_of(NULL, 0));
}

struct small_file *node_linked_file(const struct lock_table *t, const struct path_node *n)
{
    const struct file_name *name = n != NULL ? node_name_of_file(n) : NULL;
    return name != NULL && name->file->n_names > 1 && !old_links_lock_separately(t) ? name->file
                                                                                    : NULL;
}

struct hold *node_only_lease(const struct path_node *lock)
{
    struct hold *h = lock->holds;
    bool is_only = h != NULL && h->next == NULL && h->ttl_ms != 0 && h->exclusive &&
                   hold_limit(h) == 0 && hold_is_whole(h);
    return is_only ? h : NULL;
}

size_t node_count_live_holds(const struct path_node *lock)
{
    const struct contention *c = lock->contention;
    if (c != NULL)
        return c->n_holds - c->n_lapsed;
    return lock->holds != NULL && !hold_is_lapsed(lock->holds);
}

const struct hold *hold_skip_hidden(const struct lock_table *t, const struct hold *h)
{
    if (h != NULL && !old_shows_lapsed_holds(t) && node_count_live_holds(h->node) == 0)
        return NULL;
    while (h != NULL && hold_is_hidden(t, h))
        h = h->next;
    return h;
}

struct hold *node_lapsed_hold(const struct path_node *lock, struct bytes owner)
{
    if (lock == NULL || (lock->marks & MARK_LAPSED) == 0 || !owner_valid(owner))
        return NULL;
    struct owner_cursor own = owner_holds(lock, owner);
    struct hold *h = owner_next(&own);
    while (h != NULL && !hold_is_lapsed(h))
        h = owner_next(&own);
    return h;
}

size_t directory_count_visible(const struct path_node *directory)
{
    const struct directory *d = directory->directory;
    const struct path_node *lock = directory_lock(directory);
    if (d->n_ghosts == 0 || old_shows_lapsed_holds(node_table(directory)))
        return d->n_entries - (lock != NULL);
    return d->n_entries - d->n_ghosts - (lock != NULL && !lock->is_ghost);
}
