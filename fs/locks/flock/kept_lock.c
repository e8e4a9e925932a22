/* Gives a closed lock, which only its stopping job keeps, to a member that requests it again.
 *
 * An equal request takes over the hold, so no other client gets the lock while the job cleans up.  Any
 * other request that conflicts with the hold counts as its explicit release.
 *
 * The cluster still attributes the hold to the thread that acquired it, and can therefore report a
 * deadlock that the end of the job resolves.  Such a request starts again after the hold's release. */
#include "fs/locks/flock/request_internal.h"

static bool is_on_same_file(const struct lock_owner *kept, const struct lock_owner *l)
{
    struct target a = lock_owner_target(kept), b = lock_owner_target(l);
    if (a.file_id != 0 && b.file_id != 0)
        return a.file_id == b.file_id;
    return kept->place != PLACE_MOVED && target_same_name(a, b);
}

static bool is_requested(const struct lock_owner *kept, const struct lock_request *r)
{
    if (!kept->is_closed || is_orphan(r) || r->want.mode == RANGE_NONE)
        return false;
    if (!byte_ranges_any(&kept->ranges, r->want.start, r->want.end) ||
        !is_on_same_file(kept, r->lock_owner))
        return false;
    struct stopping *s = &kept->file->fs->jobs.stopping;
    /* A holder that has left the job can finish its cleanup, but must wait to start over. */
    if (stopping_has_left(s, r->process.pid))
        return !kept->lost && process_equal(kept->process, r->process);
    return stopping_has_member(s, &kept->mark, r->process.pid);
}

static bool has_own_hold(const struct lock_owner *l)
{
    return l->adopted == NULL && l->covered_by == NULL && l->covers == NULL;
}

static bool asks_for_same_hold(const struct lock_owner *kept, const struct lock_request *r)
{
    const struct byte_range *range = byte_ranges_from(&kept->ranges, 0);
    if (kept->kind != r->want.kind || kept->ranges.n != 1 ||
        kept->handle->wait.spec.limit != r->handle->wait.spec.limit)
        return false;
    return range->start == r->want.start && range->end == r->want.end &&
           range->mode == r->want.mode;
}

static bool can_take_over(const struct lock_owner *kept, const struct lock_request *r)
{
    const struct lock_owner *l = r->lock_owner;
    bool is_alone = TAILQ_FIRST(&l->requests) == r && TAILQ_NEXT(r, link) == NULL;
    if (!is_alone || l->ranges.n > 0 || l->lost || !TAILQ_EMPTY(&kept->requests))
        return false;
    return has_own_hold(kept) && has_own_hold(l) && kept->uid == r->request.caller.uid &&
           asks_for_same_hold(kept, r);
}

/* The cluster grants a hold to its owner again, ahead of the queue. */
static void take_over(struct lock_owner *kept, struct lock_request *r)
{
    struct lock_owner *l = r->lock_owner;
    char *text = xstrdup(kept->text);
    l->mark.job = kept->mark.job;
    lock_owner_set(kept, 0, RANGE_END, RANGE_NONE);
    lock_owner_reset_text(kept);
    kept_lock_on_end(kept);
    lock_owner_detach(kept);
    lock_owner_set_text(l, text);
    lock_owner_changed(l);
    r->may_hold = true;
}

static struct lock_owner *find_kept(const struct lock_request *r,
                                    bool (*matches)(const struct lock_owner *,
                                                    const struct lock_request *))
{
    for (const struct lock_file *f = lock_request_fs(r)->flock->lock_files; f != NULL;
         f = f->hh.next) {
        FOREACH_OWNER(kept, f) {
            if (matches(kept, r))
                return kept;
        }
    }
    return NULL;
}

void kept_lock_on_request(struct lock_request *r)
{
    struct lock_owner *kept;
    if (lock_request_fs(r)->jobs.stopping.members == NULL || lock_request_was_begun(r))
        return;
    while ((kept = find_kept(r, is_requested)) != NULL) {
        if (can_take_over(kept, r)) {
            take_over(kept, r);
            return;
        }
        flock_drop_owner(kept);
    }
}

static bool was_closed_by_caller(const struct lock_owner *kept, const struct lock_request *r)
{
    return kept->is_closed && process_equal(kept->process, r->process);
}

bool kept_lock_defers(struct lock_request *r)
{
    if (find_kept(r, was_closed_by_caller) == NULL)
        return false;
    lock_request_set_step(r, STEP_WAIT_FOR_CANCEL);
    r->n_deadlocks = 0;
    r->is_deferred = true;
    return true;
}

static void resume_deferred(uv_timer_t *timer)
{
    const struct fs *fs = timer->data;
    struct lock_request *r = LIST_FIRST(&fs->flock->lock_requests);
    while (r != NULL) {
        if (!r->is_deferred) {
            r = LIST_NEXT(r, in_fs);
            continue;
        }
        r->is_deferred = false;
        flock_run_queue(r->lock_owner); /* May free any request of that owner. */
        r = LIST_FIRST(&fs->flock->lock_requests);
    }
}

void kept_lock_on_end(const struct lock_owner *kept)
{
    const struct fs *fs = kept->file->fs;
    /* The timer lets the release go first, and keeps new requests out of the caller's loop. */
    if (!fs->closed)
        (void)uv_timer_start(&fs->flock->deferred_timer, resume_deferred, 0, 0);
}

void kept_lock_on_close(const struct lock_owner *kept)
{
    struct lock_request *r;
    LIST_FOREACH(r, &kept->file->fs->flock->lock_requests, in_fs) {
        struct lock_owner *l = r->lock_owner;
        bool is_queued = r->sent && l->handle != NULL && l->handle != kept->handle;
        if (is_queued && flock_only_waits(l) && is_requested(kept, r)) {
            flock_drop_owner(l); /* Restarts the request. */
            return;
        }
    }
}
