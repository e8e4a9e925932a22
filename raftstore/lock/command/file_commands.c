/* Commands on small files: WRITE, REMOVE, and LINK with LOCK_F_FILE.  RENAME is in file_rename.c.
 */
#include "raftstore/base/credentials.h"
#include "raftstore/lock/layer_command.h"

#include <assert.h>

static void set_attributes(struct lock_table *t, struct small_file *f, const struct lock_command *c)
{
    digest_file(t, f, false);
    f->uid = c->uid == UINT32_MAX ? f->uid : c->uid;
    f->gid = c->gid == UINT32_MAX ? f->gid : c->gid;
    f->perm = c->perm == UINT32_MAX ? f->perm : c->perm;
    f->mtime_ns = c->mtime_ns == 0 ? f->mtime_ns : c->mtime_ns;
    f->changed_ns = t->stamp_ns;
    f->is_symlink |= (c->flags & LOCK_F_CREATE) != 0 && c->kind == LOCK_KIND_SYMLINK;
    digest_file(t, f, true);
}

/* Return the existing file that a WRITE modifies, or NULL if it creates one. */
static const struct small_file *written_file(const struct lock_table *t,
                                             const struct file_target *at)
{
    if (at->name != NULL)
        return at->name->file;
    return at->lease != NULL ? small_file_find(t, file_token(at->lease)) : NULL;
}

static enum lock_code check_write(const struct op *o, const struct file_target *at)
{
    if ((o->c->flags & LOCK_F_CREATE) != 0 && at->node != NULL &&
        (at->node->is_directory || at->name != NULL || at->lock->holds != NULL))
        return LOCK_EXISTS;
    if (target_is_directory(o, at))
        return LOCK_IS_DIR;
    if (o->c->token == 0 && (o->c->file_id == 0 || (o->c->flags & LOCK_F_OR_NAME) != 0) &&
        at->lock != NULL && node_is_leased(at->lock))
        return LOCK_CONFLICT;
    return target_may_make(o, at, 0, 0);
}

enum lock_code op_write(struct op *o)
{
    struct lock_table *t = o->t;
    const struct lock_command *c = o->c;
    struct file_target at;
    if (c->n_paths < 1 || !lock_path_valid(c->paths[0]) || !file_perm_valid(c->perm))
        return LOCK_INVALID;
    enum lock_code code = target_find(o, &at);
    if (code == LOCK_OK)
        code = check_write(o, &at);
    if (code != LOCK_OK)
        return code;
    const struct small_file *old = written_file(t, &at);
    struct file_text x = {c->note, c->start, (c->flags & LOCK_F_CUT) != 0};
    if ((c->flags & LOCK_F_APPEND) != 0)
        x.at = old != NULL ? old->size : 0;
    if (!small_file_fits(t, old, target_account(o, &at), x, target_is_locked(&at)))
        return command_has_identity(c) && x.at + x.text.size > LOCK_FILE_BYTES_MAX ? LOCK_TOO_BIG
                                                                                   : LOCK_LIMIT;
    bool writes = x.text.size > 0 || x.cut;
    target_make(o, &at, at.lease != NULL && !writes ? hold_note(at.lease) : bytes_of(NULL, 0));
    struct small_file *f = at.name->file;
    if (writes)
        small_file_write(t, f, x);
    struct lock_command attributes = *c;
    bool keeps_owner = writes || (c->needs != 0 && (c->needs & NEEDS_OWNER) == 0);
    if (command_has_identity(c) && old != NULL && keeps_owner && (c->flags & LOCK_F_MAKE) != 0)
        /* The file already exists, so keep its owner, group and mode. */
        attributes.uid = attributes.gid = attributes.perm = UINT32_MAX;
    set_attributes(t, f, &attributes);
    if (at.lease != NULL && (c->flags & LOCK_F_LEAVE) != 0)
        (void)lease_leave(t, at.lease); /* The file event is emitted below. */
    file_emit_effect(t, LOCK_EFFECT_FILE, at.name);
    o->r->token = f->id;
    o->r->file_id = command_has_identity(c) ? f->id : 0;
    return LOCK_OK;
}

/* Release all holds of an owner on one name. */
static void unlock_name(struct lock_table *t, const struct path_node *n, struct bytes owner)
{
    own_collect(t, n, owner, 0, LOCK_RANGE_END);
    for (size_t i = 0; i < t->n_own; i++)
        hold_end_now(t, t->own[i], LOCK_RELEASED);
}

enum lock_code op_remove(struct op *o)
{
    const struct lock_command *c = o->c;
    bool unlocks = (c->flags & LOCK_F_UNLOCK) != 0;
    struct file_target at;
    if (c->n_paths < 1 || !lock_path_valid(c->paths[0]) || (unlocks && c->held_by.size == 0))
        return LOCK_INVALID;
    enum lock_code code = target_find(o, &at);
    if (code != LOCK_OK)
        return code == LOCK_NO_PARENT ? LOCK_NOT_FOUND : code;
    if (target_is_directory(o, &at))
        return LOCK_IS_DIR;
    if (at.node == NULL || (at.name == NULL && !unlocks))
        return LOCK_NOT_FOUND;
    if (at.name != NULL && at.name->hold_token != 0)
        /* A name that is bound to a lease is unlinked only by the lease's release or expiry. */
        return LOCK_NOT_OWNER;
    struct path_node *home = node_home(o->t, at.node);
    if ((c->flags & LOCK_F_UNLOCKED) != 0 && home->holds != NULL)
        return LOCK_NOT_OWNER;
    struct name_change change = name_change_of(o, at.node);
    if (unlocks && !old_unlock_ignores_links(o->t) && node_linked_file(o->t, at.node) != NULL) {
        /* Without LOCK_F_FOLLOW, the mount would give up its lock on a file that still has a name. */
        if (change.follower == NULL)
            return LOCK_CONFLICT;
        unlocks = false;
    }
    change.unlocker = unlocks ? c->held_by : bytes_of(NULL, 0);
    if (file_name_is_pinned(o->t, at.node, change))
        return file_evict_lapsed(o->t, at.node) ? op_remove(o) : LOCK_CONFLICT;
    if (unlocks)
        unlock_name(o->t, home, c->held_by);
    if (at.name == NULL)
        return LOCK_OK;
    uint64_t id = at.name->file->id;
    o->r->file_id = change.follower != NULL ? id : 0;
    file_lock_follow(o->t, at.node, change);
    file_name_drop(o->t, at.name);
    file_id_retire(o->t, at.node, id);
    return LOCK_OK;
}

static bool link_valid(const struct lock_command *c)
{
    return file_names_valid(c) && c->kind == LOCK_KIND_EXCL && owner_valid(c->owner) &&
           ttl_valid(c->ttl_ms) && c->note.size <= LOCK_NOTE_BYTES_MAX;
}

/* Find the place for a new lease, which must be free of holds and conflicting tree locks. */
static enum lock_code find_place_for_lease(struct op *o, struct place *ret)
{
    struct claim claim = {o->c->owner, 0, LOCK_RANGE_END, true, 0};
    for (;;) {
        struct session *lapsed = NULL;
        enum lock_code code = place_free(o, o->c->paths[1], 0, ret);
        if (code == LOCK_OK)
            code = place_admits(ret, NULL, &claim, &lapsed);
        if (code != LOCK_OK || lapsed == NULL)
            return code;
        session_end(o->t, lapsed);
        settle(o->t);
    }
}

/* Add a hard link to a file that is not a lease. The new name shares the file's lock, so tree locks
 * above it must not conflict with the file's holders, and the holders need fencing tokens above
 * those of the name's earlier holders. */
static enum lock_code link_ordinary(struct op *o)
{
    struct lock_table *t = o->t;
    struct claim all = {bytes_of(NULL, 0), 0, LOCK_RANGE_END, true, 0};
    struct file_target at;
    struct place to;
    struct session *lapsed = NULL;
    enum lock_code code = place_free(o, o->c->paths[1], 0, &to);
    if (code == LOCK_OK)
        code = target_find(o, &at);
    if (code != LOCK_OK)
        return code;
    if (target_is_directory(o, &at))
        return LOCK_IS_DIR;
    if (at.lease != NULL || target_is_leased(&at))
        return LOCK_NOT_OWNER;
    code = target_may_make(o, &at, 1, to.n_missing);
    if (code != LOCK_OK)
        return code;
    if (at.name != NULL && at.name->file->n_names >= LOCK_FILE_LINKS_MAX)
        return LOCK_LIMIT;
    struct path_node *home = at.node != NULL ? node_home(t, at.node) : NULL;
    if (file_is_held_elsewhere(t, home))
        /* The file is held under several names, but new fencing tokens are issued for only one. */
        return LOCK_CONFLICT;
    if (home != NULL && node_is_in_use(home) && place_admits(&to, home, &all, &lapsed) != LOCK_OK)
        return LOCK_CONFLICT;
    if (lapsed != NULL) {
        session_end(t, lapsed);
        settle(t);
        return link_ordinary(o);
    }
    target_make(o, &at, bytes_of(NULL, 0));
    for (const struct hold *h = home != NULL ? home->holds : NULL; h != NULL; h = h->next) {
        if (kind_is_advisory((enum lock_kind)h->kind) &&
            (h->next == NULL || h->next->token != h->token))
            token_reissue(t, h->token);
    }
    const struct file_name *name = file_name_add(t, place_make(t, &to, false), at.name->file, 0);
    file_name_changed(t, name);
    file_emit_effect(t, LOCK_EFFECT_FILE, name);
    o->r->file_id = at.name->file->id;
    return LOCK_OK;
}

/* Return true if a lease on a new hard link would conflict with the file's current holders or
 * waiters, or with a tree lock above. A lease that created the file's name does not conflict,
 * because the new lease is linked to it. */
static bool lease_would_conflict(const struct op *o, const struct file_target *at)
{
    struct claim claim = {o->c->owner, 0, LOCK_RANGE_END, true, 0};
    struct around x = at->node != NULL ? node_around(at->node) : place_around(&at->place);
    bool links_lease = at->lease != NULL && kind_makes((enum lock_kind)at->lease->kind);
    x.skips_leases = links_lease;
    return (at->node != NULL && !links_lease && file_is_in_use(o->t, at->node)) ||
           around_holds_conflict(&x, &claim);
}

/* Execute LINK for a small file. A command without file and directory ids also gets a lease on the
 * new name, because older mounts expect one. */
enum lock_code link_file(struct op *o)
{
    struct lock_table *t = o->t;
    const struct lock_command *c = o->c;
    struct file_target at;
    struct place to;
    /* A rename can have given the file the new name since the caller looked it up. */
    if (!old_self_link_is_invalid(t) && command_has_identity(c) &&
        (bytes_equal(c->paths[0], c->paths[1]) || path_is_below(c->paths[0], c->paths[1])))
        return LOCK_EXISTS;
    if (command_has_identity(c))
        return file_names_valid(c) ? link_ordinary(o) : LOCK_INVALID;
    if (!link_valid(c))
        return LOCK_INVALID;
    enum lock_code code = find_place_for_lease(o, &to);
    if (code == LOCK_OK)
        code = target_find(o, &at);
    if (code != LOCK_OK)
        return code;
    if (target_is_directory(o, &at))
        return LOCK_IS_DIR;
    if (c->token == 0 && target_is_leased(&at))
        return LOCK_NOT_OWNER;
    if (!old_links_lock_separately(t) && lease_would_conflict(o, &at))
        return file_evict_lapsed(t, at.node) ? link_file(o) : LOCK_CONFLICT;
    code = target_may_make(o, &at, 1, to.n_missing);
    if (code == LOCK_OK && !room_for_holds(t, t->payer, NULL, 1))
        code = LOCK_LIMIT;
    if (code != LOCK_OK)
        return code;
    if (at.name == NULL) {
        target_make(o, &at, at.lease != NULL ? hold_note(at.lease) : bytes_of(NULL, 0));
        file_emit_effect(t, LOCK_EFFECT_FILE, at.name);
    }
    struct small_file *f = at.name->file;
    struct path_node *n = place_make(t, &to, false);
    struct acquisition r = {
        .session = o->s,
        .account = t->payer,
        .claim = {c->owner, 0, LOCK_RANGE_END, true, 0},
        .note = c->note,
        .ttl_ms = (uint32_t)c->ttl_ms,
        .holder = holder_of_command(c),
        .n_paths = 1,
        .kind = c->kind,
    };
    r.holder.uid = f->uid;
    r.holder.gid = f->gid;
    r.holder.perm = f->perm;
    assert(n->holds == NULL && n->contention == NULL); /* Checked by place_free(). */
    struct hold *made = hold_new(t, n, &r, t->next_token++);
    uint64_t hold_token = !old_lease_binds_name(t) && at.lease == NULL ? 0 : made->token;
    file_name_changed(t, file_name_add(t, n, f, hold_token));
    effect_hold(t, LOCK_EFFECT_GRANTED, made)->seq = c->seq;
    result_of_hold(made, o->r);
    return LOCK_OK;
}
