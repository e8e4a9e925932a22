/* Releases flock and fcntl locks asynchronously, in particular when a file is closed. */
#include "fs/locks/flock/request_internal.h"

#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/cluster/errno_table.h"
#include "fs/locks/cluster/target.h"
#include "fs/locks/flock/lease_lock.h"
#include "fs/locks/flock/name_lock.h"
#include "raftstore/base/log.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <stdlib.h>

#define RELEASE_BATCH 256u /* Locks that flock_release_batch() releases in one turn. */

static void retry_all(struct lock_file *f)
{
    struct lock_request *r;
    while (LIST_EMPTY(&f->releases) && (r = TAILQ_FIRST(&f->retry)) != NULL)
        lock_request_retry(r); /* Removes the request from the list. */
}

static void release_end(struct fs *fs, void *arg)
{
    struct lock_release *release = arg;
    struct lock_file *f = release->file;
    LIST_REMOVE(release, link);
    if (release->text != NULL)
        HASH_DELETE(hh, fs->flock->releases_by_text, release);
    free(release->text);
    free(release);
    retry_all(f);
    lock_file_unref(f);
}

static void on_released(void *arg, const struct client_result *result)
{
    struct lock_release *release = arg;
    if (result->status != 0 && result->status != -ECANCELED)
        LOG_WARN("release not confirmed", "path=%s status=%d",
                 log_quote(bytes_str(release->file->path)), result->status);
    release_end(release->file->fs, release);
}

int lock_command_send_release(struct fs *fs,
                              const Hf__Command *command,
                              client_result_cb cb,
                              void *arg)
{
    struct send_options options = {
        .timeout_ms = CLIENT_NO_TIMEOUT, .is_upkeep = true, .is_lock = true};
    return errno_of_status(cluster_send(fs, command, options, cb, arg, NULL));
}

static void release_add(struct lock_release *release, struct lock_file *f)
{
    release->file = f;
    if (release->text != NULL)
        HASH_ADD_KEYPTR(hh, f->fs->flock->releases_by_text, release->text, strlen(release->text),
                        release);
    LIST_INSERT_HEAD(&f->releases, release, link);
    lock_file_ref(f);
}

void flock_send_release(const struct lock_owner *l, uint64_t start, uint64_t end)
{
    Hf__Command command;
    ProtobufCBinaryData path;
    struct lock_file *f = l->file;
    struct lock_release *release = xcalloc(1, sizeof *release);
    lock_command_fill(&command, &path, l, LOCK_OP_RELEASE, start, end);

    int error = lock_command_send_release(f->fs, &command, on_released, release);
    if (error != 0) {
        free(release);
        LOG_WARN("release not sent", "path=%s error=%d", log_quote(bytes_str(f->path)), error);
        return; /* The lock is released when the session ends. */
    }

    release->text = start == 0 && end == RANGE_END ? xstrdup(l->text) : NULL;
    release_add(release, f);
}

struct lock_file *flock_expect_release(struct fs *fs, struct bytes holder)
{
    struct lock_release *release = xcalloc(1, sizeof *release);
    if (!interrupted_grant_await(fs, holder, release_end, release)) {
        free(release);
        return NULL;
    }
    release_add(release, lock_owner_with_text(fs, holder)->file);
    return release->file;
}

void flock_restore_release(struct fs *fs, const char *path, const Hf__Command *command)
{
    struct lock_release *release = xcalloc(1, sizeof *release);
    bool is_whole = command->start == 0 && command->end_inverted == 0;
    if (lock_command_send_release(fs, command, on_released, release) != 0) {
        free(release); /* The lock is released when the session ends. */
        return;
    }

    release->text = is_whole ? pack_text(command->owner) : NULL;
    release_add(release, lock_file_get(fs, &(struct target){path, command->parent_id,
                                                            command->file_id, false}));
}

bool flock_is_unlocking(const struct lock_owner *l)
{
    const struct lock_request *r;
    TAILQ_FOREACH(r, &l->requests, link) {
        if (r->step == STEP_UNLOCK)
            return true;
    }
    l = l->covered_by != NULL ? l->covered_by : l;
    return l->n_unlinks > 0 || l->replacement == REPLACEMENT_UNDOING;
}

bool flock_keeps_range(const struct lock_owner *l)
{
    const struct lock_request *r;
    uint64_t start = RANGE_END, end = 0;
    TAILQ_FOREACH(r, &l->requests, link) {
        if (r->step != STEP_UNLOCK)
            continue;
        start = r->want.start < start ? r->want.start : start;
        end = r->want.end > end ? r->want.end : end;
    }
    return (start > 0 && byte_ranges_any(&l->ranges, 0, start - 1)) ||
           (end < RANGE_END && byte_ranges_any(&l->ranges, end + 1, RANGE_END));
}

static bool unlocks_range(const struct lock_want *want, uint64_t start, uint64_t end)
{
    return want->mode == RANGE_NONE && want->start <= start && want->end >= end;
}

bool flock_unlocks_all(const struct lock_owner *l, const struct lock_want *want)
{
    if (l->ranges.n == 0)
        return unlocks_range(want, l->lost_start, RANGE_END - l->lost_end_inverted);
    for (struct byte_range *range = byte_ranges_from(&l->ranges, 0); range != NULL;
         range = byte_ranges_next(range)) {
        const struct lock_request *r = TAILQ_FIRST(&l->requests);
        while (r != NULL && !unlocks_range(&r->want, range->start, range->end))
            r = TAILQ_NEXT(r, link);
        if (r == NULL && !unlocks_range(want, range->start, range->end))
            return false;
    }
    return true;
}

/* ---- flock and fcntl owners that share one hold ---- */

/* Reduce the cluster's hold to the ranges that `l` still holds, now that no other owner shares it.
 */
static void reconcile(struct lock_owner *l)
{
    if (byte_ranges_all(&l->ranges))
        return;
    if (l->ranges.n == 0) {
        flock_send_release(l, 0, RANGE_END);
        lock_owner_reset_text(l);
        return;
    }
    struct lock_request *r = lock_request_new(l->file->fs);
    r->request.fs = l->file->fs;
    r->handle = l->handle;
    handle_ref(r->handle);
    r->want = (struct lock_want){.kind = l->kind, .mode = RANGE_EXCLUSIVE, .end = RANGE_END};
    lock_request_join(r, l);
    lock_request_set_orphan(r, ORPHAN_FINAL);
    lock_request_undo(r);
}

void flock_uncover(struct lock_owner *l)
{
    struct lock_owner *on = l->covered_by;
    lock_owner_ref(on);
    lock_owner_uncover(l);
    reconcile(on);
    lock_owner_unref(on);
}

void flock_drop_covered(struct lock_owner *l)
{
    struct lock_owner *covers = l->covers;
    if (covers == NULL)
        return;
    lock_owner_set(covers, 0, RANGE_END, RANGE_NONE);
    lock_owner_uncover(covers);
}

/* ---- Close ---- */

void flock_drop_owner(struct lock_owner *l)
{
    struct lock_request *r, *next;
    bool any = l->adopted == NULL && (l->ranges.n > 0 || l->lost || !TAILQ_EMPTY(&l->requests));
    lock_owner_ref(l);
    lease_lock_keep_loss(l);
    if (l->is_closed)
        kept_lock_on_end(l);
    lock_owner_detach(l);
    if (l->ranges.n > 0)
        lock_owner_set(l, 0, RANGE_END, RANGE_NONE);
    if (l->covered_by != NULL)
        flock_uncover(l);
    else if (any && l->covers == NULL) /* Keep a hold that another owner shares. */
        flock_send_release(l, 0, RANGE_END);
    TAILQ_FOREACH_SAFE(r, &l->requests, link, next) {
        if (r->doubted_token != 0)
            lock_request_release_grant(r, r->doubted_token);
        if (!is_orphan(r) && !r->sent)
            lock_request_restart(r);
        else if (!is_orphan(r))
            client_cancel(lock_request_fs(r)->client, r->command);
    }
    TAILQ_FOREACH_SAFE(r, &l->requests, link, next) {
        if (is_orphan(r) && r->sent)
            lock_request_cancel_orphan(r);
        else if (is_orphan(r) && r->step != STEP_UNDO)
            lock_request_finish(r, 0);
    }
    lock_owner_unref(l);
}

static void set_closed(struct lock_owner *l)
{
    l->is_closed = true;
    lock_owner_changed(l);
    kept_lock_on_close(l);
}

void flock_flush(const struct handle *h, uint64_t owner, uint32_t job)
{
    /* A process has several owners if it locked through two names before both were bound to the
     * file.  A request that flock_drop_owner() restarts gets a new owner, which stays. */
    uint64_t newest = h->fs->n_lock_owners_made;
    struct lock_owner *l;
    while ((l = lock_owner_find_to_release(h, LOCK_OWNER_FCNTL, owner)) != NULL &&
           l->number <= newest) {
        stopping_mark(&h->fs->jobs.stopping, &l->mark, job);
        /* The mark may also stem from another process that has shared the descriptor. */
        bool is_own_job = l->lost || stopping_keeps(&h->fs->jobs.stopping,
                                                    &(struct job_mark){.job = l->process.pid});
        if (lock_owner_awaits_job(l) && (job != 0 || (is_own_job && TAILQ_EMPTY(&l->requests))))
            set_closed(l);
        else
            flock_drop_owner(l);
    }
}

bool flock_awaits_job(struct handle *h, bool is_released)
{
    struct lock_link *link, *next;
    bool awaits = false;
    LIST_FOREACH_SAFE(link, &h->links, in_handle, next) {
        struct lock_owner *l = link->owner;
        if (l->handle == h && lock_owner_awaits_job(l))
            awaits = true;
        else if (l->handle == h && l->is_closed)
            flock_drop_owner(l);
    }
    for (link = LIST_FIRST(&h->links); link != NULL && awaits && is_released; link = next) {
        struct lock_owner *l = link->owner;
        lock_owner_ref(l);
        if (!l->is_closed && !lock_owner_has_several_links(l))
            set_closed(l); /* A member's request can take the lock over, and detach its owner. */
        next = l->handle != NULL ? LIST_NEXT(link, in_handle) : LIST_FIRST(&h->links);
        lock_owner_unref(l);
    }
    return awaits;
}

void flock_release_handle(struct handle *h)
{
    struct lock_link *link;
    h->closed = true;
    while ((link = LIST_FIRST(&h->links)) != NULL) {
        if (!lock_owner_unlink(link))
            flock_drop_owner(link->owner);
    }
}

void flock_drop_handle(struct handle *h)
{
    flock_release_handle(h);
    handle_closed(h);
    handle_unref(h->fs, h);
}

void flock_release_owner(struct lock_owner *l)
{
    lock_owner_set(l, 0, RANGE_END, RANGE_NONE);
    if (l->covered_by != NULL) {
        flock_uncover(l);
        return;
    }
    flock_drop_covered(l);
    if (!TAILQ_EMPTY(&l->requests)) {
        /* Cancel the pending requests, so that the release cannot undo their grants. */
        flock_drop_owner(l);
        return;
    }
    flock_send_release(l, 0, RANGE_END);
    lock_owner_reset_text(l);
}

/* Return true if a search by target that finds `b` would also find `a`, given the same process. */
static bool holds_alike(const struct lock_owner *a, const struct lock_owner *b)
{
    if (!lock_owner_holds(a) || a->covered_by != NULL || a->covers != NULL)
        return false;
    bool is_addressed_alike = a->scope == b->scope && a->place == b->place;
    return a->handle->inode == b->handle->inode && is_addressed_alike &&
           target_same_name(lock_owner_target(a), lock_owner_target(b));
}

struct owner_array {
    struct lock_owner **owners; /* Referenced, because releasing one owner can drop another. */
    size_t n;
};

/* Return at most `n_max` other owners of the caller that hold like `first`. */
static struct owner_array
find_alike(const struct lock_owner *first, uid_t uid, const struct lineage *caller, size_t n_max)
{
    struct owner_array found = {0};
    size_t n_alloc = 0;
    FOREACH_OWNER(l, first->handle != NULL ? first->file : NULL) {
        if (found.n == n_max)
            break;
        if (l == first || !holds_alike(l, first) || !lock_owner_authorized(l, uid, caller))
            continue;
        ARRAY_RESERVE(found.owners, found.n, n_alloc);
        found.owners[found.n++] = l;
        lock_owner_ref(l);
    }
    return found;
}

/* Release the first `n` owners of an array, and free it. */
static void release_found(struct owner_array found, size_t n, bool unlinks)
{
    for (size_t i = 0; i < found.n; i++) {
        struct lock_owner *l = found.owners[i];
        if (i < n && unlinks && lock_owner_holds(l))
            name_lock_unlink(l);
        if (i < n && lock_owner_holds(l))
            flock_release_owner(l);
        lock_owner_unref(l);
    }
    free(found.owners);
}

void flock_release_alike(struct lock_owner *first,
                         uid_t uid,
                         const struct lineage *caller,
                         bool unlinks)
{
    struct owner_array found = find_alike(first, uid, caller, SIZE_MAX);
    if (unlinks)
        name_lock_unlink(first);
    flock_release_owner(first);
    release_found(found, found.n, unlinks);
}

bool flock_release_batch(const struct lock_owner *kept,
                         uid_t uid,
                         const struct lineage *caller,
                         bool unlinks)
{
    struct owner_array found = find_alike(kept, uid, caller, RELEASE_BATCH);
    bool is_full = found.n == RELEASE_BATCH;
    release_found(found, is_full ? found.n : 0, unlinks);
    return is_full;
}
