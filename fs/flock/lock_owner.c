#include "fs/flock/lock_owner.h"

#include "fs/cluster/target.h"
#include "fs/compat/core/features.h"
#include "fs/compat/flock/lease_adoption.h"
#include "fs/flock/lock_owner_ranges.h"
#include "fs/flock/lock_owner_saved.h"
#include "fs/flock/owner_index.h"
#include "fs/fuse/reply.h"
#include "raftstore/base/buf.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

struct lock_file *lock_owner_releasing(const struct fs *fs, struct bytes owner)
{
    const struct lock_release *release;
    HASH_FIND(hh, fs->releases_by_text, owner.data, owner.size, release);
    return release != NULL ? release->file : NULL;
}

static struct lock_owner *find_text(const struct fs *fs, struct bytes text)
{
    struct lock_owner *l;
    HASH_FIND(hh, fs->lock_owners_by_text, text.data, text.size, l);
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
        assert(fs->lock_owners_by_text != NULL);
        HASH_DELETE(hh, fs->lock_owners_by_text, l);
    }
    free(l->text);
    l->text = text;
    /* An owner that shares another's hold also shares its owner string, so only that other owner is
     * in the hash table. */
    if (text != NULL && l->covered_by == NULL && find_text(fs, bytes_str(text)) == NULL)
        HASH_ADD_KEYPTR(hh, fs->lock_owners_by_text, l->text, strlen(l->text), l);
}

struct target lock_owner_target(const struct lock_owner *l)
{
    uint64_t file_id = l->granted_file_id != 0 ? l->granted_file_id : l->file->file_id;
    return l->by_path ? (struct target){.path = l->path}
                      : (struct target){l->path, l->parent_id, file_id, false};
}

void lock_owner_granted_on(struct lock_owner *l, uint64_t file_id)
{
    if (file_id == 0 || file_id == lock_owner_target(l).file_id)
        return;
    l->granted_file_id = file_id;
    lock_owner_changed(l);
}

bool lock_owner_has_used(const struct lock_owner *l, const struct handle *h)
{
    size_t i = 0;
    while (i < l->n_used && l->used[i] != h->number)
        i++;
    return i < l->n_used;
}

/* A lost owner stays with the descriptors that it has used.  Any other descriptor gets a new owner,
 * whose locks survive the close of the lost descriptors. */
static struct lock_owner *lock_owner_find_fcntl(const struct handle *h, uint64_t kernel_owner)
{
    struct lock_file *f = lock_file_of(h->fs, h->inode);
    struct lock_owner *l;
    if (f == NULL)
        return NULL;
    LIST_FOREACH(l, &f->fcntl, in_fcntl) {
        bool is_lost = (l->lost && l->notice != NOTICE_NONE) ||
                       (lock_owner_locks_lease(l) && lease_is_over(l->adopted));
        if (l->kernel_owner != kernel_owner || l->is_closed)
            continue;
        if (lock_owner_has_used(l, h) || !(h->lost || is_lost))
            return l;
    }
    return NULL;
}

/* The path of a renamed lease does not lead to its lock owners, which keep the old one. */
static struct lock_owner *lock_owner_find_on_lease(const struct handle *h, uint64_t kernel_owner)
{
    const struct lease *lease =
        inode_is_lease(h->inode) ? leases_find(&h->fs->leases, h->inode->id) : NULL;
    struct lock_owner *l;
    if (lease == NULL || h->lost || lease_is_over(lease))
        return NULL;
    LIST_FOREACH(l, &lease->lockers, in_lease) {
        if (l->kind == LOCK_OWNER_FCNTL && l->kernel_owner == kernel_owner && !l->is_closed)
            return l;
    }
    return NULL;
}

struct lock_owner *
lock_owner_find(const struct handle *h, enum lock_owner_kind kind, uint64_t kernel_owner)
{
    struct lock_owner *l;
    LIST_FOREACH(l, &h->lock_owners, in_handle) {
        if (l->kind == kind && !l->is_closed &&
            (kind == LOCK_OWNER_FLOCK || l->kernel_owner == kernel_owner))
            return l;
    }
    if (kind != LOCK_OWNER_FCNTL)
        return NULL;
    l = lock_owner_find_fcntl(h, kernel_owner);
    return l != NULL ? l : lock_owner_find_on_lease(h, kernel_owner);
}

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
    TAILQ_INIT(&l->requests);
    saved_begin(&fs->saved, &l->saved, &lock_owner_saved_type, 0);
    return l;
}

void lock_owner_attach(struct lock_owner *l)
{
    assert(l->handle != NULL);
    file_join(l);
    LIST_INSERT_HEAD(&l->handle->lock_owners, l, in_handle);
    owner_index_add(l);
    if (l->lost)
        LIST_INSERT_HEAD(&l->file->fs->lost_owners, l, in_lost);
}

void lock_owner_set_lost(struct lock_owner *l, bool is_lost)
{
    if (l->handle != NULL && is_lost && !l->lost)
        LIST_INSERT_HEAD(&l->file->fs->lost_owners, l, in_lost);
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
    if (lock_owner_may_adopt(h, kind)) {
        lock_owner_adopt(l, h->lease);
    } else {
        l->ranges.counter = &h->fs->n_held[kind];
    }
    lock_owner_attach(l);
    return l;
}

void lock_owner_use_handle(struct lock_owner *l, struct handle *h)
{
    struct handle *old = l->latest;
    if (h == l->handle || h == old)
        return;
    if (!lock_owner_has_used(l, h)) {
        ARRAY_RESERVE(l->used, l->n_used, l->n_used_alloc);
        l->used[l->n_used++] = h->number;
    }
    handle_ref(h);
    l->latest = h;
    lock_owner_changed(l);
    if (old != NULL)
        handle_unref(l->file->fs, old);
}

void lock_owner_each_handle(const struct lock_owner *l, void (*visit)(struct handle *h))
{
    if (l->handle != NULL)
        visit(l->handle);
    for (size_t i = 0; i < l->n_used; i++) {
        struct handle *h = handle_find(l->file->fs, l->used[i]);
        if (h != NULL && !h->closed)
            visit(h);
    }
}

bool lock_owner_move(struct lock_owner *l)
{
    struct handle *h = l->latest;
    if (h == NULL || h->closed)
        return false;
    assert(l->handle != NULL && l->handle != h);
    LIST_REMOVE(l, in_handle);
    LIST_INSERT_HEAD(&h->lock_owners, l, in_handle);
    l->handle = h;
    l->latest = NULL;
    lock_owner_changed(l);
    handle_unref(l->file->fs, h); /* The kernel's reference keeps `h` alive. */
    return true;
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
    LIST_FOREACH(l, &h->lock_owners, in_handle) {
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
    l->by_path = on->by_path;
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
    l->ranges.counter = &l->file->fs->n_held[l->kind];
    l->adopted = NULL;
    lease->n_adopters--;
    LIST_REMOVE(l, in_lease);
    if (!lease_is_locked(lease))
        auto_renew_lock_changed(lease);
    l->file->fs->wake_lease_waiters(l->file->fs, lease);
    lease_unref(lease);
}

void lock_owner_detach(struct lock_owner *l)
{
    assert(l->handle != NULL);
    lock_owner_unlock_lease(l);
    byte_ranges_uncount(&l->ranges);
    file_leave(l);
    LIST_REMOVE(l, in_handle);
    owner_index_remove(l);
    if (l->lost)
        LIST_REMOVE(l, in_lost);
    l->handle = NULL;
    lock_owner_changed(l);
    lock_owner_unref(l);
}

void lock_owners_forget(struct handle *h)
{
    struct lock_owner *l;
    while ((l = LIST_FIRST(&h->lock_owners)) != NULL)
        lock_owner_detach(l);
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
    if (l->adopted != NULL) {
        assert(l->adopted->n_adopters > 0);
        l->adopted->n_adopters--;
        lease_unref(l->adopted);
    }
    if (l->covered_by != NULL) {
        assert(l->covered_by->covers == l);
        l->covered_by->covers = NULL;
        lock_owner_unref(l->covered_by);
    }
    if (l->latest != NULL)
        handle_unref(l->file->fs, l->latest);
    lock_file_unref(l->file);
    byte_ranges_deinit(&l->ranges);
    free(l->used);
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
    for (const struct lock_file *f = fs->lock_files; f != NULL; f = f->hh.next) {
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
    /* Below level 4, a directory gets a new ID when it ceases to be a lease. */
    for (f = cluster_lacks_ids(fs) ? fs->lock_files : NULL; f != NULL && l == NULL;
         f = f->hh.next) {
        if (f->file_id == 0 && target->file_id == 0)
            l = find_authorized(f, target, uid, caller);
    }
    return l;
}

/* Return an fcntl owner that holds a lock through `h`, but is attached to another descriptor. */
static struct lock_owner *holder_that_used(const struct handle *h)
{
    FOREACH_OWNER(l, lock_file_of(h->fs, h->inode)) {
        if (lock_owner_holds(l) && !l->lost && lock_owner_has_used(l, h))
            return l;
    }
    return NULL;
}

struct lock_owner *lock_owner_of_handle(const struct handle *h)
{
    struct lock_owner *l;
    LIST_FOREACH(l, &h->lock_owners, in_handle) {
        if (lock_owner_holds(l))
            return l;
    }
    /* A descriptor of a lease refers to the name once it has locked it, also if its fcntl owner is
     * attached to another descriptor. */
    return inode_is_lease(h->inode) ? holder_that_used(h) : NULL;
}

struct lock_owner *lock_owner_of_change(const struct fuse_request *r,
                                        const struct inode *inode,
                                        const struct handle *h)
{
    struct lock_file *f = lock_file_of(r->fs, inode);
    struct lock_owner *l = h != NULL ? lock_owner_of_handle(h) : NULL;
    struct lineage caller;
    if (l != NULL || f == NULL)
        return l;
    if (h != NULL)
        return holder_that_used(h);
    fuse_request_lineage(r, &caller);
    if ((l = lock_owner_of_lease_inode(r->fs, inode, r->caller.uid, &caller)) != NULL)
        return l;
    LIST_FOREACH(l, &f->lock_owners, in_file) {
        if (lock_owner_holds(l) && !l->lost && lock_owner_authorized(l, r->caller.uid, &caller))
            return l;
    }
    return NULL;
}

bool lock_owner_uses_inode(const struct lock_owner *l, const struct inode *inode)
{
    for (size_t i = 0; i < l->n_used; i++) {
        const struct handle *h = handle_find(l->file->fs, l->used[i]);
        if (h != NULL && h->inode == inode)
            return true;
    }
    return l->handle->inode == inode;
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

void lock_owners_bind(struct fs *fs, const struct target *name, const struct target *file)
{
    struct lock_file *f = lock_file_find(fs, name);
    struct lock_owner *l, *next;
    if (f == NULL)
        return;
    lock_file_ref(f);
    LIST_FOREACH(l, &f->lock_owners, in_file) {
        if (moves_with_rename(l) && l->handle->inode->file_id == 0) {
            referent_bind(l->handle->inode, file->file_id);
            fs_notify_attr_changed(fs, l->handle->inode->number);
        }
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
        if (lock_owner_holds(l) && (l->handle->inode == inode || inode->file_id != 0))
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
    if (l->scope == h->referent.scope && l->granted_file_id == 0 && !l->by_path &&
        has_target(l, &target))
        return;
    l->granted_file_id = 0;
    l->by_path = false;
    free(l->path);
    l->path = xstrdup(target.path);
    l->parent_id = target.parent_id;
    l->scope = h->referent.scope;
    follow(l, &target);
}
