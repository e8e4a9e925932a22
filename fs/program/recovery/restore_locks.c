#include "fs/program/recovery/restore_locks.h"
#include "fs/host/saved/saved_fields.h"
#include "fs/locks/flock/lease_lock.h"
#include "fs/locks/flock/lock_owner_ranges.h"
#include "fs/locks/flock/lock_owner_saved.h"
#include "fs/locks/flock/request.h"
#include "fs/program/recovery/restore_leases.h"
#include "fs/report/loss/job_signal.h"
#include "fs/report/loss/lock_lost.h"
#include "fs/report/loss/loss_queue.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <stdlib.h>

/* A lock owner that is being restored from its record. */
struct found_owner {
    struct lock_owner *lock_owner;
    uint64_t number;
    uint64_t covered_by; /* Number of the lock owner whose whole-file hold this one shares, or 0. */
    bool is_unclear;     /* The locks cannot be restored, as when an object is missing. */
};

struct found_owners {
    struct found_owner *list; /* Sorted by number. */
    size_t n;
    size_t n_alloc;
    struct range_records ranges;
};

static int by_number(const void *a, const void *b)
{
    uint64_t x = ((const struct found_owner *)a)->number,
             y = ((const struct found_owner *)b)->number;
    return x < y ? -1 : x > y;
}

static bool is_nonempty_string(ProtobufCBinaryData field)
{
    return field.len > 0 && memchr(field.data, '\0', field.len) == NULL;
}

static bool is_valid(const Saved__LockOwner *m)
{
    if (!is_nonempty_string(m->path) || !is_nonempty_string(m->text))
        return false;
    return m->number != 0 && m->kind <= LOCK_OWNER_FCNTL &&
           m->n_successor_pids == m->n_successor_starts;
}

/* Resolve a lock owner's references to its first handle and to the O_EXCL lease that backs its locks. */
static void refer(struct fs *fs, struct found_owner *f, const Saved__LockOwner *m)
{
    struct lock_owner *l = f->lock_owner;
    l->handle = m->handle != 0 ? handle_find(fs, m->handle) : NULL;
    struct lease *adopted = m->adopted != 0 ? leases_find(&fs->leases, m->adopted) : NULL;
    /* Below feature level 2, version 1.0.0 backs a lock with a lease that it has not pinned. */
    if (adopted != NULL && adopted->use == LEASE_UNPINNED) {
        adopted->use = LEASE_PINNED;
        lease_changed(adopted);
    }
    if (adopted != NULL && adopted->use == LEASE_PINNED)
        lease_lock_adopt(l, adopted);
    f->is_unclear =
        (m->handle != 0 && l->handle == NULL) || (m->adopted != 0 && l->adopted == NULL);
}

static void restore_link(struct fs *fs, struct lock_owner *l, uint64_t number)
{
    struct handle *h = handle_find(fs, number);
    if (h != NULL && (l->ranges.n > 0 || l->lost))
        lock_owner_link(l, h);
}

/* Versions before 0.5.0 save only `latest`. */
static void restore_links(struct fs *fs, struct lock_owner *l, const Saved__LockOwner *m)
{
    for (size_t i = 0; i < m->n_used; i++)
        restore_link(fs, l, m->used[i]);
    restore_link(fs, l, m->latest);
}

/* Recreate a lock owner from its record.  Return: false if the saved ranges are corrupt. */
static bool
restore_one(struct fs *fs, const Saved__LockOwner *m, uint64_t place, struct found_owners *all)
{
    char *path = pack_text(m->path);
    struct target target = {path, m->parent_id, m->file_id, false};
    const struct handle *h = m->parent_id == 0 ? handle_find(fs, m->handle) : NULL;
    if (h != NULL && strcmp(h->inode->path, path) == 0) /* Version 0.2.0 saved only the path. */
        target = target_of_inode(h->inode);
    struct lock_owner *l =
        lock_owner_alloc(fs, &target, (enum lock_owner_kind)m->kind, m->kernel_owner);
    struct found_owner f = {.lock_owner = l, .number = m->number, .covered_by = m->covered_by};
    free(path);
    l->saved.place = place;
    l->number = m->number;
    lock_owner_set_text(l, pack_text(m->text));
    l->token = m->token;
    l->granted_file_id = m->granted_file_id;
    l->scope = !m->of_file ? SCOPE_FILE_OR_NAME : m->by_name ? SCOPE_FILE_BY_NAME : SCOPE_FILE;
    l->replacement = m->replaces_lease ? REPLACEMENT_DONE : REPLACEMENT_NONE;
    l->reinstate_by_boot_ns = m->reinstate_by_boot_ns;
    l->lost = m->lost;
    l->notice = m->notice_dismissed  ? NOTICE_DISMISSED
                : m->notice_reported ? NOTICE_REPORTED
                                     : NOTICE_NONE;
    l->agent = m->agent;
    l->uid = m->uid;
    l->process = saved_process_id(m->process);
    l->origin = saved_job_origin(m->origin);
    l->successors = saved_successors_take(m->successor_pids, m->n_successor_pids,
                                          m->successor_starts, &l->n_successors);
    refer(fs, &f, m);
    l->is_closed = m->is_closed;
    l->is_unlocked = m->is_unlocked;
    l->mark.job = m->job;
    if (m->job == 0 && (m->lost || (l->handle != NULL && l->handle->awaits_job)))
        stopping_mark(&fs->jobs.stopping, &l->mark,
                      l->process.pid); /* Version 0.7.0 saves no mark. */
    if (l->adopted == NULL)
        l->ranges.counter = &fs->flock->n_held[l->kind];
    if (lock_owner_ranges_restore(l, m, &all->ranges) < 0) {
        lock_owner_unref(l);
        return false;
    }
    /* Requests by file ID could miss a lock that was acquired by path.  A live upgrade is refused
     * in this case (fs/host/saved/saved_compat.h), but after a restart the previous program is gone. */
    f.is_unclear |= m->by_path && lock_owner_holds(l);
    l->place = lock_owner_holds(l) ? PLACE_UNKNOWN : PLACE_SAME;
    if (l->handle != NULL) {
        lock_owner_attach(l);
        restore_links(fs, l, m);
        lock_owner_ref(l); /* finish() drops this reference. */
    }
    for (size_t i = 0; l->handle != NULL && i < m->n_orphans; i++)
        flock_orphan_restore(l, m->orphans[i]);
    ARRAY_RESERVE(all->list, all->n, all->n_alloc);
    all->list[all->n++] = f;
    return true;
}

/* Relink each lock owner that relies on another owner's hold. */
static void restore_covers(struct found_owners *all)
{
    for (size_t i = 0; i < all->n; i++) {
        struct found_owner *f = &all->list[i], key = {.number = f->covered_by};
        if (f->covered_by == 0)
            continue;
        const struct found_owner *on = bsearch(&key, all->list, all->n, sizeof key, by_number);
        if (on == NULL || on == f || on->lock_owner->covers != NULL || on->covered_by != 0)
            f->is_unclear = true;
        else
            lock_owner_cover(f->lock_owner, on->lock_owner);
    }
}

/* Report as lost the locks that could not be restored, and free the list. */
static void finish(struct fs *fs, struct found_owners *all)
{
    for (size_t i = 0; i < all->n; i++) {
        if (all->list[i].is_unclear)
            lock_lost(fs, all->list[i].lock_owner, loss_cause(LOSS_UNCONFIRMED));
    }
    for (size_t i = 0; i < all->n; i++)
        lock_owner_unref(all->list[i].lock_owner);
    free(all->list);
}

int lockers_restore(struct fs *fs)
{
    struct arena arena;
    struct record r = {0};
    struct found_owners all = {0};
    int error = range_records_load(fs, &all.ranges);
    arena_init(&arena);
    while (error == 0 && records_next(fs->saved.records, r.place, &r)) {
        if (r.kind != SAVED_LOCK_OWNER)
            continue;
        const Saved__LockOwner *m =
            (const Saved__LockOwner *)pack_parse(&arena, &saved__lock_owner__descriptor, r.content);
        if (m == NULL || !is_valid(m) || !restore_one(fs, m, r.place, &all))
            error = -EBADMSG;
    }
    arena_deinit(&arena);
    free(all.ranges.list);
    /* A corrupt record does not identify the lock's holder, which therefore cannot be notified.
     * Fail the whole mount instead. */
    if (error < 0) {
        free(all.list);
        return error;
    }
    if (all.n > 0)
        qsort(all.list, all.n, sizeof all.list[0], by_number);
    restore_covers(&all);
    finish(fs, &all);
    job_signal_restored(fs);
    leases_restored(fs);
    (void)loss_queue_finish(fs);
    lock_lost_restored(fs);
    lock_lost_by_reinstatement(fs, clock_boot_ns(clock_system()));
    return 0;
}
