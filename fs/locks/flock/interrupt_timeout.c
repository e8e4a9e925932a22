/* Timeouts and interrupts of flock and fcntl requests.
 *
 * After a timeout or interrupt the kernel has its reply while the cluster's response is still
 * pending. request.c has the table of events. */
#include "fs/locks/flock/request_internal.h"

#include "fs/locks/flock/tree_deadlock.h"

#include <assert.h>
#include <errno.h>

#define TREE_CHECK_MS 1000u /* Delay before the first deadlock check; doubles after each. */
/* Checks in flight.  Those of thousands of waiters would delay all other requests of the mount. */
#define TREE_CHECKS_MAX 32u

static void on_timer(uv_timer_t *timer);

void lock_request_set_timer(struct lock_request *r, uint64_t ms)
{
    if (r->timer.data == NULL) {
        (void)uv_timer_init(lock_request_fs(r)->loop, &r->timer); /* Never fails. */
        r->timer.data = r;
    }
    (void)uv_timer_start(&r->timer, on_timer, ms, 0);
}

static void stop_timer(struct lock_request *r)
{
    if (r->timer.data != NULL)
        (void)uv_timer_stop(&r->timer);
}

/* Return true if the request releases a range. Such a request is never canceled. */
static bool is_release(const struct lock_request *r)
{
    return r->step == STEP_UNLOCK || r->step == STEP_DROP_SHARED || r->step == STEP_UNDO;
}

void lock_request_cancel_orphan(struct lock_request *r)
{
    if (r->orphan == ORPHAN_IN_PLACE)
        stop_timer(r);
    lock_request_set_orphan(r, ORPHAN_FINAL);
    if (r->step == STEP_AWAIT_RESTART)
        lock_request_undo(r);
    else if (r->sent && !is_release(r))
        client_cancel(lock_request_fs(r)->client, r->command);
}

void lock_request_apply_downgrade(struct lock_request *r)
{
    const struct byte_ranges *held = &r->lock_owner->ranges;
    uint64_t at = r->want.start, end;
    for (;;) {
        enum range_mode mode = byte_ranges_piece(held, at, r->want.end, &end);
        if (mode > r->want.mode)
            lock_owner_set(r->lock_owner, at, end, r->want.mode);
        if (end == r->want.end)
            return;
        at = end + 1;
    }
}

/* Turn a request into an orphan: the kernel already has its reply, because of a timeout or signal,
 * but the cluster's response is pending.
 *
 * Return: false if there is no command to cancel; the request may have been freed. */
static bool become_orphan(struct lock_request *r)
{
    handle_end_conversion(r->handle, true);
    if (r->step == STEP_WAIT_FOR_CANCEL && r->want.mode == RANGE_NONE) {
        lock_request_apply_downgrade(r); /* The unlock follows the owner's earlier requests. */
        lock_owner_changed(r->lock_owner);
        return false;
    }
    if (r->step != STEP_SESSION && !r->sent) {
        lock_request_fail(r, EINTR);
        return false;
    }
    if (lock_request_is_dropped(r))
        return false; /* lock_request_restart() will finish the request. */
    lock_request_set_orphan(r, ORPHAN_FINAL);
    if (r->lease != NULL)
        leases_for_request(r->lease, false);
    if (r->step == STEP_SESSION) {
        lock_request_undo(r);
        return false;
    }
    if (r->step == STEP_UNLOCK || r->step == STEP_ACQUIRE)
        lock_request_apply_downgrade(r);
    return true;
}

static void fail_early(struct lock_request *r, int error)
{
    stop_timer(r);
    fuse_request_reply_errno(&r->request, error);
    if (become_orphan(r))
        lock_request_cancel_orphan(r);
}

bool flock_end_wait(const struct handle *h, int error)
{
    const struct lock_owner *l = lock_owner_find(h, LOCK_OWNER_FLOCK, 0);
    struct lock_request *r = l != NULL ? TAILQ_FIRST(&l->requests) : NULL;
    while (r != NULL && !fuse_request_waiting(&r->request))
        r = TAILQ_NEXT(r, link);
    /* The request of a dropped owner belongs to no handle's list until it restarts. */
    if (r == NULL) {
        r = LIST_FIRST(&h->fs->flock->lock_requests);
        while (r != NULL && (r->handle != h || !fuse_request_waiting(&r->request)))
            r = LIST_NEXT(r, in_fs);
    }
    if (r == NULL)
        return false;
    fail_early(r, error);
    return true;
}

static void on_tree_deadlock(struct fs *fs, uint64_t unique)
{
    struct lock_request *r;
    LIST_FOREACH(r, &fs->flock->lock_requests, in_fs) {
        if (fuse_request_waiting(&r->request) && r->request.unique == unique) {
            fail_early(r, EDEADLK);
            return;
        }
    }
}

void lock_request_watch_tree(struct lock_request *r)
{
    const char *path = r->lock_owner->path;
    /* A lock directly in the mount's root cannot deadlock with a tree lock, because the root cannot
     * be tree-locked. */
    if (strchr(path, '/') == NULL)
        return;
    r->check_after_ms = TREE_CHECK_MS;
    lock_request_set_timer(r, r->check_after_ms);
}

static void on_timer(uv_timer_t *timer)
{
    struct lock_request *r = timer->data;
    if (is_orphan(r)) {
        lock_request_cancel_orphan(r);
    } else if (r->check_after_ms == 0) {
        fail_early(r, ETIMEDOUT);
    } else if (lock_request_fs(r)->flock->n_tree_checks >= TREE_CHECKS_MAX) {
        lock_request_set_timer(r, TREE_CHECK_MS);
    } else if (fuse_request_waiting(&r->request)) {
        r->check_after_ms *= 2;
        lock_request_set_timer(r, r->check_after_ms);
        tree_deadlock_check(&r->request, r->lock_owner->path, r->want.mode == RANGE_EXCLUSIVE,
                            on_tree_deadlock);
    }
}

void lock_request_try_cancel(struct fuse_request *request)
{
    struct lock_request *r = (struct lock_request *)request;
    if (!r->is_granted) /* Otherwise the call has had its effect, and only awaits confirmation. */
        client_cancel(lock_request_fs(r)->client, r->command);
    if (r->want.sleep) { /* A blocking request has no timeout yet. */
        r->check_after_ms = 0;
        lock_request_set_timer(r, lock_request_fs(r)->options->timeout_ms);
    }
}

void lock_request_interrupted(struct fuse_request *request)
{
    struct lock_request *r = (struct lock_request *)request;
    /* A second last attempt of an open would queue behind the first, and could then time out. */
    bool is_open = r->handle->wait.unique != 0;
    bool waits = (r->want.sleep || is_open) && r->step == STEP_ACQUIRE;
    if (!become_orphan(r))
        return;
    if (waits) {
        lock_request_set_orphan(r, ORPHAN_IN_PLACE);
        lock_request_set_timer(r, FLOCK_RESTART_WAIT_MS + r->handle->wait.walk_ms);
    } else {
        lock_request_cancel_orphan(r);
    }
}

static bool is_same_want(const struct lock_want *a, const struct lock_want *b)
{
    return a->mode == b->mode && a->start == b->start && a->end == b->end && a->sleep == b->sleep;
}

struct lock_request *
lock_request_find_interrupted(struct lock_owner *l, const struct lock_want *want, pid_t thread)
{
    struct lock_request *r;
    TAILQ_FOREACH(r, &l->requests, link) {
        if (r->orphan == ORPHAN_IN_PLACE && is_same_want(&r->want, want) &&
            r->request.caller.pid == thread)
            return r;
    }
    return NULL;
}

bool flock_has_queue_position(const struct handle *h,
                              uint64_t owner,
                              const struct lock_want *want,
                              pid_t thread)
{
    struct lock_owner *l = lock_owner_find(h, want->kind, owner);
    return l != NULL && lock_request_find_interrupted(l, want, thread) != NULL;
}

void lock_request_resume(struct lock_request *r, fuse_req_t req, struct handle *h)
{
    struct lock_owner *l = r->lock_owner;
    stop_timer(r);
    assert(is_orphan(r) && l->n_orphans > 0);
    lock_request_set_orphan(r, ORPHAN_NO);
    if (r->lease != NULL)
        leases_for_request(r->lease, true);
    handle_ref(h);
    handle_unref(h->fs, r->handle);
    r->handle = h;
    fuse_request_init(&r->request, req, lock_request_interrupted);
    r->request.waits_for_lock = r->want.sleep;
    r->process = fuse_request_process(&r->request);
    if (r->want.pid == 0) /* A restarted daemon has restored the request. */
        r->want.pid = r->process.pid;
    if (r->has_downgraded)
        fuse_request_commit(&r->request, lock_request_try_cancel);
    if (r->want.sleep)
        lock_request_watch_tree(r);
    else
        lock_request_set_timer(r, fuse_request_timeout_ms(&r->request));
    lock_owner_set_process(l, r->request.caller.uid, r->process);
    /* The lock was granted while the call was interrupted, and may since have been broken
     * unnoticed, because no program held it yet. Acquire it again: if the hold still exists, the
     * cluster grants it a second time. */
    if (r->step == STEP_AWAIT_RESTART)
        lock_request_send_step(r, STEP_ACQUIRE);
}
