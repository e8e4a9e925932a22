#include "fs/flock/lock_owner.h"

#include "fs/core/target.h"
#include "fs/flock/lock_owner_ranges.h"
#include "fs/flock/lock_owner_record.h"
#include "raftstore/base/buf.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

bool lock_owner_is_releasing(const struct fs *fs, struct bytes owner)
{
    const struct lock_release *release;
    HASH_FIND(hh, fs->releases_by_text, owner.data, owner.size, release);
    return release != NULL;
}

struct locker *locker_with_text(const struct fs *fs, struct bytes text)
{
    struct locker *l;
    HASH_FIND(hh, fs->lockers_by_text, text.data, text.size, l);
    return l != NULL && l->handle == NULL ? l->leaner : l;
}

struct locker *lock_owner_find_holder(const struct fs *fs, struct bytes text)
{
    struct locker *l = locker_with_text(fs, text);
    if (l != NULL && !locker_holds(l))
        l = l->leaner;
    return l != NULL && l->handle != NULL && locker_holds(l) ? l : NULL;
}

void locker_set_text(struct locker *l, char *text)
{
    struct fs *fs = l->file->fs;
    struct locker *other = NULL;
    if (l->by_text) {
        assert(fs->lockers_by_text != NULL);
        HASH_DELETE(hh, fs->lockers_by_text, l);
    }
    free(l->text);
    l->text = text;
    if (text != NULL)
        HASH_FIND(hh, fs->lockers_by_text, text, strlen(text), other);
    /* A covered owner shares the text of the covering owner, and is found through that owner. */
    l->by_text = text != NULL && other == NULL && l->leans == NULL;
    if (l->by_text)
        HASH_ADD_KEYPTR(hh, fs->lockers_by_text, l->text, strlen(l->text), l);
}

void locker_adopt(struct locker *l, struct lease *lease)
{
    assert(l->adopted == NULL);
    l->adopted = lease;
    lease->n_adopters++;
    lease_ref(lease);
}

struct target lock_owner_target(const struct locker *l)
{
    uint64_t file_id = l->granted_file_id != 0 ? l->granted_file_id : l->file->file_id;
    return (struct target){l->path, l->parent_id, file_id, false};
}

void lock_owner_granted_on(struct locker *l, uint64_t file_id)
{
    if (file_id == 0 || file_id == lock_owner_target(l).file_id)
        return;
    l->granted_file_id = file_id;
    locker_changed(l);
}

static struct locker *lock_owner_find_fcntl(const struct handle *h, uint64_t kernel_owner)
{
    struct target target = target_of_inode(h->inode);
    struct lock_file *f = lock_file_find(h->fs, &target);
    struct locker *l;
    if (f == NULL)
        return NULL;
    LIST_FOREACH(l, &f->fcntl, in_fcntl)
    {
        if (l->kernel_owner == kernel_owner)
            return l;
    }
    return NULL;
}

struct locker *locker_find(const struct handle *h, enum locker_kind kind, uint64_t kernel_owner)
{
    struct locker *l;
    LIST_FOREACH(l, &h->lockers, in_handle)
    {

        if (l->kind == kind && (kind == LOCKER_FLOCK || l->kernel_owner == kernel_owner))
            return l;
    }
    return kind == LOCKER_FCNTL ? lock_owner_find_fcntl(h, kernel_owner) : NULL;
}

void locker_changed(struct locker *l)
{
    saved_changed(&l->file->fs->saved, &l->saved);
}

void lock_owner_set(struct locker *l, uint64_t start, uint64_t end, enum range_mode mode)
{
    lock_owner_ranges_set(l, start, end, mode);
    locker_changed(l);
}

static char *make_text(struct fs *fs, enum locker_kind kind)
{
    struct buf text = BUF_INIT;
    buf_printf(&text, "%s/%s/s%08" PRIx32 "/%s/%" PRIx64, fs->namer.host, fs->namer.boot,
               fs->namer.nonce, kind == LOCKER_FLOCK ? "flock" : "fcntl", ++fs->n_lockers_made);
    buf_add(&text, "", 1);
    return (char *)text.data;
}

/* Return true if a new lock owner of this handle may rely on the handle's lease. An open file has
 * only one flock owner; among processes that use fcntl, only the first adopts the lease. */
static bool may_adopt(const struct handle *h, enum locker_kind kind)
{
    const struct locker *l;
    if (handle_lease(h) == NULL || (fs_has_files(h->fs) && h->lease->n_adopters == 0) ||
        !lease_is_live(h->lease))
        return false;
    LIST_FOREACH(l, &h->lockers, in_handle)
    {
        if (l->adopted != NULL && l->kind == kind)
            return false;
    }
    return true;
}

/* Add a lock owner to the lists of its file. */
static void file_join(struct locker *l)
{
    LIST_INSERT_HEAD(&l->file->lockers, l, in_file);
    if (l->kind == LOCKER_FCNTL)
        LIST_INSERT_HEAD(&l->file->fcntl, l, in_fcntl);
}

static void file_leave(struct locker *l)
{
    LIST_REMOVE(l, in_file);
    if (l->kind == LOCKER_FCNTL)
        LIST_REMOVE(l, in_fcntl);
}

struct locker *locker_add_again(struct fs *fs,
                                const struct target *target,
                                enum locker_kind kind,
                                uint64_t kernel_owner)
{
    struct locker *l = xcalloc(1, sizeof *l);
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

void locker_attach(struct locker *l)
{
    assert(l->handle != NULL);
    file_join(l);
    LIST_INSERT_HEAD(&l->handle->lockers, l, in_handle);
}

struct locker *lock_owner_new(struct handle *h, enum locker_kind kind, uint64_t kernel_owner)
{
    struct target target = target_of_inode(h->inode);
    struct locker *l = locker_add_again(h->fs, &target, kind, kernel_owner);
    l->is_of_file = h->is_of_file;
    l->handle = h;
    locker_set_text(l, make_text(h->fs, kind));
    l->number = h->fs->n_lockers_made;
    if (may_adopt(h, kind)) {
        locker_adopt(l, h->lease);
    } else {
        l->ranges.counter = &h->fs->n_held[kind];
    }
    locker_attach(l);
    return l;
}

void locker_through(struct locker *l, struct handle *h)
{
    struct handle *old = l->latest;
    if (h == l->handle || h == old)
        return;
    handle_ref(h);
    l->latest = h;
    locker_changed(l);
    if (old != NULL)
        handle_unref(l->file->fs, old);
}

bool locker_move(struct locker *l)
{
    struct handle *h = l->latest;
    if (h == NULL || h->closed)
        return false;
    assert(l->handle != NULL && l->handle != h);
    LIST_REMOVE(l, in_handle);
    LIST_INSERT_HEAD(&h->lockers, l, in_handle);
    l->handle = h;
    l->latest = NULL;
    locker_changed(l);
    handle_unref(l->file->fs, h); /* The kernel's reference keeps `h` alive. */
    return true;
}

struct locker *
lock_owner_find_covering(const struct handle *h, enum locker_kind kind, struct process_id process)
{
    struct locker *l;
    LIST_FOREACH(l, &h->lockers, in_handle)
    {
        if (l->kind != kind && l->adopted == NULL && l->leans == NULL &&
            byte_ranges_all(&l->ranges) && !l->lost && process.pid != 0 &&
            process_equal(l->process, process))
            return l;
    }
    return NULL;
}

void locker_lean(struct locker *l, struct locker *on)
{
    /* Covering pairs two owners: it never forms a chain. */
    assert(l != on);
    assert(l->leans == NULL && l->leaner == NULL);
    assert(on->leans == NULL && on->leaner == NULL);
    l->leans = on;
    locker_ref(on);
    on->leaner = l;
    bool has_text = l->by_text;
    locker_set_text(l, xstrdup(on->text));
    if (has_text && !on->by_text) /* The covered owner was restored first. */
        locker_set_text(on, xstrdup(on->text));
    free(l->path);
    l->path = xstrdup(on->path);
    l->parent_id = on->parent_id;
    l->granted_file_id = on->granted_file_id;
    l->token = on->token;
    locker_changed(l);
}

void lock_owner_uncover(struct locker *l)
{
    struct locker *on = l->leans;
    if (on == NULL)
        return;
    assert(on->leaner == l);
    l->leans = NULL;
    on->leaner = NULL;
    locker_unref(on);
    locker_rename(l);
}

void lock_owner_detach(struct locker *l)
{
    assert(l->handle != NULL);
    byte_ranges_uncount(&l->ranges);
    file_leave(l);
    LIST_REMOVE(l, in_handle);
    l->handle = NULL;
    locker_changed(l);
    locker_unref(l);
}

void lockers_forget(struct handle *h)
{
    struct locker *l;
    while ((l = LIST_FIRST(&h->lockers)) != NULL)
        lock_owner_detach(l);
}

void locker_ref(struct locker *l)
{
    assert(l->n_refs > 0);
    l->n_refs++;
}

void locker_unref(struct locker *l)
{
    assert(l->n_refs > 0);
    if (--l->n_refs > 0)
        return;
    /* Each request and a covered owner hold a reference. */
    assert(TAILQ_EMPTY(&l->requests) && l->leaner == NULL);
    saved_end(&l->file->fs->saved, &l->saved);
    locker_set_text(l, NULL);
    if (l->adopted != NULL) {
        assert(l->adopted->n_adopters > 0);
        l->adopted->n_adopters--;
        lease_unref(l->adopted);
    }
    if (l->leans != NULL) {
        assert(l->leans->leaner == l);
        l->leans->leaner = NULL;
        locker_unref(l->leans);
    }
    if (l->latest != NULL)
        handle_unref(l->file->fs, l->latest);
    lock_file_unref(l->file);
    byte_ranges_deinit(&l->ranges);
    free(l->heirs);
    free(l->path);
    free(l);
}

void locker_rename(struct locker *l)
{
    locker_set_text(l, make_text(l->file->fs, l->kind));
    l->granted_file_id = 0;
    locker_changed(l);
}

void lock_owner_set_process(struct locker *l, uid_t uid, struct process_id process)
{
    struct lineage lineage;
    if (l->uid == uid && process_equal(l->process, process))
        return;
    locker_changed(l);
    l->uid = uid;
    if (process_equal(l->process, process))
        return;
    l->process = process;
    free(l->heirs);
    l->heirs = NULL;
    l->n_heirs = 0;
    if (process.pid == 0)
        return;
    /* If its ancestors cannot be read, the process itself must still get the lost= signal. */
    if (!process_lineage(l->file->fs->processes, process, &lineage))
        lineage = (struct lineage){.n = 1, .n_heirs = 1, .ids = {process}};
    l->n_heirs = lineage.n_heirs;
    l->heirs = xmemdup(lineage.ids, lineage.n_heirs * sizeof l->heirs[0]);
}

bool locker_holds(const struct locker *l)
{
    return l->adopted == NULL && l->ranges.n > 0;
}

bool locker_check(struct locker *l)
{
    if (l->adopted != NULL)
        return lease_is_live(l->adopted);
    if (l->ranges.n == 0) /* An owner without ranges is as valid as the owner that it covers. */
        return !l->lost && (l->leaner == NULL || locker_check(l->leaner));
    if (!l->lost && client_session_live(l->file->fs->client))
        return true;
    l->told = true;
    locker_changed(l);
    return false;
}

bool lock_owner_authorized(const struct locker *l, uid_t uid, const struct lineage *caller)
{
    const struct fs *fs = l->file->fs;
    if (l->uid != uid)
        return false;
    return l->n_heirs == 0 ? fs->options->unseen_by_uid
                           : heirs_authorise(fs->processes, l->heirs, l->n_heirs, caller);
}

struct locker *lock_owner_find_authorized(struct fs *fs,
                                          const struct target *target,
                                          uid_t uid,
                                          const struct lineage *caller)
{
    struct lock_file *f = lock_file_find(fs, target);
    if (target->file_id == 0 && (f == NULL || LIST_EMPTY(&f->lockers)))
        f = lock_file_at(fs, target->path);
    struct locker *l;
    if (f == NULL)
        return NULL;
    LIST_FOREACH(l, &f->lockers, in_file)
    {
        if (locker_holds(l) && lock_owner_authorized(l, uid, caller))
            return l;
    }
    return NULL;
}

struct locker *lock_owner_of_handle(const struct handle *h)
{
    struct locker *l;
    LIST_FOREACH(l, &h->lockers, in_handle)
    {
        if (locker_holds(l))
            return l;
    }
    return NULL;
}

/* Move a lock owner to the lock_file of `target`. A detached owner is in no list. */
static void follow(struct locker *l, const struct target *target)
{
    struct lock_file *old = l->file;
    if (l->handle != NULL)
        file_leave(l);
    l->file = lock_file_get(old->fs, target);
    lock_file_ref(l->file);
    if (l->handle != NULL)
        file_join(l);
    locker_changed(l);
    lock_file_unref(old);
}

void lock_owners_bind(struct fs *fs,
                      const struct target *name,
                      const struct target *file,
                      const struct inode *inode)
{
    struct lock_file *f = lock_file_find(fs, name);
    struct locker *l, *next;
    if (f == NULL)
        return;
    lock_file_ref(f);
    LIST_FOREACH_SAFE(l, &f->lockers, in_file, next)
    {
        if (l->handle->inode != inode && !(f->is_moving && locker_holds(l)))
            continue;
        if (l->handle->inode->file_id == 0) /* The owner's holds moved with the file. */
            inode_bind(&fs->inodes, l->handle->inode, file->file_id);
        follow(l, file);
        if (l->leans != NULL && l->leans->handle == NULL)
            follow(l->leans, file);
    }
    lock_file_unref(f);
}

bool lock_owners_on_inode(const struct fs *fs, const struct inode *inode)
{
    struct target target = target_of_inode(inode);
    const struct lock_file *f = lock_file_find(fs, &target);
    const struct locker *l;
    if (f == NULL)
        return false;
    LIST_FOREACH(l, &f->lockers, in_file)
    {
        if (locker_holds(l) && (l->handle->inode == inode || inode->file_id != 0))
            return true;
    }
    return false;
}

void lock_owner_retarget(struct locker *l, const struct handle *h)
{
    struct target target = target_of_inode(h->inode);
    if (l->is_of_file == h->is_of_file && l->parent_id == target.parent_id &&
        l->granted_file_id == 0 && l->file->file_id == target.file_id &&
        strcmp(l->path, target.path) == 0)
        return;
    l->granted_file_id = 0;
    free(l->path);
    l->path = xstrdup(target.path);
    l->parent_id = target.parent_id;
    l->is_of_file = h->is_of_file;
    follow(l, &target);
}

bool handle_lost(const struct handle *h)
{
    struct locker *l;
    if (h->lost || (handle_lease(h) != NULL && !lease_is_live(h->lease)))
        return true;
    LIST_FOREACH(l, &h->lockers, in_handle)
    {
        if (locker_holds(l) && !locker_check(l))
            return true;
    }
    return false;
}

bool handle_owns(const struct handle *h, uint64_t token, struct bytes owner)
{
    const struct locker *l;
    if (h->lease != NULL && h->lease->token == token)
        return true;
    LIST_FOREACH(l, &h->lockers, in_handle)
    {
        if (l->adopted == NULL && bytes_equal(bytes_str(l->text), owner))
            return true;
    }
    return false;
}

void bind_inode_to_file(struct fs *fs, struct inode *inode, uint64_t file_id)
{
    if (inode->file_id != 0 || file_id == 0)
        return;
    struct target name = target_of_inode(inode);
    inode_bind(&fs->inodes, inode, file_id);
    struct target file = target_of_inode(inode);
    lock_owners_bind(fs, &name, &file, inode);
}
