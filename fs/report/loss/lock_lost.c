#include "fs/report/loss/lock_lost.h"

#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/fence/fence.h"
#include "fs/locks/fence/lost_walk.h"
#include "fs/locks/flock/request.h"
#include "fs/report/control/control.h"
#include "fs/report/loss/holder_leave.h"
#include "fs/report/loss/job_signal.h"
#include "fs/report/loss/loss_queue.h"
#include "fs/report/loss/revalidate.h"
#include "fs/report/loss/stop_confirm.h"
#include "fs/report/watch/poller.h"
#include "raftstore/base/protocol.h"
#include "raftstore/client/resume.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>

/* Return the process that acts for a lock. */
static struct process_id process_of(const struct lock_owner *l)
{
    return successors_first_alive(l->file->fs->processes, l->successors, l->n_successors);
}

static void lose_handle(struct handle *h)
{
    h->lost = true;
    referent_apply(h, ON_USE);
    handle_changed(h);
}

/* Make the loss final: the owner's handles return ESTALE from now on. */
static void lose(struct lock_owner *l)
{
    lock_owner_set_lost(l, true);
    lock_owner_notify(l, NOTICE_REPORTED);
    lock_owner_each_handle(l, lose_handle);
    struct byte_range *range = byte_ranges_from(&l->ranges, 0);
    if (range != NULL)
        l->lost_start = range->start;
    for (; range != NULL; range = byte_ranges_next(range))
        l->lost_end_inverted = RANGE_END - range->end;
    lock_owner_set(l, 0, RANGE_END, RANGE_NONE);
    lock_owner_each_handle(l, poll_wake);
    if (l->covers != NULL)
        lose(l->covers);
}

/* State of one pass over the mount's lock owners. */
struct pass {
    struct fs *fs;
    bool has_lost; /* The pass has marked an owner as lost. */
};

/* Call `visit` for every lock owner that holds a flock or fcntl lock through the mount's session,
 * rather than through a lease. */
static void each(struct fs *fs, void (*visit)(struct pass *pass, struct lock_owner *l))
{
    struct pass pass = {.fs = fs};
    struct lock_file *f, *next_file;
    struct lock_owner *l, *next;
    HASH_ITER(hh, fs->flock->lock_files, f, next_file)
    {
        lock_file_ref(f);
        LIST_FOREACH_SAFE(l, &f->lock_owners, in_file, next) {
            if (lock_owner_holds(l))
                visit(&pass, l);
        }
        lock_file_unref(f);
    }
}

static struct loss_cause session_loss_cause(const struct fs *fs)
{
    if (fs->closed)
        return loss_cause(LOSS_UNMOUNTED);
    return loss_cause(client_session_ended_early(fs->client) ? LOSS_UNKNOWN : LOSS_EXPIRED);
}

/* Signal the jobs of a lost session.  This precedes all other work, since the next grant is near. */
static void signal_session(struct fs *fs)
{
    if (fs->flock->lock_files == NULL || !job_signal_applies(fs, NULL))
        return;
    struct stop_plan plan = job_signal_plan(fs, NULL, session_loss_cause(fs).reason);
    bool has_ended = client_info(fs->client).session_id == 0;
    for (const struct lock_file *f = fs->flock->lock_files; f != NULL; f = f->hh.next) {
        FOREACH_OWNER(l, f) {
            if (has_ended && lock_owner_holds(l) && l->lost)
                stopping_hasten(&fs->jobs.stopping, &l->mark, plan);
            if (!lock_owner_holds(l) || l->lost)
                continue;
            l->signaled = process_of(l);
            if (!fs->closed || fs->jobs.ending == LOSS_NONE)
                job_signal_lock(l, plan);
        }
    }
    job_signal_send(fs, false);
}

/* After signal_session(), mark an owner's locks as possibly lost. */
static void on_lost(struct pass *pass, struct lock_owner *l)
{
    struct fs *fs = pass->fs;
    if (l->lost)
        return;
    struct process_id process = job_signal_applies(fs, NULL) ? l->signaled : process_of(l);
    if (!pass->has_lost) {
        pass->has_lost = true;
        client_revoke_changes(fs->client);
    }
    lock_owner_set_lost(l, true);
    fence_note_loss(l, process);
    control_lock_lost(fs, l);
    control_real_loss(fs, l->uid, session_loss_cause(fs).reason);
    lock_owner_each_handle(l, poll_wake);
    loss_log_lock(bytes_str(l->path), l->token, process.pid, session_loss_cause(fs));
}

static void release_if_notified(struct pass *pass, struct lock_owner *l)
{
    (void)pass;
    if (l->notice == NOTICE_NONE || lock_owner_awaits_job(l))
        return;
    stop_confirm_add_lock(l); /* The outage may have hidden a break. */
    lose(l);
    holder_leave_release(l);
}

/* Handle a resumed session, whose holds are all intact in the cluster. */
static void on_resumed(struct pass *pass, struct lock_owner *l)
{
    if (l->notice == NOTICE_NONE)
        lock_owner_set_lost(l, false);
    else
        release_if_notified(pass, l);
}

static void on_ended(struct pass *pass, struct lock_owner *l)
{
    on_lost(pass, l); /* Does nothing if the loss is already known. */
    if (client_session_ended_early(pass->fs->client)) /* An operator may have broken the session. */
        stop_confirm_add_lock(l);
    lose(l);
    lock_owner_uncover(l);
    if (l->covers != NULL)
        lock_owner_uncover(l->covers);
}

static void revalidate(struct pass *pass, struct lock_owner *l)
{
    revalidate_lock_owner(pass->fs, l, LOSS_UNKNOWN);
}

void lock_lost_session(struct fs *fs, enum client_session_event event)
{
    if (event == CLIENT_SESSION_LOST) {
        signal_session(fs);
        each(fs, on_lost);
    } else if (event == CLIENT_SESSION_RESUMED) {
        each(fs, on_resumed);
        flock_session_resumed(fs);
    } else if (event == CLIENT_SESSION_SAFE) {
        flock_session_resumed(fs); /* A late daemon may have read a grant after the deadline. */
    } else if (event == CLIENT_SESSION_ENDED) {
        if (client_session_ended_early(fs->client)) { /* The host's clock may have been paused. */
            fs->jobs.ended_early_boot_ns = clock_boot_ns(clock_system());
            stopping_end_grace(&fs->jobs.stopping);
        }
        signal_session(fs);
        each(fs, on_ended);
        flock_session_ended(fs);
    }
}

void lock_lost_after_jobs(struct fs *fs)
{
    struct lease *h, *next;
    for (const struct lock_file *f = fs->flock->lock_files; f != NULL; f = f->hh.next) {
        FOREACH_OWNER(l, f) {
            if (stopping_unmark(&fs->jobs.stopping, &l->mark))
                lock_owner_changed(l);
        }
    }
    HASH_ITER(hh, fs->leases.by_token, h, next)
    {
        if (!stopping_unmark(&fs->jobs.stopping, &h->job.mark))
            continue;
        lease_changed(h);
        if (h->is_unheld)
            auto_renew_lock_changed(h);
    }
    /* Without a live session, the next session event releases the locks. */
    if (client_session_live(fs->client))
        each(fs, release_if_notified);
}

void lock_lost_restored(struct fs *fs)
{
    fence_restored(fs);
    if (client_info(fs->client).session_id == 0)
        lock_lost_session(fs, CLIENT_SESSION_ENDED);
    else
        client_check_session(fs->client); /* Leads to lock_lost_session(). */
}

static void give_up(struct fs *fs, struct lock_owner *l, struct loss_cause cause, bool has_job)
{
    struct process_id process = process_of(l);
    bool is_stopping = lock_owner_awaits_job(l);
    if (has_job && job_signal_applies(fs, NULL)) {
        struct stop_plan plan = job_signal_plan(fs, NULL, cause.reason);
        if (!l->lost ||
            plan.signal == SIGKILL) /* Otherwise the job got its signal with the session. */
            job_signal_lock(l, plan);
        job_signal_send(fs, cause.reason == LOSS_UNCONFIRMED);
    }
    /* The session may have timed out before the cluster shows that the lock is gone.  A holder that
     * knows of that loss no longer relies on the lock, except during its grace period. */
    if (!l->lost || l->notice == NOTICE_NONE || is_stopping) {
        loss_log_lock(bytes_str(l->path), l->token, process.pid, cause);
        control_lock_lost(fs, l);
        control_real_loss(fs, l->uid, cause.reason);
        fence_note_loss(l, process);
    }
    if (has_job)
        stop_confirm_add_lock(l);
    lose(l);
    holder_leave_release(l); /* Releases any remaining ranges; may free `l`. */
}

void lock_lost(struct fs *fs, struct lock_owner *l, struct loss_cause cause)
{
    give_up(fs, l, cause, true);
}

static struct lock_owner *find_due_reinstatement(const struct lock_file *f, uint64_t until_boot_ns)
{
    FOREACH_OWNER(l, f) {
        if (l->reinstate_by_boot_ns != 0 && l->reinstate_by_boot_ns <= until_boot_ns &&
            l->replacement != REPLACEMENT_UNDOING)
            return l;
    }
    return NULL;
}

void lock_lost_by_reinstatement(struct fs *fs, uint64_t until_boot_ns)
{
    struct lock_file *f, *next;
    struct lock_owner *l;
    HASH_ITER(hh, fs->flock->lock_files, f, next)
    {
        lock_file_ref(f);
        while ((l = find_due_reinstatement(f, until_boot_ns)) != NULL) {
            l->reinstate_by_boot_ns = 0;
            lock_owner_changed(l);
            if (lock_owner_holds(l))
                lock_lost(fs, l, loss_cause(LOSS_UNCONFIRMED));
        }
        lock_file_unref(f);
    }
}

void lock_lost_by_rename(struct fs *fs, const struct target *name)
{
    struct lock_file *f = lock_file_find(fs, name);
    struct lock_owner *l, *next;
    if (f == NULL)
        return;
    lock_file_ref(f);
    LIST_FOREACH_SAFE(l, &f->lock_owners, in_file, next) {
        if (!lock_owner_holds(l) && !flock_has_sent_command(l))
            continue;
        if (!l->lost) {
            give_up(fs, l, loss_cause(LOSS_UNCONFIRMED), !flock_only_waits(l));
            continue;
        }
        /* A resumed session must not make the lock valid again. */
        lock_owner_notify(l, NOTICE_REPORTED);
    }
    lock_file_unref(f);
}

/* Check with the cluster whether a flock or fcntl lock is still held, after an event reports its
 * release. The release came either from a local unlock that has already completed, or from a client
 * that knows the token. */
static void on_released(struct fs *fs, const Hf__Event *event)
{
    struct lock_owner *l = lock_owner_find_holder(fs, pack_bytes(event->owner));
    if (l != NULL && byte_ranges_any(&l->ranges, event->start, UINT64_MAX - event->end_inverted))
        revalidate_lock_owner(fs, l, LOSS_RELEASED);
}

static void on_taken_away(struct fs *fs, const Hf__Event *event, enum loss_reason reason)
{
    struct lock_owner *l;
    while ((l = lock_owner_find_holder(fs, pack_bytes(event->owner))) != NULL)
        /* The next iteration finds any other local owner that relied on the same hold. */
        lock_lost(fs, l,
                  (struct loss_cause){.reason = reason,
                                      .broken_by = pack_bytes(event->broken_by),
                                      .break_reason = pack_bytes(event->break_reason)});
}

static void on_broken(struct fs *fs, const Hf__Event *event)
{
    struct bytes owner = pack_bytes(event->owner);
    const struct lock_owner *l = lock_owner_with_text(fs, owner);
    bool is_lock = event->kind == LOCK_KIND_FLOCK || event->kind == LOCK_KIND_POSIX;
    /* The break may have overtaken the release of a lock that its holder has given up. */
    if (is_lock && l == NULL && owner_is_of(&fs->namer, owner))
        stop_confirm_add_released(fs, event);
    on_taken_away(fs, event, LOSS_BROKEN);
}

/* Handle a hold that has moved with the file `event->file_id`. */
static void on_moved_with_file(struct fs *fs, struct lock_owner *l, const Hf__Event *event)
{
    if (l->token != event->token) {
        /* The hold is an earlier range, or another thread's grant on a file that has left the name,
         * which fs/locks/flock/grant_check.c withdraws.  Only the cluster can tell them apart.  This
         * mount's own rename binds the owner when its result arrives. */
        if (event->file_id != lock_owner_target(l).file_id && !l->file->is_moving)
            revalidate_lock_owner(fs, l, LOSS_RENAMED);
        return;
    }
    if (lock_owner_holds(l))
        l->place = PLACE_MOVED;
    /* A lock held on a name attaches to whichever file takes that name, which may not be the file
     * that the owner opened. */
    if (lock_owner_holds(l) || l->covers != NULL)
        lock_owner_granted_on(l, event->file_id);
    else if (lock_owner_target(l).file_id == 0)
        cluster_release(fs, l->path, event->token); /* Its request will lock the name instead. */
}

/* Handle the rename of a flock or fcntl hold of this mount. A hold that moved with its file is
 * still valid. Any other is released and reported as lost: a client that knew its token renamed it,
 * or its release under the old name arrived too late. */
static void on_renamed(struct fs *fs, const Hf__Event *event)
{
    struct bytes owner = pack_bytes(event->owner);
    if (!owner_is_of(&fs->namer, owner) || event->deadline_ns != 0)
        return;
    struct lock_owner *l = event->file_id != 0 ? lock_owner_with_text(fs, owner) : NULL;
    if (l != NULL) {
        on_moved_with_file(fs, l, event);
        return;
    }
    on_taken_away(fs, event, LOSS_RENAMED);
    char *path = pack_text(event->path2);
    cluster_release(fs, path, event->token);
    free(path);
}

void lock_lost_on_event(struct fs *fs, const Hf__Event *event)
{
    bool ended = event->type == LOCK_EFFECT_ENDED; /* Session loss is reported separately. */
    if (ended && event->code == LOCK_RELEASED)
        on_released(fs, event);
    else if (ended && event->code == LOCK_BROKEN)
        on_broken(fs, event);
    else if (event->type == LOCK_EFFECT_RENAMED)
        on_renamed(fs, event);
}

bool lock_lost_during(const struct fuse_request *r)
{
    struct lineage caller;
    const struct lock_owner *l;
    if (!fence_saw_loss(r))
        return false;
    fuse_request_lineage(r, &caller);
    LIST_FOREACH(l, &r->fs->flock->lost_owners, in_lost) {
        if (lock_owner_authorized(l, r->caller.uid, &caller))
            return true;
    }
    return false;
}

bool lock_lost_stops_walk(const struct fuse_request *r, uint64_t inode)
{
    if (!lock_lost_during(r))
        return false;
    lost_walk_after_getattr(r, inode);
    return true;
}

void lock_lost_close(struct fs *fs)
{
    struct lease *h, *next;
    signal_session(fs);
    each(fs, on_lost);
    HASH_ITER(hh, fs->leases.by_token, h, next)
    {
        if (h->state == LEASE_LIVE && auto_renew_is_active(h))
            lease_effect_add_loss(h, loss_cause(LOSS_UNMOUNTED));
    }
    loss_queue_drain(fs);
}

void fs_on_gap(struct fs *fs)
{
    struct lease *h, *next;
    if (fs->pending_commands != NULL)
        return; /* fs_restored() revalidates all holds later. */
    revalidate_clear(fs->revalidations);
    each(fs, revalidate);
    HASH_ITER(hh, fs->leases.by_token, h, next)
    {
        if (h->state == LEASE_LIVE || h->may_be_directory)
            revalidate_lease(fs, h);
    }
    if (fs->n_lock_owners_made > 0)
        revalidate_session(fs);
}
