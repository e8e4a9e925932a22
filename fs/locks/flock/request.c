/* Starts and completes flock and fcntl requests, and handles session changes and shutdown. The states
 * are described in request.h. An orphan is a request that has had its FUSE reply but is still in
 * progress in the cluster.
 *
 * | event                | no command in flight   | command in flight                            |
 * |----------------------|------------------------|----------------------------------------------|
 * | cluster response     | -                      | next state, or reply                         |
 * | interrupt of a wait  | EINTR, free            | EINTR, orphan; cancel after a short delay    |
 * | other interrupt      | EINTR, free            | EINTR, orphan; cancel if it acquires         |
 * | interrupt, downgrade | EINTR, free            | cancel, and wait for the result              |
 * | interrupt, unlock    | -                      | -                                            |
 * | unlock timed out     | reply; send it later   | orphan, never canceled                       |
 * | timeout (not waits)  | ETIMEDOUT, free        | ETIMEDOUT, orphan; cancel if it acquires     |
 * | restarted call       | -                      | an orphan still queued takes the new request |
 * | owner's next call    | -                      | cancel orphans; the call waits for them      |
 * | close                | restart on a new owner | cancel, then restart on a new owner          |
 * | rename of the name   | wait for the rename    | a holder's rename fails with EBUSY           |
 *
 * A grant to an orphan is rolled back to the owner's `ranges`, which an orphan never extends. The
 * program keeps what it held before, and gains nothing that was not reported to it. A range that
 * another thread is requesting stays, and that request rolls it back if it fails. */
#include "fs/locks/flock/request_internal.h"

#include "fs/locks/flock/handle_locks.h"
#include "fs/locks/flock/lease_lock.h"
#include "fs/locks/flock/wait_quota.h"
#include "fs/state/fuse/reply.h"
#include "raftstore/wire/pack.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

/* ---- Start ---- */

static bool is_waiting_for_grant(const struct lock_request *r)
{
    return r->sent && r->want.sleep && !is_orphan(r) && r->step == STEP_ACQUIRE;
}

/* Return true if the owner only waits, for a name that has got a file since.  A request for that
 * file would part from the waiter when the file is removed, and the owner would have two locks. */
static bool waits_by_former_name(const struct lock_owner *l)
{
    const struct lock_request *r;
    TAILQ_FOREACH(r, &l->requests, link) {
        if (is_waiting_for_grant(r) && r->by_name)
            return l->ranges.n == 0 && l->file->file_id != 0;
    }
    return false;
}

/* Return the owner for a new request, or NULL if there is none yet. */
static struct lock_owner *owner_for(struct handle *h, const struct lock_want *want, uint64_t owner)
{
    if (want->mode == RANGE_NONE)
        return lock_owner_find_to_release(h, want->kind, owner);
    struct lock_owner *l = lock_owner_find(h, want->kind, owner);
    if (l != NULL && !lock_owner_is_in_use(l)) {
        /* The descriptor of an earlier lock has no part in this one. */
        if (l->handle->inode != h->inode)
            l->token = 0; /* See lock_owners_keep_inode(). */
        lock_owner_link(l, h);
        return l;
    }
    if (l == NULL || !waits_by_former_name(l))
        return l;
    flock_release_owner(l); /* Restarts the waiter. */
    return lock_owner_find(h, want->kind, owner);
}

static void mark_locked(struct handle *h)
{
    if (h->was_locked)
        return;
    h->was_locked = true;
    if (h->inode->pinned == 0)
        inode_pin_number(h->inode, h->inode->file);
    /* The kernel may still cache the number that the inode had as a name. */
    if (h->inode->pinned != h->inode->number && h->referent.scope == SCOPE_FILE_OR_NAME)
        fs_notify_attr_changed(h->fs, h->inode->number);
    /* The cached status report still shows the previous holder. */
    handle_drop_snapshot(h);
    handle_changed(h);
}

void lock_request_restart(struct lock_request *r)
{
    struct lock_owner *old = r->lock_owner;
    if (!fuse_request_waiting(&r->request)) {
        lock_request_finish(r, 0);
        return;
    }
    lock_request_set_step(r, STEP_WAIT_FOR_CANCEL);
    r->is_granted = r->may_hold = false;
    TAILQ_REMOVE(&old->requests, r, link);
    struct lock_owner *l = owner_for(r->handle, &r->want, old->kernel_owner);
    lock_request_join(
        r, l != NULL ? l : lock_owner_new(r->handle, r->want.kind, old->kernel_owner, r->process));
    if (l == NULL) {
        r->lock_owner->is_unlocked = old->is_unlocked;
        mark_locked(r->handle); /* The new owner is linked to the descriptor, even for an unlock. */
    }
    lock_owner_unref(old);
    if (flock_may_begin(r->lock_owner))
        lock_request_begin(r);
}

/* Cancel the owner's interrupted waits that still keep their queue positions, because the program
 * has made a different call. */
static void cancel_interrupted_waits(struct lock_owner *l)
{
    struct lock_request *r;
    do {
        TAILQ_FOREACH(r, &l->requests, link) {
            if (r->orphan == ORPHAN_IN_PLACE)
                break;
        }
        if (r != NULL)
            lock_request_cancel_orphan(r); /* May free `r`. */
    } while (r != NULL);
}

/* A runtime unlocks its file also after the program has written `release` to it. */
static bool
unlocks_released_lease(const struct handle *h, uint64_t owner, const struct lock_want *w)
{
    const struct lock_owner *l =
        w->mode == RANGE_NONE ? lock_owner_find_to_release(h, w->kind, owner) : NULL;
    return l != NULL && lock_owner_locks_lease(l) && !l->adopted->lost;
}

void flock_start(fuse_req_t req, struct handle *h, uint64_t owner, const struct lock_want *want)
{
    /* A replayed request may have ended the lease itself, or have a grant to roll back. */
    bool is_replay = h->fs->pending_commands != NULL && want->mode != RANGE_NONE;
    bool is_lost = !(is_replay && referent_is(h, REFERENT_CONVERTING)) && handle_lost(h) &&
                   !unlocks_released_lease(h, owner, want);
    if (is_lost && !is_replay) {
        (void)fs_reply_err(req, ESTALE);
        return;
    }
    struct lock_owner *l = owner_for(h, want, owner);
    if (l == NULL && want->mode == RANGE_NONE) {
        (void)fs_reply_err(req, 0); /* Nothing is locked. */
        return;
    }
    /* An interrupted fcntl(2) can resume through another descriptor, which needs these changes too. */
    if (want->mode != RANGE_NONE) {
        mark_locked(h);
        h->has_contents = true; /* A report from before the lock must not be read under it. */
        handle_changed(h);
        referent_apply(h, ON_USE);
    }
    struct lock_request *r = NULL;
    if (l != NULL && want->mode != RANGE_NONE && !is_lost)
        r = lock_request_find_interrupted(l, want, fuse_req_ctx(req)->pid);
    if (r != NULL) {
        lock_request_resume(r, req, h);
        return;
    }
    r = lock_request_new(h->fs);
    fuse_request_init(&r->request, req, lock_request_interrupted);
    r->handle = h;
    handle_ref(h);
    r->want = *want;
    r->request.waits_for_lock = want->sleep && want->mode != RANGE_NONE;
    if (want->mode != RANGE_NONE)
        r->process = fuse_request_process(&r->request); /* An unlock does not need the process. */
    else
        fuse_request_commit(&r->request, NULL);
    if (r->want.pid == 0)
        r->want.pid = r->process.pid;
    if (l != NULL)
        cancel_interrupted_waits(l);
    lock_request_join(r, l != NULL ? l : lock_owner_new(h, want->kind, owner, r->process));
    if (!want->sleep || want->mode == RANGE_NONE)
        lock_request_set_timer(r, fuse_request_timeout_ms(&r->request));
    else
        lock_request_watch_tree(r);
    if (r->request.waits_for_lock)
        r->wait_quota =
            wait_quota_acquire(&h->fs->flock->wait_quotas, r->request.caller.uid, is_replay);
    if (is_lost)
        lock_request_fail(r, ESTALE);
    else if (r->request.waits_for_lock && r->wait_quota == NULL)
        lock_request_fail(r, ENOLCK);
    else if (flock_may_begin(r->lock_owner) || lock_request_was_begun(r))
        lock_request_begin(r);
}

void flock_resume_after_rename(struct lock_file *f)
{
    struct lock_owner *l, *next;
    if (f == NULL)
        return;
    lock_file_ref(f);
    LIST_FOREACH_SAFE(l, &f->lock_owners, in_file, next) {
        flock_run_queue(l);
    }
    lock_file_unref(f);
}

static bool is_shown(const struct lock_owner *l, const Hf__Node *node)
{
    for (size_t i = 0; node != NULL && i < node->n_holds + node->n_waiters; i++) {
        ProtobufCBinaryData owner =
            i < node->n_holds ? node->holds[i]->owner : node->waiters[i - node->n_holds]->owner;
        if (bytes_equal(pack_bytes(owner), bytes_str(l->text)))
            return true;
    }
    return false;
}

bool flock_may_have_left(const struct fs *fs, const struct inode *inode, const Hf__Node *node)
{
    const struct lock_file *f = inode->file_id == 0 ? lock_file_of(fs, inode) : NULL;
    const struct lock_owner *l, *oldest = NULL;
    if (f == NULL)
        return false;
    /* Waiters move together, so the oldest has moved if any has.  New owners are at the front. */
    LIST_FOREACH(l, &f->lock_owners, in_file) {
        const struct lock_request *r = TAILQ_FIRST(&l->requests);
        if (lock_owner_holds(l) && f->is_moving && !is_shown(l, node))
            return true;
        if (r != NULL && r->sent && r->want.sleep && r->step == STEP_ACQUIRE)
            oldest = l;
    }
    return oldest != NULL && !is_shown(oldest, node);
}

/* ---- Completion ---- */

static void on_timer_closed(uv_handle_t *timer)
{
    free(timer->data);
}

static void request_free(struct lock_request *r)
{
    struct lock_owner *l = r->lock_owner;
    struct fs *fs = lock_request_fs(r);
    lease_lock_stop_waiting(r);
    if (lock_request_outlives(r))
        lock_owner_changed(l);
    TAILQ_REMOVE(&l->requests, r, link);
    LIST_REMOVE(r, in_fs);
    wait_quota_release(&fs->flock->wait_quotas, r->wait_quota);
    if (r->step == STEP_RETRY)
        TAILQ_REMOVE(&r->retry_file->retry, r, retry_link);
    handle_unref(fs, r->handle);
    lock_owner_unref(l);
    if (r->timer.data != NULL)
        uv_close((uv_handle_t *)&r->timer, on_timer_closed);
    else
        free(r);
}

bool flock_only_waits(const struct lock_owner *l)
{
    const struct lock_request *r;
    TAILQ_FOREACH(r, &l->requests, link) {
        if (r->lease != NULL)
            return false;
    }
    return l->ranges.n == 0 && l->covers == NULL;
}

bool flock_has_sent_command(const struct lock_owner *l)
{
    const struct lock_request *r;
    TAILQ_FOREACH(r, &l->requests, link) {
        if (r->step != STEP_WAIT_FOR_CANCEL)
            return true;
    }
    return false;
}

bool flock_may_begin(const struct lock_owner *l)
{
    return l->n_orphans == 0 && !l->file->is_moving &&
           (l->covered_by != NULL ? l->covered_by : l)->replacement != REPLACEMENT_UNDOING;
}

void flock_run_queue(struct lock_owner *l)
{
    struct lock_request *r, *next;
    if (l->visited)
        return;
    lock_owner_ref(l);
    l->visited = true;
    TAILQ_FOREACH_SAFE(r, &l->requests, link, next) {
        if (!flock_may_begin(l))
            break;
        if (r->step == STEP_WAIT_FOR_CANCEL)
            lock_request_begin(r);
    }
    l->visited = false;
    lock_owner_unref(l);
}

void lock_request_finish(struct lock_request *r, int error)
{
    struct lock_owner *l = r->lock_owner;
    bool was_orphan = is_orphan(r);
    bool grants = error == 0 && r->want.mode != RANGE_NONE && fuse_request_waiting(&r->request);
    if (grants && is_converting(r)) {
        l->replacement = REPLACEMENT_DONE;
        lock_owner_changed(l);
    }
    if (grants && l->is_unlocked) {
        l->is_unlocked = false;
        lock_owner_changed(l);
    }
    if (grants)
        referent_apply(r->handle, ON_GRANT);
    else if (error != 0)
        handle_end_conversion(r->handle, true);
    fuse_request_reply_errno(&r->request, error);
    if (grants)
        fuse_request_set_grant(&r->request, (struct reply_grant){.lock_owner = l->number});
    lock_owner_ref(l);
    request_free(r);
    assert(!was_orphan || l->n_orphans > 0);
    if (was_orphan)
        l->n_orphans--;
    if (was_orphan && l->n_orphans == 0)
        flock_run_queue(l);
    lock_owner_unref(l);
}

/* ---- Session changes and shutdown ---- */

/* Call `visit` for every lock request of the mount. `visit` may free its argument. */
static void visit_all(struct fs *fs, void (*visit)(struct lock_request *r))
{
    struct lock_file *f, *next_file;
    struct lock_owner *l, *next_owner;
    struct lock_request *r, *next;
    HASH_ITER(hh, fs->flock->lock_files, f, next_file)
    {
        lock_file_ref(f);
        LIST_FOREACH_SAFE(l, &f->lock_owners, in_file, next_owner) {
            lock_owner_ref(l);
            l->visited = true;
            TAILQ_FOREACH_SAFE(r, &l->requests, link, next) {
                visit(r);
            }
            l->visited = false;
            if (l->n_orphans == 0)
                flock_run_queue(l);
            lock_owner_unref(l);
        }
        lock_file_unref(f);
    }
}

/* After the session resumes, request again each lock that was granted while the session might have
 * expired. An operator may have broken that lock unnoticed, because no program held it yet. If the
 * hold still exists, the cluster grants it a second time. */
static void on_resumed(struct lock_request *r)
{
    if (r->step == STEP_SESSION)
        lock_request_send_step(r, STEP_ACQUIRE);
}

static void on_ended(struct lock_request *r)
{
    r->is_granted = false;
    if (r->step == STEP_SESSION && r->lock_owner->lost)
        lock_request_finish(r, ESTALE);
    else if (r->step == STEP_SESSION)
        lock_request_send_step(r, STEP_ACQUIRE);
    else if (r->step == STEP_AWAIT_RESTART)
        lock_request_finish(r, 0);
}

void flock_session_resumed(struct fs *fs)
{
    visit_all(fs, on_resumed);
}

void flock_session_ended(struct fs *fs)
{
    visit_all(fs, on_ended);
}

uint64_t flock_n_waiting(const struct fs *fs)
{
    const struct lock_request *r;
    uint64_t n = 0;
    LIST_FOREACH(r, &fs->flock->lock_requests, in_fs)
        n += !is_orphan(r) && r->want.sleep && r->want.mode != RANGE_NONE;
    return n;
}

static void on_close(struct lock_request *r)
{
    if (!r->sent && r->n_undo == 0)
        lock_request_finish(r, EIO);
}

void flock_close(struct fs *fs)
{
    visit_all(fs, on_close);
    holder_probe_resume(fs);
    interrupted_grant_close(fs);
    uv_close((uv_handle_t *)&fs->flock->wake_timer, NULL);
    uv_close((uv_handle_t *)&fs->flock->deferred_timer, NULL);
}
