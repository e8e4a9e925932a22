/* Index of the lock table's directories by id. */
#include "raftstore/lock/layer_record.h"

#include <assert.h>

static int directories_order(const struct directory *a, const struct directory *b)
{
    return (a->id > b->id) - (a->id < b->id);
}

RB_GENERATE(directory_tree, directory, entry, directories_order)

void directory_index_add(struct lock_table *t, struct path_node *directory)
{
    directory->directory->node = directory;
    const struct directory *twin = RB_INSERT(directory_tree, &t->directories, directory->directory);
    assert(twin == NULL);
}

void directory_index_remove(struct lock_table *t, struct path_node *directory)
{
    RB_REMOVE(directory_tree, &t->directories, directory->directory);
}

static struct path_node *indexed(const struct lock_table *t, uint64_t id)
{
    const struct directory *d = RB_ROOT(&t->directories);
    while (d != NULL && d->id != id)
        d = id < d->id ? RB_LEFT(d, entry) : RB_RIGHT(d, entry);
    return d != NULL ? d->node : NULL;
}

struct path_node *directory_find(const struct lock_table *t, uint64_t id)
{
    struct path_node *n = id == LOCK_ROOT_ID ? t->root : indexed(t, id);
    if (n != NULL || (id & LOCK_LEASE_DIRECTORY) == 0)
        return n;
    const struct hold *h = tokens_find(&t->tokens, id & ~LOCK_LEASE_DIRECTORY);
    if (h == NULL || !kind_is_directory((enum lock_kind)h->kind))
        return NULL;
    return h->node->name_size == 0 ? h->node->parent : h->node;
}

void directory_take_lease_id(struct lock_table *t, struct path_node *directory, uint64_t token)
{
    uint64_t id = LOCK_LEASE_DIRECTORY | token;
    if (old_directory_id_is_next(t) || indexed(t, id) != NULL)
        return;
    digest_directory(t, directory, false);
    digest_changed(t, directory, false);
    directory_index_remove(t, directory);
    directory->directory->id = id;
    directory_index_add(t, directory);
    digest_directory(t, directory, true);
    digest_changed(t, directory, true);
}
