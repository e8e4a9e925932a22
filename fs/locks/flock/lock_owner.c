#include "fs/locks/flock/lock_owner.h"

#include "fs/locks/cluster/target.h"
#include "fs/locks/flock/lease_lock.h"
#include "fs/locks/flock/lock_owner_ranges.h"
#include "fs/locks/flock/lock_owner_saved.h"
#include "fs/locks/flock/owner_index.h"
#include "fs/state/fuse/reply.h"
#include "raftstore/base/buf.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

struct lock_file *lock_owner_releasing(const struct fs *fs, struct bytes owner)
{
    const struct lock_release *release;
    HASH_FIND(hh, fs->flock->releases_by_text, owner.data, owner.size, release);
    return release != NULL ? release->file : NULL;
}

static struct lock_owner *find_text(const struct fs *fs, struct bytes text)
{
    struct lock_owner *l;
    HASH_FIND(hh, fs->flock->lock_owners_by_text, text.data, text.size, l);
    return l;
}

struct lock_owner *lock_owner_with_text(const struct fs *fs, struct bytes text)
{
    struct lock_owner *l = find_text(fs, text);
    return l != NULL && l->handle == NULL ? l->covers : l;
}

bool lock_owner_is_closed(const struct fs *fs, struct bytes owner)
{
    return lock_owner_releasing(fs, owner) != NULL ||
           (owner_is_of(&fs->namer, owner) && lock_owner_with_text(fs, owner) == NULL);
}

struct lock_owner *lock_owner_find_holder(const struct fs *fs, struct bytes text)
{
    struct lock_owner *l = lock_owner_with_text(fs, text);
    if (l != NULL && !lock_owner_holds(l))
        l = l->covers;
    return l != NULL && l->handle != NULL && lock_owner_holds(l) ? l : NULL;
}

void lock_owner_set_text(struct lock_owner *l, char *text)
{
    struct fs *fs = l->file->fs;
    if (l->text != NULL && find_text(fs, bytes_str(l->text)) == l) {
        assert(fs->flock->lock_owners_by_text != NULL);
        HASH_DELETE(hh, fs->flock->lock_owners_by_text, l);
    }
    free(l->text);
    l->text = text;
    /* An owner that shares another's hold also shares its owner string, so only that other owner is
     * in the hash table. */
    if (text != NULL && l->covered_by == NULL && find_text(fs, bytes_str(text)) == NULL)
        HASH_ADD_KEYPTR(hh, fs->flock->lock_owners_by_text, l->text, strlen(l->text), l);
}

struct target lock_owner_target(const struct lock_owner *l)
{
    uint64_t file_id = l->granted_file_id != 0 ? l->granted_file_id : l->file->file_id;
    return (struct target){l->path, l->parent_id, file_id, false};
}

void lock_owner_granted_on(struct lock_owner *l, uint64_t file_id)
{
    if (file_id == 0 || file_id == lock_owner_target(l).file_id)
        return;
    l->granted_file_id = file_id;
    lock_owner_changed(l);
}

/* ---- Links ---- */

static bool is_linked(const struct lock_owner *l, const struct handle *h)
{
    const struct lock_owner *other;
    FOREACH_LINKED_OWNER(other, h) {
        if (other == l)
            return true;
    }
    return false;
}

static void add_link(struct lock_owner *l, struct handle *h)
{
    struct lock_link *link = xmalloc(sizeof *link);
    *link = (struct lock_link){.owner = l, .handle = h};
    TAILQ_INSERT_TAIL(&l->links, link, in_owner);
    LIST_INSERT_HEAD(&h->links, link, in_handle);
    lock_owner_changed(l);
}

static void remove_link(struct lock_owner *l, struct lock_link *link)
{
    TAILQ_REMOVE(&l->links, link, in_owner);
    LIST_REMOVE(link, in_handle);
    free(link);
    l->handle = TAILQ_EMPTY(&l->links) ? NULL : TAILQ_FIRST(&l->links)->handle;
    lock_owner_changed(l);
}

static void remove_additional_links(struct lock_owner *l)
{
    while (lock_owner_has_several_links(l))
        remove_link(l, TAILQ_LAST(&l->links, lock_link_list));
}

void lock_owner_link(struct lock_owner *l, struct handle *h)
{
    if (is_linked(l, h))
        return;
    assert(l->handle != NULL && !h->closed);
    add_link(l, h);
    if (l->ranges.n == 0 && !l->lost)
        remove_link(l, TAILQ_FIRST(&l->links));
}

bool lock_owner_unlink(struct lock_link *link)
{
    bool has_others = lock_owner_has_several_links(link->owner);
    if (has_others)
        remove_link(link->owner, link);
    return has_others;
}

void lock_owner_each_handle(const struct lock_owner *l, void (*visit)(struct handle *h))
{
    const struct lock_link *link;
    TAILQ_FOREACH(link, &l->links, in_owner)
        visit(link->handle);
}

bool lock_owner_uses_inode(const struct lock_owner *l, const struct inode *inode)
{
    const struct lock_link *link;
    TAILQ_FOREACH(link, &l->links, in_owner) {
        if (link->handle->inode == inode)
            return true;
    }
    return false;
}

/* ---- The owner for a request ---- */

/* A lost owner stays with its links.  Any other descriptor gets a new owner, whose locks survive the
 * close of the lost descriptors. */
static bool is_joinable(const struct lock_owner *l, uint64_t kernel_owner)
{
    bool is_lost = (l->lost && l->notice != NOTICE_NONE) ||
                   (lock_owner_locks_lease(l) && lease_is_over(l->adopted));
    return l->kind == LOCK_OWNER_FCNTL && l->kernel_owner == kernel_owner && !l->is_closed &&
           !is_lost;
}

/* Return the lease of this mount that the descriptor was opened on, or NULL. */
static struct lease *opened_lease(const struct handle *h)
{
    return inode_is_lease(h->inode) ? leases_find(&h->fs->leases, h->inode->id) : NULL;
}

/* Find the fcntl owner that a process has on the descriptor's file through other descriptors.  The
 * owners of a renamed lease keep its old path, which neither leads to them nor is locked by them. */
static struct lock_owner *find_on_file(const struct handle *h, uint64_t kernel_owner)
{
    const struct lease *lease = opened_lease(h);
    const struct lock_file *f = lock_file_of(h->fs, h->inode);
    struct lock_owner *l, *unused = NULL;
    for (l = lease != NULL ? LIST_FIRST(&lease->lockers) : NULL; l != NULL;
         l = LIST_NEXT(l, in_lease)) {
        if (is_joinable(l, kernel_owner))
            return l;
    }
    for (l = f != NULL ? LIST_FIRST(&f->fcntl) : NULL; l != NULL; l = LIST_NEXT(l, in_fcntl)) {
        bool has_left = lock_owner_locks_lease(l) && f->file_id == 0 &&
                        strcmp(l->adopted->at->path, h->inode->path) != 0;
        if (!is_joinable(l, kernel_owner) || has_left)
            continue;
        if (lock_owner_is_in_use(l))
            return l;
        unused = unused != NULL ? unused : l;
    }
    return unused;
}

static struct lock_owner *
find_linked(const struct handle *h, enum lock_owner_kind kind, uint64_t kernel_owner)
{
    struct lock_owner *l, *unused = NULL;
    FOREACH_LINKED_OWNER(l, h) {
        if (l->kind != kind || l->is_closed ||
            (kind == LOCK_OWNER_FCNTL && l->kernel_owner != kernel_owner))
            continue;
        if (lock_owner_is_in_use(l))
            return l;
        unused = unused != NULL ? unused : l;
    }
    return unused;
}

struct lock_owner *
lock_owner_find(const struct handle *h, enum lock_owner_kind kind, uint64_t kernel_owner)
{
    struct lock_owner *own = find_linked(h, kind, kernel_owner);
    if (kind == LOCK_OWNER_FLOCK || h->lost || (own != NULL && lock_owner_is_in_use(own)))
        return own;
    struct lock_owner *other = find_on_file(h, kernel_owner);
    return own == NULL || (other != NULL && lock_owner_is_in_use(other)) ? other : own;
}

/* Return true if the descriptor was opened on a lease that has ended.  Another client's exclusive
 * lease counts too, because this mount gets no lock on it while it lasts. */
static bool has_opened_ended_lease(const struct handle *h)
{
    const struct lease *lease = opened_lease(h);
    if (lease != NULL)
        return !lease->left && lease_is_over(lease);
    return inode_is_lease(h->inode) && h->inode->file_id == 0 && !h->inode->is_shared;
}

struct lock_owner *
lock_owner_find_to_release(const struct handle *h, enum lock_owner_kind kind, uint64_t kernel_owner)
{
    if (referent_is_removed(h) || (handle_lease(h) != NULL && lease_is_over(h->lease)))
        return find_linked(h, kind, kernel_owner);
    struct lock_owner *l = lock_owner_find(h, kind, kernel_owner);
    bool is_other_file =
        l != NULL && has_opened_ended_lease(h) && !lock_owner_uses_inode(l, h->inode);
    return is_other_file ? find_linked(h, kind, kernel_owner) : l;
}

/* ---- State ---- */

void lock_owner_changed(struct lock_owner *l)
{
    saved_changed(&l->file->fs->saved, &l->saved);
}

void lock_owner_set(struct lock_owner *l, uint64_t start, uint64_t end, enum range_mode mode)
{
    lock_owner_ranges_set(l, start, end, mode);
    if (l->ranges.n == 0 && l->replacement == REPLACEMENT_DONE)
        l->replacement = REPLACEMENT_NONE;
    lock_owner_changed(l);
    if (l->ranges.n == 0 && !l->lost)
        remove_additional_links(l);
}

static char *make_text(struct fs *fs, enum lock_owner_kind kind, struct process_id process)
{
    struct buf text = BUF_INIT;
    buf_printf(&text, "%s/%s/s%08" PRIx32 "/%s/%" PRIx64, fs->namer.host, fs->namer.boot,
               fs->namer.nonce, kind == LOCK_OWNER_FLOCK ? "flock" : "fcntl",
               ++fs->n_lock_owners_made);
    owner_add_container(&text, process_container(fs->processes, process));
    char *copy = xasprintf("%.*s", (int)text.size, (const char *)text.data);
    buf_deinit(&text);
    return copy;
}

/* Add a lock owner to the lists of its file. */
static void file_join(struct lock_owner *l)
{
    LIST_INSERT_HEAD(&l->file->lock_owners, l, in_file);
    if (l->kind == LOCK_OWNER_FCNTL)
        LIST_INSERT_HEAD(&l->file->fcntl, l, in_fcntl);
}

static void file_leave(struct lock_owner *l)
{
    LIST_REMOVE(l, in_file);
    if (l->kind == LOCK_OWNER_FCNTL)
        LIST_REMOVE(l, in_fcntl);
}

struct lock_owner *lock_owner_alloc(struct fs *fs,
                                    const struct target *target,
                                    enum lock_owner_kind kind,
                                    uint64_t kernel_owner)
{
    struct lock_owner *l = xcalloc(1, sizeof *l);
    l->n_refs = 1;
    l->kind = kind;
    l->kernel_owner = kernel_owner;
    l->path = xstrdup(target->path);
    l->parent_id = target->parent_id;
    l->file = lock_file_get(fs, target);
    lock_file_ref(l->file);
    lock_owner_ranges_init(l);
    TAILQ_INIT(&l->links);
    TAILQ_INIT(&l->requests);
    saved_begin(&fs->saved, &l->saved, &lock_owner_saved_type, 0);
    return l;
}

void lock_owner_attach(struct lock_owner *l)
{
    assert(l->handle != NULL);
    file_join(l);
    add_link(l, l->handle);
    owner_index_add(l);
    if (l->lost)
        LIST_INSERT_HEAD(&l->file->fs->flock->lost_owners, l, in_lost);
}

void lock_owner_set_lost(struct lock_owner *l, bool is_lost)
{
    if (l->handle != NULL && is_lost && !l->lost)
        LIST_INSERT_HEAD(&l->file->fs->flock->lost_owners, l, in_lost);
    if (l->handle != NULL && !is_lost && l->lost)
        LIST_REMOVE(l, in_lost);
    l->lost = is_lost;
    lock_owner_changed(l);
}

void lock_owner_notify(struct lock_owner *l, enum loss_notice notice)
{
    l->notice = notice > l->notice ? notice : l->notice;
    lock_owner_changed(l);
}

struct lock_owner *lock_owner_new(struct handle *h,
                                  enum lock_owner_kind kind,
                                  uint64_t kernel_owner,
                                  struct process_id caller)
{
    struct target target = target_of_inode(h->inode);
    struct lock_owner *l = lock_owner_alloc(h->fs, &target, kind, kernel_owner);
    l->scope = h->referent.scope;
    l->handle = h;
    lock_owner_set_text(l, make_text(h->fs, kind, caller));
    l->number = h->fs->n_lock_owners_made;
    l->ranges.counter = &h->fs->flock->n_held[kind];
    lock_owner_attach(l);
    return l;
}

/* Return true if the owner has a valid hold of its own on the whole file. */
static bool can_cover(const struct lock_owner *l)
{
    return l->adopted == NULL && l->covered_by == NULL && byte_ranges_all(&l->ranges) && !l->lost;
}

struct lock_owner *lock_owner_find_covering(const struct handle *h,
                                            enum lock_owner_kind kind,
                                            struct process_id process)
{
    struct lock_owner *l;
    FOREACH_LINKED_OWNER(l, h) {
        if (l->kind != kind && can_cover(l) && process.pid != 0 &&
            process_equal(l->process, process))
            return l;
    }
    return NULL;
}

void lock_owner_cover(struct lock_owner *l, struct lock_owner *on)
{
    /* At most two owners share a hold; they never form a chain. */
    assert(l != on);
    assert(l->covered_by == NULL && l->covers == NULL);
    assert(on->covered_by == NULL && on->covers == NULL);
    l->covered_by = on;
    lock_owner_ref(on);
    on->covers = l;
    lock_owner_set_text(l, xstrdup(on->text));
    /* After a daemon restart, `l` may have been restored before `on` and have taken the hash table
     * entry of their shared owner string. Give the entry to `on`. */
    if (find_text(l->file->fs, bytes_str(on->text)) == NULL)
        lock_owner_set_text(on, xstrdup(on->text));
    free(l->path);
    l->path = xstrdup(on->path);
    l->parent_id = on->parent_id;
    l->granted_file_id = on->granted_file_id;
    l->scope = on->scope == SCOPE_FILE_BY_NAME ? on->scope : l->scope;
    l->token = on->token;
    lock_owner_changed(l);
}

void lock_owner_uncover(struct lock_owner *l)
{
    struct lock_owner *on = l->covered_by;
    if (on == NULL)
        return;
    assert(on->covers == l);
    l->covered_by = NULL;
    on->covers = NULL;
    lock_owner_unref(on);
    lock_owner_reset_text(l);
}

void lock_owner_unlock_lease(struct lock_owner *l)
{
    struct lease *lease = l->adopted;
    if (!lock_owner_locks_lease(l))
        return;
    lock_owner_set(l, 0, RANGE_END, RANGE_NONE);
    l->ranges.counter = &l->file->fs->flock->n_held[l->kind];
    l->adopted = NULL;
    LIST_REMOVE(l, in_lease);
    if (!lease_is_locked(lease))
        auto_renew_lock_changed(lease);
    lease_lock_wake(l->file->fs, lease);
    lease_unref(lease);
}

void lock_owner_detach(struct lock_owner *l)
{
    assert(l->handle != NULL);
    lock_owner_unlock_lease(l);
    byte_ranges_uncount(&l->ranges);
    file_leave(l);
    owner_index_remove(l);
    if (l->lost)
        LIST_REMOVE(l, in_lost);
    remove_additional_links(l);
    remove_link(l, TAILQ_FIRST(&l->links));
    lock_owner_unref(l);
}

void lock_owners_forget(struct handle *h)
{
    while (!LIST_EMPTY(&h->links))
        lock_owner_detach(LIST_FIRST(&h->links)->owner);
}

void lock_owner_ref(struct lock_owner *l)
{
    assert(l->n_refs > 0);
    l->n_refs++;
}

void lock_owner_unref(struct lock_owner *l)
{
    assert(l->n_refs > 0);
    if (--l->n_refs > 0)
        return;
    /* Each pending request holds a reference, and so does an owner that shares this one's hold. */
    assert(TAILQ_EMPTY(&l->requests) && l->covers == NULL);
    lock_owner_unlock_lease(l);
    saved_end(&l->file->fs->saved, &l->saved);
    lock_owner_set_text(l, NULL);
    if (l->covered_by != NULL) {
        assert(l->covered_by->covers == l);
        l->covered_by->covers = NULL;
        lock_owner_unref(l->covered_by);
    }
    lock_file_unref(l->file);
    byte_ranges_deinit(&l->ranges);
    free(l->successors);
    free(l->path);
    free(l);
}

void lock_owner_reset_text(struct lock_owner *l)
{
    lock_owner_set_text(l, make_text(l->file->fs, l->kind, l->process));
    l->granted_file_id = 0;
    lock_owner_changed(l);
}

void lock_owner_set_process(struct lock_owner *l, uid_t uid, struct process_id process)
{
    struct lineage lineage;
    if (l->origin.ticks == 0 && (l->ranges.n == 0 || l->process.pid == 0 || l->adopted != NULL)) {
        l->origin = job_origin_now(process.pid);
        lock_owner_changed(l);
    }
    if (l->uid == uid && process_equal(l->process, process))
        return;
    lock_owner_changed(l);
    l->uid = uid;
    if (process_equal(l->process, process))
        return;
    if (l->process.pid != 0 && process.pid != 0)
        l->origin.session = process_job_of(process).session;
    l->process = process;
    free(l->successors);
    /* Even if the ancestors cannot be read, the process itself must get the signal for a lost lock
     * (mount option lost=). */
    if (process.pid == 0 || !process_lineage(l->file->fs->processes, process, &lineage))
        lineage = (struct lineage){.n_successors = process.pid != 0, .ids = {process}};
    l->n_successors = lineage.n_successors;
    l->successors = process.pid != 0
                        ? xmemdup(lineage.ids, lineage.n_successors * sizeof l->successors[0])
                        : NULL;
    if (l->handle != NULL)
        owner_index_update(l);
}

bool lock_owner_holds(const struct lock_owner *l)
{
    return l->adopted == NULL && l->ranges.n > 0;
}

bool lock_owner_check(struct lock_owner *l)
{
    if (l->adopted != NULL)
        return lease_check(l->adopted);
    /* An owner without ranges is valid unless it, or the owner that shares its hold, has lost its
     * locks. */
    if (l->ranges.n == 0)
        return !l->lost && (l->covers == NULL || lock_owner_check(l->covers));
    if (!l->lost && client_session_live(l->file->fs->client))
        return true;
    lock_owner_notify(l, NOTICE_REPORTED);
    return false;
}

bool lock_owner_authorized(const struct lock_owner *l, uid_t uid, const struct lineage *caller)
{
    const struct fs *fs = l->file->fs;
    if (l->uid != uid)
        return false;
    return l->n_successors == 0
               ? fs->options->unseen_by_uid
               : successors_authorize(fs->processes, l->successors, l->n_successors, caller);
}

static bool has_locked_name(const struct lock_owner *l, const struct target *name)
{
    return l->scope != SCOPE_FILE && l->place != PLACE_MOVED &&
           target_same_name(lock_owner_target(l), *name);
}

/* Prefer the lock of a name to that of a file.
 * @name: if not NULL, the owner must have locked this name. */
static struct lock_owner *find_authorized(const struct lock_file *f,
                                          const struct target *name,
                                          uid_t uid,
                                          const struct lineage *caller)
{
    struct lock_owner *of_file = NULL;
    FOREACH_OWNER(l, f) {
        if (!lock_owner_holds(l) || (l->scope != SCOPE_FILE_OR_NAME && of_file != NULL))
            continue;
        if ((name != NULL && !has_locked_name(l, name)) || !lock_owner_authorized(l, uid, caller))
            continue;
        if (l->scope == SCOPE_FILE_OR_NAME)
            return l;
        of_file = l;
    }
    return of_file;
}

/* Find an owner that holds `name` through a descriptor of a removed file. */
static struct lock_owner *find_authorized_former(const struct fs *fs,
                                                 const struct target *name,
                                                 uid_t uid,
                                                 const struct lineage *caller)
{
    const struct inode *i = inode_free_lock_at(&fs->inodes, name->path);
    if (i == NULL || i->former_file_id == 0)
        return NULL;
    for (const struct lock_file *f = fs->flock->lock_files; f != NULL; f = f->hh.next) {
        struct lock_owner *l = f->file_id != 0 ? find_authorized(f, name, uid, caller) : NULL;
        if (l != NULL && (f->file_id == i->former_file_id ||
                          target_same_name(target_of_inode(l->handle->inode), *name)))
            return l;
    }
    return NULL;
}

struct lock_owner *lock_owner_find_authorized(struct fs *fs,
                                              const struct target *target,
                                              uid_t uid,
                                              const struct lineage *caller)
{
    struct lock_file *f = lock_file_find(fs, target);
    if (target->file_id == 0 && lock_file_first(f) == NULL)
        f = lock_file_of(fs, inode_free_lock_at(&fs->inodes, target->path));
    /* These come first, because releasing any other owner can hide the inode that leads to them. */
    struct lock_owner *l =
        target->file_id == 0 ? find_authorized_former(fs, target, uid, caller) : NULL;
    if (l == NULL)
        l = find_authorized(f, NULL, uid, caller);
    return l;
}

struct lock_owner *lock_owner_of_handle(const struct handle *h)
{
    struct lock_owner *l;
    FOREACH_LINKED_OWNER(l, h) {
        if (lock_owner_holds(l))
            return l;
    }
    return NULL;
}

struct lock_owner *lock_owner_of_change(const struct fuse_request *r,
                                        const struct inode *inode,
                                        const struct handle *h)
{
    if (h != NULL)
        return lock_owner_of_handle(h);
    struct lock_file *f = lock_file_of(r->fs, inode);
    struct lock_owner *l;
    struct lineage caller;
    if (f == NULL)
        return NULL;
    fuse_request_lineage(r, &caller);
    if ((l = lock_owner_of_lease_inode(r->fs, inode, r->caller.uid, &caller)) != NULL)
        return l;
    LIST_FOREACH(l, &f->lock_owners, in_file) {
        if (lock_owner_holds(l) && !l->lost && lock_owner_authorized(l, r->caller.uid, &caller))
            return l;
    }
    return NULL;
}

struct lock_owner *lock_owner_of_lease_inode(struct fs *fs,
                                             const struct inode *inode,
                                             uid_t uid,
                                             const struct lineage *caller)
{
    FOREACH_OWNER(l, inode_is_lease(inode) ? lock_file_of(fs, inode) : NULL) {
        if (lock_owner_holds(l) && lock_owner_uses_inode(l, inode) &&
            lock_owner_authorized(l, uid, caller))
            return l;
    }
    return NULL;
}

/* Move a lock owner to the lock_file of `target`. A detached owner is in no list. */
static void follow(struct lock_owner *l, const struct target *target)
{
    struct lock_file *old = l->file;
    if (l->handle != NULL)
        file_leave(l);
    l->file = lock_file_get(old->fs, target);
    lock_file_ref(l->file);
    if (l->handle != NULL)
        file_join(l);
    lock_owner_changed(l);
    lock_file_unref(old);
}

/* Return true if the owner's holds move with the file that this mount is renaming. An owner whose
 * hold another owner shares keeps that hold in the cluster after unlocking. */
static bool moves_with_rename(const struct lock_owner *l)
{
    return l->file->is_moving && (lock_owner_holds(l) || l->covers != NULL);
}

void lock_owners_leave_name(struct lock_file *name)
{
    FOREACH_OWNER(l, name) {
        if (l->scope == SCOPE_FILE_BY_NAME && moves_with_rename(l)) {
            l->scope = SCOPE_FILE;
            lock_owner_changed(l);
        }
    }
}

/* Every descriptor that carries a lock must reach the locked file after a rename. */
static void bind_links(const struct lock_owner *l, uint64_t file_id)
{
    const struct lock_link *link;
    TAILQ_FOREACH(link, &l->links, in_owner) {
        struct inode *inode = link->handle->inode;
        if (inode->file_id != 0)
            continue;
        referent_bind(inode, file_id);
        fs_notify_attr_changed(l->file->fs, inode->number);
    }
}

void lock_owners_bind(struct fs *fs, const struct target *name, const struct target *file)
{
    struct lock_file *f = lock_file_find(fs, name);
    struct lock_owner *l, *next;
    if (f == NULL)
        return;
    lock_file_ref(f);
    LIST_FOREACH(l, &f->lock_owners, in_file) {
        if (moves_with_rename(l) || l->handle->inode->file_id == file->file_id)
            bind_links(l, file->file_id);
    }
    /* All owners on a bound inode follow, so that a process keeps one fcntl owner per file. */
    LIST_FOREACH_SAFE(l, &f->lock_owners, in_file, next) {
        if (l->handle->inode->file_id != file->file_id && !moves_with_rename(l))
            continue;
        follow(l, file);
        if (l->covered_by != NULL && l->covered_by->handle == NULL)
            follow(l->covered_by, file);
    }
    lock_file_unref(f);
}

bool lock_owners_on_inode(const struct fs *fs, const struct inode *inode)
{
    FOREACH_OWNER(l, lock_file_of(fs, inode)) {
        if (lock_owner_holds(l) && (inode->file_id != 0 || lock_owner_uses_inode(l, inode)))
            return true;
    }
    return false;
}

bool lock_owners_keep_inode(const struct fs *fs, const struct inode *inode, const char *path)
{
    if (inode == NULL || inode->file_id != 0 || strcmp(inode->path, path) == 0 ||
        leases_find(&fs->leases, inode->id) != NULL)
        return false;
    /* An owner keeps its token after an unlock, so its next lock is on the same name. */
    FOREACH_OWNER(l, lock_file_of(fs, inode)) {
        if ((lock_owner_holds(l) || l->token != 0) && lock_owner_uses_inode(l, inode))
            return true;
    }
    return false;
}

static bool has_target(const struct lock_owner *l, const struct target *target)
{
    return l->parent_id == target->parent_id && l->file->file_id == target->file_id &&
           strcmp(l->path, target->path) == 0;
}

void lock_owner_retarget(struct lock_owner *l, const struct handle *h)
{
    struct target target = target_of_inode(h->inode);
    l->place = PLACE_SAME;
    if (l->scope == h->referent.scope && l->granted_file_id == 0 && has_target(l, &target))
        return;
    l->granted_file_id = 0;
    free(l->path);
    l->path = xstrdup(target.path);
    l->parent_id = target.parent_id;
    l->scope = h->referent.scope;
    follow(l, &target);
}
