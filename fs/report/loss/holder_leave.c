#include "fs/report/loss/holder_leave.h"

#include "fs/report/loss/revalidate.h"
#include "fs/report/loss/stop_confirm.h"

#include <stdlib.h>

/* A holder with more stays a member, because one turn reads them all. */
#define DESCRIPTORS_MAX 8192

static bool is_stopped(const struct lock_owner *l)
{
    if (l->lost || l->adopted != NULL || l->reinstate_by_boot_ns != 0)
        return true;
    /* A previous daemon may have signaled the loss of a restored lock without saving it. */
    bool is_unchecked = l->place == PLACE_UNKNOWN && revalidate_is_checking(l->file->fs);
    return l->ranges.n > 0 &&
           (is_unchecked || l->mark.is_evicted || !client_session_live(l->file->fs->client));
}

/* Return the position of a process among those that can hold a lock, or their number. */
static unsigned successor_index(const struct process_id *successors, unsigned n, uint32_t pid)
{
    unsigned i = 0;
    while (i < n && successors[i].pid != pid)
        i++;
    return i;
}

/* Return true if `pid` is the first of a lock's successors that still runs. */
static bool
is_holder(const struct fs *fs, const struct process_id *successors, unsigned n, uint32_t pid)
{
    unsigned i = successor_index(successors, n, pid);
    return i < n && successors_first_alive(fs->processes, successors, i).pid == 0;
}

/* Return true if an open file has a lost lock that `pid` can hold, and that is not unlocked. */
static bool has_lost_lock(const struct handle *h, uint32_t pid)
{
    const struct lock_owner *l;
    bool has_lost_owner = false;
    if (h->closed || h->awaits_job)
        return false;
    FOREACH_LINKED_OWNER(l, h) {
        if (is_stopped(l) && !l->is_unlocked &&
            successor_index(l->successors, l->n_successors, pid) < l->n_successors)
            return true;
        has_lost_owner |= l->lost || l->is_unlocked;
    }
    return h->lost && !has_lost_owner;
}

/* This needs no read of /proc, and decides all but the last close of a process with many locks. */
static bool has_unclosed_lock(const struct fs *fs, uint32_t pid)
{
    const struct handle *h;
    LIST_FOREACH(h, &fs->files->handles, link) {
        const struct open_trace *t =
            has_lost_lock(h, pid) ? open_trace_find(&fs->jobs.traces, h->number) : NULL;
        if (t != NULL && t->opener == pid && !open_trace_has_closer(t, pid))
            return true;
    }
    return false;
}

static bool may_have_lost_lock(const struct fs *fs, struct descriptors *d)
{
    const struct handle *h;
    /* A process without descriptors is exiting or hidden. */
    if (!descriptors_read(d, &(long){DESCRIPTORS_MAX}) || d->n == 0)
        return true;
    LIST_FOREACH(h, &fs->files->handles, link) {
        struct file_identity file = handle_identity(h);
        size_t n_opens = has_lost_lock(h, d->pid) ? descriptors_count_opens(d, &file) : 0;
        if (n_opens > 0 && !open_trace_excludes(open_trace_find(&fs->jobs.traces, h->number),
                                                d->pid, n_opens, true))
            return true;
    }
    return false;
}

/* The remaining members may work under the holder's other locks, so those still wait for the job. */
static void mark_other_locks(struct fs *fs, uint32_t pid)
{
    for (const struct lock_file *f = fs->flock->lock_files; f != NULL; f = f->hh.next) {
        FOREACH_OWNER(l, f) {
            if (l->ranges.n == 0 || !is_holder(fs, l->successors, l->n_successors, pid))
                continue;
            stopping_mark(&fs->jobs.stopping, &l->mark, pid);
            lock_owner_changed(l);
        }
    }
    for (struct lease *h = fs->leases.by_token; h != NULL; h = h->hh.next) {
        if (h->state != LEASE_LIVE)
            continue;
        struct lock_job job = lease_job_describe(h);
        if (job.keeper.pid != pid && !is_holder(fs, job.successors, job.n_successors, pid))
            continue;
        stopping_mark(&fs->jobs.stopping, &h->job.mark, pid);
        lease_changed(h);
    }
}

void holder_leave_after_close(struct fs *fs, uint32_t pid)
{
    struct descriptors d = {.pid = pid};
    uint64_t now_boot_ns = clock_boot_ns(clock_system());
    if (pid == 0 || !stopping_may_leave(&fs->jobs.stopping, pid))
        return;
    if (!has_unclosed_lock(fs, pid) && !may_have_lost_lock(fs, &d) &&
        stopping_leave(&fs->jobs.stopping, pid, now_boot_ns)) {
        mark_other_locks(fs, pid);
    } else if (revalidate_is_checking(fs)) {
        id_list_add(&fs->jobs.leaving, pid);
        pid_list_compact(&fs->jobs.leaving);
    }
    free(d.list);
    free(d.unread.ids);
}

void holder_leave_after_checks(struct fs *fs)
{
    while (fs->jobs.leaving.n > 0 && !fs->closed && !revalidate_is_checking(fs))
        holder_leave_after_close(fs, fs->jobs.leaving.ids[--fs->jobs.leaving.n]);
}

static void mark_if_left(struct fs *fs, const struct process_id *successors, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        if (stopping_has_left(&fs->jobs.stopping, successors[i].pid))
            mark_other_locks(fs, successors[i].pid);
    }
}

void holder_leave_restored(struct fs *fs)
{
    for (const struct lock_file *f = fs->flock->lock_files; f != NULL; f = f->hh.next) {
        FOREACH_OWNER(l, f)
            mark_if_left(fs, l->successors, l->n_successors);
    }
    for (const struct lease *h = fs->leases.by_token; h != NULL; h = h->hh.next) {
        mark_if_left(fs, h->successors, h->n_successors);
        mark_if_left(fs, h->job.renewers, h->job.n_renewers);
    }
}

/* Return the owner that records an unlock, or NULL.
 *
 * A loss detaches an owner that has a request in flight.  The descriptor then has no owner, or one
 * without a process, on which that request has restarted and failed. */
static struct lock_owner *
owner_for_unlock(fuse_req_t req, struct handle *h, uint64_t owner, const struct lock_want *want)
{
    const struct fuse_ctx *caller = fuse_req_ctx(req);
    struct lock_owner *l = lock_owner_find_to_release(h, want->kind, owner);
    if (l != NULL && l->process.pid != 0)
        return l;
    if (!h->lost || !h->was_locked || want->start != 0 || want->end != RANGE_END)
        return l;
    struct process_id process = process_of_thread(h->fs->processes, (uint32_t)caller->pid);
    l = l != NULL ? l : lock_owner_new(h, want->kind, owner, process);
    lock_owner_set_process(l, caller->uid, process);
    return l;
}

void holder_leave_release(struct lock_owner *l)
{
    struct handle *h = l->handle;
    if (!l->is_unlocked || TAILQ_EMPTY(&l->requests) || h == NULL || h->closed) {
        flock_release_owner(l);
        return;
    }
    lock_owner_ref(l);
    flock_release_owner(l);
    /* The unlock was still in flight, so the owner is detached. */
    if (l->handle == NULL && lock_owner_find(h, l->kind, l->kernel_owner) == NULL) {
        struct lock_owner *record = lock_owner_new(h, l->kind, l->kernel_owner, l->process);
        lock_owner_set_process(record, l->uid, l->process);
        record->is_unlocked = true;
        lock_owner_changed(record);
    }
    lock_owner_unref(l);
}

void holder_leave_on_unlock(fuse_req_t req,
                            struct handle *h,
                            uint64_t owner,
                            const struct lock_want *want)
{
    struct lock_owner *l = owner_for_unlock(req, h, owner, want);
    if (l == NULL || !flock_unlocks_all(l, want))
        return;
    struct open_trace *t = open_trace_find(&l->file->fs->jobs.traces, l->handle->number);
    if (t != NULL) {
        t->is_in_use = true;
        handle_changed(l->handle);
    }
    l->is_unlocked = true;
    lock_owner_changed(l);
    stopping_cancel(&l->file->fs->jobs.stopping, l->handle->number, l->process);
    stop_confirm_check(h->fs);
    /* The holder can be an ancestor, as after `flock 9` in a shell. */
    for (unsigned i = 0; i < l->n_successors; i++)
        holder_leave_after_close(l->file->fs, l->successors[i].pid);
}
