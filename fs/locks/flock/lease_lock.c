#include "fs/locks/flock/lease_lock.h"

#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/cluster/errno_table.h"
#include "fs/locks/flock/request_internal.h"
#include "fs/state/inode/lease_kind.h"

#include <assert.h>
#include <errno.h>

/* Waiters that one turn of the event loop starts.  Each may examine all owners of its lease. */
#define WAKES_MAX 4u

bool lease_lock_is_lost(const struct handle *h)
{
    const struct lock_owner *l;
    FOREACH_LINKED_OWNER(l, h) {
        if (lock_owner_locks_lease(l) && l->adopted->lost)
            return true;
    }
    return false;
}

void lease_lock_keep_loss(const struct lock_owner *l)
{
    const struct lock_link *link;
    if (!lock_owner_locks_lease(l) || !l->adopted->lost)
        return;
    TAILQ_FOREACH(link, &l->links, in_owner) {
        struct handle *h = link->handle;
        if (h->closed || h->lease == l->adopted) /* The creator's descriptor checks its lease. */
            continue;
        h->lost = true;
        handle_changed(h);
    }
}

static struct lease *
find_pinned(struct fs *fs, const struct target *target, uid_t uid, struct process_id process)
{
    struct lease *lease = target_lease(fs, target);
    struct lineage caller;
    if (lease == NULL || lease->use != LEASE_PINNED)
        return NULL;
    (void)process_lineage(fs->processes, process, &caller); /* An empty lineage is valid. */
    return leases_may_lock(&fs->leases, lease, uid, &caller) ? lease : NULL;
}

struct lease *lease_lock_find_lease(const struct handle *h, uid_t uid, struct process_id process)
{
    struct target target = target_of_inode(h->inode);
    struct lease *lease = handle_lease(h);
    /* The holder may have renamed another file over the one that it has open. */
    if (lease != NULL && (target.file_id == 0 || target.file_id == lease->file_id))
        return lease->use == LEASE_PINNED && lease_check(lease) ? lease : NULL;
    return find_pinned(h->fs, &target, uid, process);
}

struct lease *lease_lock_find_at_name(const struct handle *h, uid_t uid, struct process_id process)
{
    struct target name = target_of_inode(h->inode);
    if (name.file_id == 0 || h->referent.scope != SCOPE_FILE_OR_NAME)
        return NULL;
    name.file_id = 0;
    return find_pinned(h->fs, &name, uid, process);
}

struct lease *lease_lock_find_replaced(const struct handle *h, uid_t uid, struct process_id process)
{
    struct fs *fs = h->fs;
    struct lease *lease = handle_lease(h);
    if (lease == NULL) {
        struct target target = target_of_inode(h->inode);
        struct lineage caller;
        lease = handle_is_wait(h) ? NULL : target_lease(fs, &target);
        if (lease == NULL || lease->is_open || /* The lease's creator still has the file open. */
            !process_lineage(fs->processes, process, &caller) ||
            !leases_may_lock(&fs->leases, lease, uid, &caller))
            return NULL;
    }
    /* The lease's holder may have renamed another file over the one that it has open. The lease
     * then belongs to that other file, and must stay. */
    bool is_other = h->inode->file_id != 0 && h->inode->file_id != lease->file_id;
    if (is_other || !lease_becomes_file(fs->options, lease, CALL_LOCK))
        return NULL;
    return lease_check(lease) ? lease : NULL;
}

/* A process's flock and fcntl locks do not conflict, as on a local disk.  Its fcntl locks have two
 * lock owners if it has opened a reinstated lease again. */
static bool is_same_holder(const struct lock_owner *l,
                           const struct lock_owner *own,
                           struct process_id process,
                           enum lock_owner_kind kind)
{
    if (l->kind != kind)
        return process.pid != 0 && process_equal(l->process, process);
    return l == own ||
           (kind == LOCK_OWNER_FCNTL && own != NULL && l->kernel_owner == own->kernel_owner);
}

const struct lock_owner *lease_lock_find_conflict(const struct lease *lease,
                                                  const struct lock_owner *own,
                                                  struct process_id process,
                                                  const struct lock_want *want,
                                                  const struct byte_range **ret_range)
{
    const struct lock_owner *l;
    LIST_FOREACH(l, &lease->lockers, in_lease) {
        if (is_same_holder(l, own, process, want->kind))
            continue;
        for (struct byte_range *r = byte_ranges_from(&l->ranges, want->start);
             r != NULL && r->start <= want->end; r = byte_ranges_next(r)) {
            if (r->mode == RANGE_EXCLUSIVE || want->mode == RANGE_EXCLUSIVE) {
                *ret_range = r;
                return l;
            }
        }
    }
    return NULL;
}

void lease_lock_adopt(struct lock_owner *l, struct lease *lease)
{
    bool was_locked = lease_is_locked(lease);
    assert(l->adopted == NULL && lease->use == LEASE_PINNED);
    l->adopted = lease;
    lease_ref(lease);
    byte_ranges_uncount(&l->ranges);
    LIST_INSERT_HEAD(&lease->lockers, l, in_lease);
    lock_owner_changed(l);
    if (!was_locked)
        auto_renew_lock_changed(lease);
}

static void on_wake_timer(uv_timer_t *timer)
{
    struct fs *fs = timer->data;
    struct lock_request *r;
    for (unsigned n = 0; n < WAKES_MAX && (r = TAILQ_FIRST(&fs->flock->woken_requests)) != NULL;
         n++) {
        TAILQ_REMOVE(&fs->flock->woken_requests, r, in_waiters);
        TAILQ_INSERT_TAIL(&r->awaited_lease->lock_waiters, r, in_waiters);
        r->is_woken = false;
        flock_run_queue(r->lock_owner);
    }
    if (!TAILQ_EMPTY(
            &fs->flock->woken_requests)) /* Some versions of libuv run a timer of 0 immediately. */
        (void)uv_timer_start(timer, on_wake_timer, 1, 0);
}

void lease_lock_wake(struct fs *fs, struct lease *lease)
{
    struct lock_request *r;
    if (TAILQ_EMPTY(&lease->lock_waiters) || fs->closed)
        return;
    TAILQ_FOREACH(r, &lease->lock_waiters, in_waiters)
        r->is_woken = true;
    TAILQ_CONCAT(&fs->flock->woken_requests, &lease->lock_waiters, in_waiters);
    if (!uv_is_active((uv_handle_t *)&fs->flock->wake_timer))
        (void)uv_timer_start(&fs->flock->wake_timer, on_wake_timer, 0, 0);
}

void lease_lock_stop_waiting(struct lock_request *r)
{
    if (r->awaited_lease == NULL)
        return;
    if (r->is_woken)
        TAILQ_REMOVE(&lock_request_fs(r)->flock->woken_requests, r, in_waiters);
    else
        TAILQ_REMOVE(&r->awaited_lease->lock_waiters, r, in_waiters);
    r->is_woken = false;
    lease_unref(r->awaited_lease);
    r->awaited_lease = NULL;
    lock_request_watch_tree(r);
}

static void unlock(struct lock_request *r)
{
    struct lock_owner *l = r->lock_owner;
    lock_owner_set(l, r->want.start, r->want.end, RANGE_NONE);
    if (l->ranges.n == 0)
        lock_owner_unlock_lease(l);
    else
        lease_lock_wake(lock_request_fs(r), l->adopted);
}

static void lock(struct lock_request *r, struct lease *lease)
{
    struct lock_owner *l = r->lock_owner;
    const struct byte_range *range;
    if (lease_lock_find_conflict(lease, l, r->process, &r->want, &range) == NULL) {
        if (l->adopted == NULL)
            lease_lock_adopt(l, lease);
        else
            lease_lock_wake(lock_request_fs(r), lease); /* The request may be a downgrade. */
        lock_owner_set_process(l, r->request.caller.uid, r->process);
        lock_request_apply(r);
        lock_request_finish(r, 0);
        return;
    }
    if (l->kind == LOCK_OWNER_FLOCK) /* Like Linux, drop the old lock first: see flock(2). */
        lock_owner_unlock_lease(l);
    if (!r->want.sleep) {
        lock_request_finish(r, EAGAIN);
        return;
    }
    lease_ref(lease);
    TAILQ_INSERT_TAIL(&lease->lock_waiters, r, in_waiters);
    r->awaited_lease = lease;
    if (r->timer.data != NULL) /* No tree lock can block this wait. */
        (void)uv_timer_stop(&r->timer);
}

/* Return true if the cluster has no hold or command of the request's owner. */
static bool may_adopt(const struct lock_request *r)
{
    const struct lock_owner *l = r->lock_owner;
    if (r->want.mode == RANGE_NONE || l->lost)
        return false;
    bool shares_hold = l->adopted != NULL || l->covered_by != NULL || l->covers != NULL;
    if (l->ranges.n > 0 || shares_hold || flock_has_sent_command(l))
        return false;
    return !is_converting(r) && !lock_request_was_begun(r) && !handle_is_wait(r->handle);
}

static void on_target_shown(void *arg, const struct client_reply *reply)
{
    struct lock_request *r = arg;
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    r->sent = false;
    r->shown_token = node != NULL && node->n_holds > 0 ? node->holds[0]->token : 0;
    r->is_target_shown = error != ETIMEDOUT;
    if (lock_request_fs(r)->closed)
        lock_request_finish(r, EIO);
    else if (!r->may_hold || lock_request_is_dropped(r))
        lock_request_restart(r);
    else if (is_orphan(r) || r->lock_owner->lost)
        lock_request_fail(r, ESTALE);
    else /* Another thread's rollback has left its grant to this request. */
        lock_request_send_step(r, STEP_ACQUIRE);
}

/* Ask the cluster which hold the request would meet.  The mount cannot tell whether the descriptor's
 * file is gone, because another host may have given it a second name. */
static void query_target(struct lock_request *r)
{
    struct fs *fs = lock_request_fs(r);
    struct target target = target_of_inode(r->handle->inode);
    Hf__Query query = HF__QUERY__INIT;
    query.what = HF__QUERY__WHAT__SHOW;
    query.brief = query.or_name = true;
    target_query(&target, &query);
    lock_request_set_step(r, STEP_ACQUIRE);
    r->may_hold = false; /* See may_adopt(). */
    int status =
        client_query(fs->client, &query, fs->options->timeout_ms, false, on_target_shown, r);
    r->sent = status >= 0;
    if (!r->sent)
        lock_request_finish(r, errno_of_status(status));
}

bool lease_lock_begin(struct lock_request *r)
{
    const struct lock_owner *l = r->lock_owner;
    struct lease *lease = lock_owner_locks_lease(l) ? l->adopted : NULL;
    struct lease *at_name = NULL;
    if (lease == NULL && lock_request_fs(r)->leases.n_live > 0 && may_adopt(r)) {
        lease = lease_lock_find_lease(r->handle, r->request.caller.uid, r->process);
        if (lease == NULL)
            at_name = lease_lock_find_at_name(r->handle, r->request.caller.uid, r->process);
    }
    if (at_name != NULL && !r->is_target_shown) {
        query_target(r);
        return true;
    }
    if (at_name != NULL && at_name->token == r->shown_token)
        lease = at_name;
    if (lease == NULL)
        return false;
    if (r->want.mode == RANGE_NONE) {
        unlock(r);
        lock_request_finish(r, 0);
    } else if (r->handle->lost || !lease_check(lease)) {
        lock_request_finish(r, ESTALE);
    } else {
        lock(r, lease);
    }
    return true;
}
