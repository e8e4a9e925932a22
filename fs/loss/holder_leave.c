#include "fs/loss/holder_leave.h"

#include <stdlib.h>

/* A holder with more stays a member, because one turn reads them all. */
#define DESCRIPTORS_MAX 8192

static bool is_stopped(const struct lock_owner *l)
{
    if (l->lost || l->adopted != NULL || l->reinstate_by_boot_ns != 0)
        return true;
    /* A previous daemon may have signaled the loss of a restored lock without saving it. */
    bool is_restored = l->place == PLACE_UNKNOWN;
    return l->ranges.n > 0 &&
           (is_restored || l->mark.is_evicted || !client_session_live(l->file->fs->client));
}

/* Return the position of a process among those that can hold the lock, or their number. */
static unsigned successor_index(const struct lock_owner *l, uint32_t pid)
{
    unsigned i = 0;
    while (i < l->n_successors && l->successors[i].pid != pid)
        i++;
    return i;
}

/* Return true if an open file has a lost lock that `pid` can hold, and that is not unlocked. */
static bool has_lost_lock(const struct handle *h, uint32_t pid)
{
    const struct lock_owner *l;
    bool has_lost_owner = false;
    if (h->closed || h->awaits_job)
        return false;
    FOREACH_LINKED_OWNER(l, h) {
        if (is_stopped(l) && !l->is_unlocked && successor_index(l, pid) < l->n_successors)
            return true;
        has_lost_owner |= l->lost || l->is_unlocked;
    }
    return h->lost && !has_lost_owner;
}

/* This needs no read of /proc, and decides all but the last close of a process with many locks. */
static bool has_unclosed_lock(const struct fs *fs, uint32_t pid)
{
    const struct handle *h;
    LIST_FOREACH(h, &fs->handles, link) {
        const struct open_trace *t =
            has_lost_lock(h, pid) ? open_trace_find(&fs->traces, h->number) : NULL;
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
    LIST_FOREACH(h, &fs->handles, link) {
        struct file_identity file = handle_identity(h);
        size_t n_opens = has_lost_lock(h, d->pid) ? descriptors_count_opens(d, &file) : 0;
        if (n_opens > 0 &&
            !open_trace_excludes(open_trace_find(&fs->traces, h->number), d->pid, n_opens, true))
            return true;
    }
    return false;
}

/* The remaining members may work under the holder's other locks, so those still wait for the job. */
static void mark_other_locks(struct fs *fs, uint32_t pid)
{
    for (const struct lock_file *f = fs->lock_files; f != NULL; f = f->hh.next) {
        FOREACH_OWNER(l, f) {
            unsigned i = successor_index(l, pid);
            if (l->ranges.n == 0 || i == l->n_successors ||
                successors_first_alive(fs->processes, l->successors, i).pid != 0)
                continue;
            stopping_mark(&fs->stopping, &l->mark, pid);
            lock_owner_changed(l);
        }
    }
}

void holder_leave_after_close(struct fs *fs, uint32_t pid)
{
    struct descriptors d = {.pid = pid};
    uint64_t now_boot_ns = clock_boot_ns(clock_system());
    if (pid != 0 && stopping_may_leave(&fs->stopping, pid) && !has_unclosed_lock(fs, pid) &&
        !may_have_lost_lock(fs, &d) && stopping_leave(&fs->stopping, pid, now_boot_ns))
        mark_other_locks(fs, pid);
    free(d.list);
    free(d.unread.ids);
}

void holder_leave_restored(struct fs *fs)
{
    for (const struct lock_file *f = fs->lock_files; f != NULL; f = f->hh.next) {
        FOREACH_OWNER(l, f) {
            for (unsigned i = 0; i < l->n_successors; i++) {
                if (stopping_has_left(&fs->stopping, l->successors[i].pid))
                    mark_other_locks(fs, l->successors[i].pid);
            }
        }
    }
}

void holder_leave_on_unlock(struct lock_owner *l, const struct lock_want *want)
{
    if (l == NULL || !flock_unlocks_all(l, want))
        return;
    struct open_trace *t = open_trace_find(&l->file->fs->traces, l->handle->number);
    if (t != NULL) {
        t->is_in_use = true;
        handle_changed(l->handle);
    }
    l->is_unlocked = true;
    lock_owner_changed(l);
    stopping_cancel(&l->file->fs->stopping, l->handle->number, l->process);
    /* The holder can be an ancestor, as after `flock 9` in a shell. */
    for (unsigned i = 0; i < l->n_successors; i++)
        holder_leave_after_close(l->file->fs, l->successors[i].pid);
}
