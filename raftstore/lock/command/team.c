/* LOCK_F_TEAM: the conditions under which a user who is not an administrator ends another's hold.
 *
 * | command | the user in `credentials`            | the hold                                  |
 * |---------|--------------------------------------|-------------------------------------------|
 * | BREAK   | may remove any file in its directory | has a holder that stops when it is broken |
 * | RELEASE | may remove any file in its directory | is an API lease that is not in use        |
 * | RELEASE | may write to it                      | is another lease that is not in use       |
 *
 * A mount or gateway could check these too, but a mode, a name or the options of the holder's mount
 * can change before the command is applied.  Without credentials, the sender has authorized the
 * path, as a gateway does for a login.
 *
 * A stop hold excludes the next holder only if the broken one stops by its deadline.  `holdfast
 * run` and the clients of API leases do that themselves.  A program on a mount does not, so the
 * table must know that its mount stops jobs:
 *
 * - A mount states this in each keepalive, and the one with the highest sequence number counts.  A
 *   mount of 1.0.0 or with `noprotect` states nothing.
 * - A mount that restarts with `noprotect` still stops a job until the cluster has acknowledged a
 *   later renewal of its lock (`fs/report/loss/job_signal.c`).  A break can be in flight until then.
 * - A lease that such a mount renews for another client, as after `keep TOKEN`, is marked for good.
 *
 * A user who may release an idle lease may also release the stop hold that its break of that lease
 * has left.  Otherwise a break would turn a 30-day lease into one that only an administrator can
 * end.  A release with the broken token does so too, but fails, because the holder may be its
 * sender. */
#include "raftstore/base/credentials.h"
#include "raftstore/lock/layer_command.h"

/* ---- Directories ---- */

/* The lock on a directory's own path is an unnamed entry of that directory. */
static const struct path_node *directory_of(const struct path_node *lock)
{
    return lock->name_size == 0 ? lock->parent->parent : lock->parent;
}

/* Return the deepest directory that exists above a path. */
static const struct path_node *directory_above(const struct lock_table *t, struct bytes path)
{
    struct path_node *directory = t->root;
    struct bytes name;
    while (path_next(&path, &name) && path.size > 0) {
        struct path_node *entry = entry_tree_find(directory, name);
        if (entry == nullptr || !entry->is_directory)
            break;
        directory = entry;
    }
    return directory;
}

static bool has_bits(struct bytes credentials, const struct path_node *n, uint32_t mask)
{
    const struct directory *d = n->directory;
    return credentials_have_bits(credentials, d->uid, d->gid, d->perm, mask);
}

static bool may_search(struct bytes credentials, const struct path_node *directory)
{
    while (directory != nullptr && has_bits(credentials, directory, X_OK))
        directory = directory->parent;
    return directory == nullptr;
}

static bool may_remove_any(struct bytes credentials, const struct path_node *directory)
{
    const struct directory *d = directory->directory;
    return may_search(credentials, directory) &&
           credentials_may_remove_any(credentials, d->uid, d->gid, d->perm);
}

bool team_may_create(struct bytes credentials, const struct path_node *lock)
{
    return !node_is_removed(lock) && has_bits(credentials, directory_of(lock), W_OK | X_OK);
}

static bool is_at_or_below(const struct path_node *n, const struct path_node *directory)
{
    while (n != nullptr && n != directory)
        n = n->parent;
    return n != nullptr;
}

/* Return true if the sender controls the directory of every name of the held file.  Otherwise a hard
 * link in its own directory would give it control over another team's lock.
 * @named: the directory of the path that the sender has given. */
static bool controls_links(const struct op *o, const struct hold *h, const struct path_node *named)
{
    struct bytes credentials = o->c->credentials;
    struct small_file *f = node_linked_file(o->t, h->node);
    struct file_name *name;
    if (f == nullptr)
        return true;
    RB_FOREACH(name, file_name_tree, &f->names) {
        const struct path_node *directory = directory_of(name->node);
        if (credentials.size > 0 ? !may_remove_any(credentials, directory)
                                 : !is_at_or_below(directory, named))
            return false;
    }
    return true;
}

/* ---- Holders ---- */

/* Return true if the holder stops its work by the hold's deadline.  `holdfast run` always stops its
 * job, and the holder of an API lease renews it and so sees the loss.  A mount hides the loss from a
 * program, so it must have stated that it stops its jobs. */
static bool is_protected(const struct lock_table *t, const struct hold *h)
{
    if (h->unprotected)
        return false;
    if (h->kind == LOCK_KIND_API && hold_holder(h).handover != LOCK_HANDOVER_KEEP)
        return true;
    const struct session *s = session_find(t, h->session_id);
    return s != nullptr && s->protects;
}

/* After `keep TOKEN`, a mount renews a lease that still belongs to another session.  A mount of 1.0.0
 * sends no LOCK_HANDOVER_KEEP, so it is recognized by the flags that only mounts use. */
void team_note_renewal(const struct op *o, struct hold *h)
{
    const struct lock_command *c = o->c;
    bool is_by_mount =
        (c->flags & (LOCK_F_PIN | LOCK_F_SAME_TIME)) != 0 || c->handover == LOCK_HANDOVER_KEEP;
    bool is_acquirer = h->kind != LOCK_KIND_API && h->session_id == o->s->id;
    if (o->t->level < LOCK_LEVEL_STOPS || !is_by_mount || is_acquirer || o->s->protects ||
        h->unprotected)
        return;
    digest_hold(o->t, h, false);
    h->unprotected = true;
    digest_hold(o->t, h, true);
}

/* ---- Commands ---- */

static bool is_well_formed(const struct op *o)
{
    const struct lock_command *c = o->c;
    if (o->t->level < LOCK_LEVEL_STOPS || c->n_paths != 1 || c->target_session != 0 ||
        !path_valid(o->t, c->paths[0]) || removed_path_id(c->paths[0]) != 0)
        return false;
    if (c->op == LOCK_OP_BREAK)
        return c->flags == LOCK_F_TEAM;
    return c->op == LOCK_OP_RELEASE && c->flags == (LOCK_F_TEAM | LOCK_F_IDLE) && c->token != 0 &&
           c->start == 0 && c->end == LOCK_RANGE_END;
}

static bool may_write(struct bytes credentials, const struct hold *h)
{
    const struct file_name *name = node_name_of_file(h->node);
    if (name == nullptr)
        return credentials_allow(credentials, h->uid, h->gid, h->perm, NEEDS_WRITE);
    const struct small_file *f = name->file;
    return credentials_allow(credentials, f->uid, f->gid, f->perm, NEEDS_WRITE);
}

/* A hold that is in use passes, because op_release() has the better result for it. */
static enum lock_code check_release(const struct op *o, const struct hold *h, bool is_member)
{
    bool is_allowed = h->kind == LOCK_KIND_API ? is_member : may_write(o->c->credentials, h);
    if (!is_allowed && !(is_member && hold_is_in_use(h)))
        return LOCK_DENIED;
    return h->unprotected && !hold_is_in_use(h) ? LOCK_UNPROTECTED : LOCK_OK;
}

enum lock_code team_check(const struct op *o)
{
    const struct lock_command *c = o->c;
    if ((c->flags & LOCK_F_TEAM) == 0)
        return LOCK_OK;
    if (!is_well_formed(o))
        return LOCK_INVALID;
    /* The resolved path can be another hard link, and with ids, the given path is only a hint. */
    const struct lock_command *given = command_has_identity(c) ? c : o->unresolved;
    const struct path_node *named = directory_above(o->t, given->paths[0]);
    if (!may_search(c->credentials, named))
        return LOCK_DENIED;
    const struct hold *h = hold_or_replacement(o);
    bool is_member =
        may_remove_any(c->credentials, named) && (h == nullptr || controls_links(o, h, named));
    if (c->op == LOCK_OP_RELEASE)
        return h != nullptr ? check_release(o, h, is_member) : LOCK_OK;
    if (!is_member)
        return LOCK_DENIED;
    bool has_holder = h != nullptr && !hold_is_stop(h) && !hold_is_lapsed(h);
    return has_holder && !is_protected(o->t, h) ? LOCK_UNPROTECTED : LOCK_OK;
}
