/* Find or create the target of a small file command.  See small_file.h. */
#include "raftstore/base/credentials.h"
#include "raftstore/lock/layer_command.h"

#include <assert.h>

static void look_at(struct file_target *at, struct path_node *n)
{
    at->node = n;
    at->lock = node_lock(n);
    at->name = n != NULL ? node_name_of_file(n) : NULL;
}

/* Is the hold or file that the command's token names located at the target? */
static bool is_named(const struct file_target *at, const struct hold *h, const struct small_file *f)
{
    return (h != NULL && h->node == at->lock) ||
           (f != NULL && at->name != NULL && at->name->file == f);
}

enum lock_code target_find(const struct op *o, struct file_target *ret)
{
    const struct lock_table *t = o->t;
    const struct lock_command *c = o->c;
    struct hold *h = c->token != 0 ? tokens_find(&t->tokens, c->token) : NULL;
    struct small_file *f = c->token != 0 ? small_file_find(t, c->token) : NULL;
    *ret = (struct file_target){0};
    if (h != NULL && (node_is_tree_lock(h->node) || node_is_removed(h->node)))
        /* A tree lock or the lock of an unlinked file has no file at its path. */
        return LOCK_INVALID;
    enum lock_code code = place_find(t, c->paths[0], (c->flags & LOCK_F_PARENTS) != 0, &ret->place);
    if (code == LOCK_OK)
        look_at(ret, ret->place.node);
    if (c->token != 0 && !is_named(ret, h, f)) {
        if ((c->flags & LOCK_F_ANYWHERE) == 0)
            return code != LOCK_OK ? code : LOCK_NOT_FOUND;
        /* An older mount, which sends no file ids, locks by path. It must not write to a file that
         * has moved to another path, where its lock does not apply. */
        if (h == NULL && (f == NULL || (!old_write_follows_file(t) && !command_has_identity(c))))
            return LOCK_NOT_FOUND;
        struct path_node *n = h != NULL ? h->node : RB_MIN(file_name_tree, &f->names)->node;
        look_at(ret, n->name_size == 0 ? n->parent : n);
        code = LOCK_OK;
    }
    if (h != NULL && h->node == ret->lock && h->ttl_ms != 0)
        ret->lease = h;
    return code;
}

bool target_is_directory(const struct op *o, const struct file_target *at)
{
    if (at->node == NULL || at->name != NULL)
        return false;
    return at->node->is_directory || lock_is_directory(o->t, at->node) ||
           (at->lease != NULL && kind_is_directory((enum lock_kind)at->lease->kind));
}

bool target_is_leased(const struct file_target *at)
{
    return at->lease == NULL && at->lock != NULL &&
           (at->name != NULL ? at->name->hold_token != 0 : node_is_leased(at->lock));
}

bool target_is_locked(const struct file_target *at)
{
    const struct path_node *parent = node_lock(at->place.parent);
    return (at->lock != NULL && at->lock->holds != NULL) ||
           (parent != NULL && parent->holds != NULL && parent->holds->kind == LOCK_KIND_MKDIR);
}

struct account *target_account(const struct op *o, const struct file_target *at)
{
    if (at->name != NULL)
        return at->name->file->account;
    return at->lease != NULL ? lease_file_account(o->t, at->lease) : o->t->payer;
}

/* Return whether the command's user may store a file at a name that has none.  A waiter gets a
 * name's lock without any access to the directory. */
static bool parent_allows(const struct op *o, const struct file_target *at)
{
    const struct path_node *parent = at->node != NULL ? at->node->parent : at->place.parent;
    if ((o->c->flags & LOCK_F_CHECK_PARENT) == 0 || !parent->is_directory ||
        (at->lease != NULL && kind_makes((enum lock_kind)at->lease->kind)))
        return true;
    const struct directory *d = parent->directory;
    uint32_t uid = at->lease != NULL ? at->lease->uid : o->c->uid;
    return uid == 0 || uid == d->uid ||
           credentials_allow(o->c->credentials, d->uid, d->gid, d->perm, NEEDS_WRITE);
}

enum lock_code target_may_make(const struct op *o,
                               const struct file_target *at,
                               uint64_t n_names,
                               uint64_t n_directories)
{
    struct lock_table *t = o->t;
    if (at->name == NULL && at->lease == NULL && (o->c->flags & LOCK_F_MAKE) == 0)
        return LOCK_NOT_FOUND;
    if (at->name == NULL && at->lease == NULL && place_is_abandoned(&at->place))
        return LOCK_NO_PARENT;
    if (at->name == NULL && !parent_allows(o, at))
        return LOCK_NOT_OWNER;
    if (at->name == NULL)
        n_names += at->lease != NULL ? lease_file_names(t, at->lease) : 1;
    if (at->node == NULL)
        n_directories += at->place.n_missing;
    bool for_lock = target_is_locked(at);
    bool room = room_for_files(t, target_account(o, at), n_names, for_lock) &&
                room_for_parents(t, &at->place, n_directories, for_lock);
    return room ? LOCK_OK : LOCK_LIMIT;
}

static uint32_t given(uint32_t value, uint32_t otherwise)
{
    return value != UINT32_MAX ? value : otherwise;
}

void target_make(const struct op *o, struct file_target *at, struct bytes text)
{
    struct lock_table *t = o->t;
    const struct lock_command *c = o->c;
    if (at->name != NULL)
        return;
    if (at->lease != NULL) {
        lease_file_make(t, at->lease, text);
        at->name = node_name_of_file(at->node);
        assert(at->name != NULL);
        return;
    }
    struct file_attributes a = {given(c->uid, 0), given(c->gid, 0), given(c->perm, 0644), t->payer};
    if (at->node == NULL)
        look_at(at, place_make(t, &at->place, false));
    at->name = file_name_add(t, at->node, small_file_new(t, t->next_token++, &a), 0);
}
