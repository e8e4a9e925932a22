/* The preconditions of a command (struct lock_command).
 *
 * A mount decides on a change from what it has seen, which may be outdated when the command is
 * applied.  The command therefore names what must still be true. */
#include "raftstore/lock/identity.h"

static bool holds_node(const struct path_node *n, struct bytes owner)
{
    struct owner_cursor own = owner_holds(n, owner);
    return owner_next(&own) != NULL;
}

/* Return true if the owner holds the name `n`, or its file under another name. */
static bool holds_target(const struct lock_table *t, const struct path_node *n, struct bytes owner)
{
    if (n == NULL || n->is_directory || !owner_valid(owner))
        return false;
    struct small_file *f = node_linked_file(t, n);
    if (f == NULL)
        return holds_node(n, owner);
    struct file_name *name = RB_MIN(file_name_tree, &f->names);
    while (name != NULL && !holds_node(name->node, owner))
        name = RB_NEXT(file_name_tree, &f->names, name);
    return name != NULL;
}

static struct path_node *node_of_path(const struct op *o, unsigned i)
{
    bool is_valid = i < o->c->n_paths && lock_path_valid(o->c->paths[i]);
    return is_valid ? node_find(o->t, o->c->paths[i]) : NULL;
}

/* Return the id of the file or directory at one of the command's paths, or 0 if there is none. */
static uint64_t entry_id(const struct op *o, unsigned i)
{
    const struct path_node *n = node_of_path(o, i);
    if (n == NULL)
        return 0;
    return n->is_directory ? n->directory->id : node_file_id(n);
}

enum lock_code preconditions_check(const struct op *o)
{
    const struct lock_table *t = o->t;
    const struct lock_command *c = o->c;
    if (c->entry_id != 0 && entry_id(o, 0) != c->entry_id)
        return LOCK_NOT_FOUND;
    if (c->held_by.size > 0 && !holds_target(t, node_of_path(o, 0), c->held_by))
        return LOCK_NOT_HELD;
    if (c->held_token != 0 && tokens_find(&t->tokens, token_canonical(t, c->held_token)) == NULL)
        return LOCK_NOT_HELD;
    if (c->known_index != 0 && c->known_index < o->s->broken_index)
        return LOCK_BROKEN;
    uint64_t replaced = c->entry2_id != 0 ? entry_id(o, 1) : 0;
    if (replaced == 0 || replaced == c->entry2_id)
        return LOCK_OK;
    /* RENAME has its own rules for a lease. */
    const struct path_node *lock = node_lock(node_of_path(o, 1));
    return lock != NULL && node_is_leased(lock) ? LOCK_OK : LOCK_NOT_HELD;
}

void preconditions_note_break(struct lock_table *t, const struct hold *h)
{
    struct session *s = hold_session(h);
    if (s == NULL || t->level < LOCK_LEVEL_PRECONDITIONS)
        return;
    digest_session(t, s, false);
    s->broken_index = t->index;
    digest_session(t, s, true);
}
