#include "fs/locks/flock/name_lock.h"

#include "fs/locks/flock/handle_locks.h"
#include "fs/locks/flock/lock_move.h"
#include "fs/state/fuse/reply.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

/* Return an owner that holds the target, or else, if `or_waiter`, one with a request; or NULL. */
static const struct lock_owner *
active_owner(const struct fs *fs, const struct target *target, bool or_waiter)
{
    const struct lock_owner *waiter = NULL;
    FOREACH_OWNER(l, lock_file_find(fs, target)) {
        if (lock_owner_holds(l))
            return l;
        if (or_waiter && !TAILQ_EMPTY(&l->requests))
            waiter = l;
    }
    return waiter;
}

bool name_lock_is_held(const struct fs *fs, const struct target *name)
{
    return active_owner(fs, name, false) != NULL;
}

void name_lock_bind_ended_lease(struct fs *fs,
                                struct inode *inode,
                                uint64_t file_id,
                                uint64_t index)
{
    if (inode->kind != INODE_HOLD || inode->file_id != 0 || file_id != inode->id)
        return;
    if (fs->options->files || inode_outdates(inode, index))
        return;
    /* If this mount has the lease or locks its name, the grant binds the inode. */
    if (leases_find(&fs->leases, inode->id) != NULL || lock_owners_on_inode(fs, inode))
        return;
    bind_inode_to_file(fs, inode, file_id);
    referent_set_leased(inode, false);
}

void name_lock_bind_inode(struct fs *fs, struct inode *inode, uint64_t file_id)
{
    if (inode->file_id == 0)
        fs_notify_attr_changed(fs, inode->number);
    bind_inode_to_file(fs, inode, file_id);
}

/* Return true if the inode has no file, and a response from log index `index` may give it one. */
static bool is_bindable(const struct inode *i, uint64_t index)
{
    return i->file_id == 0 && !inode_outdates(i, index);
}

/* @is_lookup: the current reply describes the first inode of a name that is bound to the file. */
static void bind_holders(
    struct fs *fs, const struct target *name, uint64_t file_id, uint64_t index, bool is_lookup)
{
    const struct lock_owner *l;
    while (file_id != 0 && (l = active_owner(fs, name, false)) != NULL) {
        struct inode *i = l->handle->inode;
        if (!is_bindable(i, index) || l->file->is_moving || l->lost)
            return;
        bind_inode_to_file(fs, i, file_id);
        /* After an invalidation, the kernel would discard the attributes in the reply, and check a
         * sticky directory against the name's former owner. */
        if (!is_lookup || inode_of_file(&fs->inodes, file_id) != i)
            fs_notify_attr_changed(fs, i->number);
    }
}

void name_lock_bind(struct fs *fs, const struct target *name, uint64_t file_id, uint64_t index)
{
    bind_holders(fs, name, file_id, index, false);
}

void name_lock_bind_new_name(struct fs *fs,
                             const struct target *name,
                             uint64_t file_id,
                             uint64_t index)
{
    struct inode *i = inode_free_lock_at(&fs->inodes, name->path);
    if (i == NULL || i->n_open == 0 || !is_bindable(i, index))
        return;
    bool is_at_name = inode_directory_id(i->parent) == name->parent_id && !i->is_moving;
    /* A waiter may have left the name with an earlier file. */
    if (is_at_name && active_owner(fs, name, true) == NULL)
        name_lock_bind_inode(fs, i, file_id);
}

void name_lock_bind_shown(struct fs *fs, const Hf__Node *node, uint64_t index)
{
    for (size_t i = 0; node != NULL && node->file->n_links > 1 && i < node->n_holds; i++) {
        const struct lock_owner *l = lock_owner_find_holder(fs, pack_bytes(node->holds[i]->owner));
        if (l == NULL || l->handle->inode->file_id != 0)
            continue;
        /* Another thread's grant can be on a file that has left the name (grant_check.c). */
        if (node->holds[i]->follows && node->holds[i]->token != l->token)
            continue;
        struct target name = target_of_inode(l->handle->inode);
        bind_holders(fs, &name, node->file->id, index, true);
    }
}

void name_lock_forget_name(const struct fs *fs, const struct inode *inode)
{
    struct handle *h;
    if (fs->options->files)
        return;
    LIST_FOREACH(h, &inode->handles, in_inode)
        referent_apply(h, ON_NARROW);
}

void name_lock_move_private(struct fs *fs, const struct inode *file)
{
    FOREACH_OWNER(l, file->file_id != 0 ? lock_file_of(fs, file) : NULL) {
        struct inode *i = l->handle->inode;
        /* An open that has not returned keeps its name, which it may have to request again. */
        if (!handle_is_wait(l->handle) || l->handle->wait.unique != 0)
            continue;
        if (i->file_id != file->file_id ||
            target_same_name(target_of_inode(i), target_of_inode(file)))
            continue;
        i->had_links |= file->had_links;
        inode_found(&fs->inodes, i, file->parent, file->path);
    }
}

uint32_t name_lock_follow_flag(const struct fs *fs,
                               const struct target *name,
                               uint64_t file_id,
                               struct buf *absent_owners)
{
    const struct inode *i = inode_of_file(&fs->inodes, file_id);
    if (file_id == 0 || name_lock_is_held(fs, name))
        return 0;
    if (i == NULL || i->former_file_id != 0)
        return 0;
    bool follows = i->n_links < 2 || !lock_owners_stay_at(fs, name, i, absent_owners);
    return follows ? LOCK_F_FOLLOW : 0;
}

uint64_t name_lock_former_file(const struct fs *fs, const Hf__Node *node)
{
    for (size_t i = 0; i < node->n_holds; i++) {
        const struct lock_owner *l = lock_owner_find_holder(fs, pack_bytes(node->holds[i]->owner));
        uint64_t file_id = l != NULL ? l->file->file_id : 0;
        if (file_id != 0 && (node->file == NULL || node->file->id != file_id))
            return file_id;
    }
    return 0;
}

static bool has_other_holder(const struct lock_owner *l)
{
    /* An unlink releases owners in list order, so the next holder usually follows `l`. */
    for (const struct lock_owner *other = l;;) {
        other = LIST_NEXT(other, in_file);
        if (other == NULL)
            other = lock_file_first(l->file);
        if (other == l)
            return false;
        if (other->handle != l->handle && lock_owner_holds(other))
            return true;
    }
}

static bool has_unlinked_handle(const struct fs *fs, const struct inode *inode)
{
    const struct handle *h;
    if (fs->options->files && inode->file_id != 0)
        return false;
    LIST_FOREACH(h, &inode->handles, in_inode) {
        if (referent_is_removed(h))
            return true;
    }
    return false;
}

/* Make lookups find another inode.  The link count stays, because a descriptor may hold the name. */
static void hide_inode(struct inode *inode)
{
    nlink_t n_links = inode->n_links;
    inode_detach(inode);
    inode_set_links(inode, n_links);
    inode_retire(inode->table, inode);
}

bool name_lock_hide_unlinked(const struct fs *fs, struct inode *inode)
{
    bool is_unlinked = has_unlinked_handle(fs, inode);
    if (is_unlinked)
        hide_inode(inode);
    return is_unlinked;
}

static void mark_unlinked(struct handle *h)
{
    referent_apply(h, ON_UNLINK);
    if (h->inode->file_id == 0)
        hide_inode(h->inode);
}

static void mark_released(struct handle *h)
{
    mark_unlinked(h);
    referent_apply(h, ON_RELEASE);
}

void name_lock_unlink(const struct lock_owner *l)
{
    struct fs *fs = l->file->fs;
    struct handle *h;
    if (l->handle == NULL)
        l = l->covers;
    if (l == NULL || l->handle == NULL)
        return;
    struct inode *inode = l->handle->inode;
    bool is_vacant = inode->file_id == 0 && !has_other_holder(l);
    bool had_name = inode_has_path(inode);
    lock_owner_each_handle(l, mark_released);
    if (!is_vacant)
        return;
    /* An inode with other descriptors keeps its link count, because they may lock the name. */
    bool is_alone = inode->kind == INODE_FREE && inode->n_open == 1 && TAILQ_EMPTY(&l->requests);
    if (!is_alone || !had_name) {
        LIST_FOREACH(h, &fs->files->handles, link) {
            const struct inode *i = h->inode;
            bool is_bare_name = i->file_id == 0 && (i->kind == INODE_FREE || i == inode);
            if (is_bare_name && i->parent == inode->parent && strcmp(i->path, inode->path) == 0)
                mark_unlinked(h);
        }
    }
    if (is_alone)
        inode_detach(inode);
}

void name_lock_share_number(const struct fs *fs, struct inode *inode)
{
    bool is_own_lease = inode->kind == INODE_HOLD && leases_find(&fs->leases, inode->id) != NULL;
    if (inode->type != S_IFREG || is_own_lease || (inode->n_open > 0 && inode->pinned != 0))
        return;
    uint64_t number = 0;
    FOREACH_OWNER(l, lock_file_of(fs, inode)) {
        /* No descriptor shows the number of a private inode. */
        if (handle_is_wait(l->handle) || (!lock_owner_holds(l) && TAILQ_EMPTY(&l->requests)))
            continue;
        number = l->handle->inode->pinned;
        if (lock_owner_holds(l))
            break;
    }
    inode_pin_number(inode, number);
}
