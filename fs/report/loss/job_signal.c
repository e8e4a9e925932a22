#include "fs/report/loss/job_signal.h"

#include "fs/report/loss/holder_leave.h"
#include "fs/report/loss/stop_confirm.h"
#include "raftstore/base/proc.h"
#include "raftstore/client/deadline.h"

#include <errno.h>

#define PAUSE_NS NS_PER_MS /* Between two turns, for renewals and requests. */

/* Return true if the last confirmed renewal of the lease was sent before this time. */
static bool was_renewed_before(const struct lease_terms *lease, uint64_t boot_ns)
{
    const struct client_lease_state *state = &lease->deadline;
    return boot_ns != 0 && lease->has_deadline &&
           state->until_boot_ns < deadline_after_grace(boot_ns, state->ttl_ms - state->reserved_ms);
}

/* After a restart with `noprotect`, an ordinary user can break a lock until the cluster knows of that
 * option.  The mount therefore still stops a job until its lock has been renewed after that. */
static bool is_still_promised(const struct client_info *info, const struct lease_terms *lease)
{
    bool is_pending = info->protection_end_boot_ns == UINT64_MAX;
    if (lease == nullptr)
        return is_pending;
    return lease->grace_ms != 0 && lease->is_renewed &&
           (is_pending || was_renewed_before(lease, info->protection_end_boot_ns));
}

static bool applies(const struct fs *fs, const struct lease_terms *lease)
{
    if (fs->jobs.ending == LOSS_SHUTDOWN)
        return true;
    struct client_info info = client_info(fs->client);
    if (is_still_promised(&info, lease))
        return true;
    if ((lease == NULL || info.session_id != 0) &&
        stop_plan_spares(fs->options, info.session_grace_ms, lease != NULL ? lease->grace_ms : 0))
        return false;
    return stop_plan_applies(fs->options,
                             lease == NULL || lease->is_renewed || lease->may_be_directory);
}

bool job_signal_applies(const struct fs *fs, const struct lease *lease)
{
    if (lease == NULL)
        return applies(fs, NULL);
    struct lease_terms terms = lease_terms_of(lease);
    return applies(fs, &terms);
}

bool job_signal_reaches_all(struct fs *fs)
{
    for (const struct lock_file *f = fs->flock->lock_files; f != NULL && !fs->jobs.sees_holders;
         f = f->hh.next) {
        FOREACH_OWNER(l, f) {
            if (l->process.pid == 0)
                return false;
        }
    }
    fs->jobs.sees_holders = true; /* caller_check.h refuses all further such callers. */
    return true;
}

static uint64_t lease_deadline_boot_ns(const struct lease_terms *lease)
{
    const struct client_lease_state *state = &lease->deadline;
    bool is_capped = state->cap_boot_ns != 0 && state->cap_boot_ns < state->until_boot_ns;
    return is_capped ? state->cap_boot_ns : state->until_boot_ns;
}

struct stop_plan
job_signal_plan(const struct fs *fs, const struct lease_terms *lease, enum loss_reason reason)
{
    struct client_info info = client_info(fs->client);
    struct stop_cause cause = {reason, info.session_deadline_boot_ns, info.session_grace_ms,
                               info.session_id == 0};
    if (lease != NULL) {
        cause.deadline_boot_ns = lease_deadline_boot_ns(lease);
        cause.grace_ms = lease->grace_ms;
        /* The cluster's time may have outrun the host's clock since the last renewal. */
        cause.is_past_grace = (reason == LOSS_EXPIRED || reason == LOSS_UNKNOWN) &&
                              was_renewed_before(lease, fs->jobs.ended_early_boot_ns);
    }
    return stop_plan(fs->options, cause, clock_boot_ns(clock_system()));
}

/* @h: the locked descriptor; may be NULL. */
static struct lock_job with_descriptor(struct lock_job job, const struct handle *h)
{
    if (h == NULL || h->closed || h->awaits_job)
        return job;
    job.handle = h->number;
    job.heirs = &h->heirs;
    job.file = handle_identity(h);
    const struct open_trace *t = open_trace_find(&h->fs->jobs.traces, h->number);
    job.has_other_opens =
        open_trace_has_others(t) || h->inode->n_open > 1 || h->lease != NULL || handle_is_wait(h);
    return job;
}

static struct lock_job job_of_lock(const struct lock_owner *l)
{
    struct lock_job job = with_descriptor((struct lock_job){.token = l->token,
                                                            .origin = l->origin,
                                                            .uid = l->uid,
                                                            .successors = l->successors,
                                                            .n_successors = l->n_successors},
                                          l->is_closed ? NULL : l->handle);
    job.has_acquirer_closed =
        !lock_owner_has_several_links(l) &&
        open_trace_has_closer(open_trace_find(&l->file->fs->jobs.traces, job.handle),
                              l->process.pid);
    return job;
}

static struct lock_job job_of_lease(const struct fs *fs, struct lease *h)
{
    struct lock_job job = lease_job_describe(h);
    if (h->is_unheld) /* No ancestor has inherited the lease. */
        job.n_holders = 1;
    return with_descriptor(job, handle_find(fs, h->handle_number));
}

/* Keep an expired lock for its whole grace period, because its job may have unknown members. */
static void await_unknown(struct fs *fs, const struct lock_owner *l)
{
    uint64_t grace_ms = client_info(fs->client).session_grace_ms;
    if (l->mark.job != 0)
        stopping_await_unknown(&fs->jobs.stopping, l->mark.job,
                               deadline_after_grace(l->mark.event_boot_ns, grace_ms));
}

void job_signal_lock(struct lock_owner *l, struct stop_plan plan)
{
    struct fs *fs = l->file->fs;
    struct lock_job job = job_of_lock(l);
    if (l->is_unlocked || l->is_closed) {
        stopping_hasten(&fs->jobs.stopping, &l->mark, plan);
        return;
    }
    job.is_lost_alone =
        l->adopted == NULL && fs->jobs.ending == LOSS_NONE && client_session_live(fs->client);
    stopping_add(&fs->jobs.stopping, &job, &l->mark, plan);
    lock_owner_changed(l);
    if (fs->jobs.stopping.journal->is_incomplete)
        await_unknown(fs, l);
}

static void signal_lease(struct fs *fs, struct lease *h, struct lock_job job, struct stop_plan plan)
{
    struct lock_owner *l;
    stopping_add(&fs->jobs.stopping, &job, &h->job.mark, plan);
    lease_changed(h);
    LIST_FOREACH(l, &h->lockers, in_lease) {
        job_signal_lock(l, plan);
    }
}

void job_signal_lease(struct fs *fs, struct lease *h, struct stop_plan plan)
{
    signal_lease(fs, h, job_of_lease(fs, h), plan);
}

bool job_signal_lost_lease(struct fs *fs, const struct lease_effect *loss)
{
    struct lease *h = loss->lease;
    /* The mount no longer renews a lease that has ended, but may have to cut its grace period short. */
    bool is_stopping = loss->cause.reason == LOSS_UNCONFIRMED && loss->terms.grace_ms != 0 &&
                       stopping_keeps(&fs->jobs.stopping, &h->job.mark);
    if ((!applies(fs, &loss->terms) && !is_stopping) ||
        (fs->closed && fs->jobs.ending != LOSS_NONE))
        return false;
    struct stop_plan plan = job_signal_plan(fs, &loss->terms, loss->cause.reason);
    struct lock_job job = job_of_lease(fs, h);
    job.keeper = loss->terms.keeper;
    signal_lease(fs, h, job, plan);
    return true;
}

bool job_signal_has_reached(const struct fs *fs, const struct lease_effect *loss)
{
    struct lock_job job = lease_job_describe(loss->lease);
    struct process_id keeper = loss->terms.keeper;
    bool is_signaled = keeper.pid != 0 && journal_has_signaled(fs->jobs.stopping.journal, keeper);
    for (unsigned i = 0; i < job.n_holders && i < job.n_successors; i++)
        is_signaled |= journal_has_signaled(fs->jobs.stopping.journal, job.successors[i]);
    return is_signaled && applies(fs, &loss->terms);
}

/* Return true if one of the first `n` processes of `lost` has taken `lock`, or is an ancestor. */
static bool is_below(const struct lock_job *lock, const struct lock_job *lost, unsigned n)
{
    for (unsigned i = 0; i < lock->n_successors; i++) {
        for (unsigned k = 0; k < n && k < lost->n_successors; k++) {
            if (process_equal(lock->successors[i], lost->successors[k]))
                return true;
        }
    }
    return false;
}

/* Keep the other locks of a job whose holder has exited, until the job's SIGKILL is due.
 * @lease: the expired lease, or NULL if the session has expired, with all its locks. */
static void keep_other_locks(struct fs *fs, struct lock_job lost, const struct lease *lease)
{
    struct stopping *s = &fs->jobs.stopping;
    struct lease_terms terms = lease != NULL ? lease_terms_of(lease) : (struct lease_terms){};
    struct stop_plan plan = job_signal_plan(fs, lease != NULL ? &terms : NULL, LOSS_EXPIRED);
    unsigned n = lease != NULL ? lost.n_holders : 2; /* flock(1) locks for its parent. */
    if (lost.n_successors == 0 || plan.kill_boot_ns <= clock_boot_ns(clock_system()))
        return;
    struct job_mark mark = {.job = lost.successors[0].pid};
    if (stopping_keeps(s, &mark) || process_signal(lost.successors[0], 0, 0) != -ESRCH)
        return;
    stopping_await_unknown(
        s, mark.job,
        deadline_after_grace(plan.event_boot_ns, lease != NULL
                                                     ? lease->grace_ms
                                                     : client_info(fs->client).session_grace_ms));
    for (const struct lock_file *f = fs->flock->lock_files; f != NULL && lease != NULL;
         f = f->hh.next) {
        FOREACH_OWNER(l, f) {
            struct lock_job job = job_of_lock(l);
            if (l->ranges.n > 0 && is_below(&job, &lost, n)) {
                stopping_mark(s, &l->mark, mark.job);
                lock_owner_changed(l);
            }
        }
    }
    for (struct lease *h = fs->leases.by_token; h != NULL; h = h->hh.next) {
        struct lock_job job = lease_job_describe(h);
        if (h != lease && h->state == LEASE_LIVE && is_below(&job, &lost, n)) {
            stopping_mark(s, &h->job.mark, mark.job);
            lease_changed(h);
        }
    }
}

void job_signal_restored(struct fs *fs)
{
    uint64_t now_boot_ns = clock_boot_ns(clock_system());
    holder_leave_restored(fs);
    if (!fs->jobs.stopping.journal->is_incomplete || !job_signal_applies(fs, NULL))
        return;
    for (struct lease *h = fs->leases.by_token; h != NULL; h = h->hh.next) {
        struct lease_terms terms = lease_terms_of(h);
        if (h->state == LEASE_LIVE && (applies(fs, &terms) || h->holder_exited) &&
            lease_deadline_boot_ns(&terms) <= now_boot_ns)
            keep_other_locks(fs, job_of_lease(fs, h), h);
    }
    if (client_info(fs->client).session_deadline_boot_ns > now_boot_ns)
        return;
    for (const struct lock_file *f = fs->flock->lock_files; f != NULL; f = f->hh.next) {
        FOREACH_OWNER(l, f) {
            if (lock_owner_holds(l))
                keep_other_locks(fs, job_of_lock(l), NULL);
        }
    }
}

static void offer_locks(void *arg)
{
    struct fs *fs = arg;
    struct lock_job job;
    for (const struct lock_file *f = fs->flock->lock_files; f != NULL; f = f->hh.next) {
        FOREACH_OWNER(l, f) {
            job = job_of_lock(l);
            if (l->ranges.n > 0 && !l->is_unlocked)
                stopping_offer(&fs->jobs.stopping, &job, &l->mark);
        }
    }
    for (struct lease *h = fs->leases.by_token; h != NULL; h = h->hh.next) {
        if (h->state == LEASE_LIVE && job_signal_applies(fs, h)) {
            job = job_of_lease(fs, h);
            stopping_offer(&fs->jobs.stopping, &job, &h->job.mark);
        }
    }
}

/* A resumed session must not give a lock back to a job that has had the signal. */
static void on_searched(void *arg, const struct lock_job *job, bool is_reached)
{
    struct fs *fs = arg;
    const struct handle *h = handle_find(fs, job->handle);
    struct lock_owner *l;
    if (is_reached)
        stop_confirm_on_found(fs, job->token);
    if (h == NULL)
        return;
    FOREACH_LINKED_OWNER(l, h) {
        if (l->token != job->token || !lock_owner_holds(l) ||
            (!l->lost && client_session_live(fs->client)))
            continue;
        if (is_reached)
            lock_owner_notify(l, NOTICE_REPORTED);
        else
            await_unknown(fs, l);
    }
}

static void wake(void *arg)
{
    struct fs *fs = arg;
    uint64_t boot_ns = clock_boot_ns(clock_system()) + PAUSE_NS;
    if (!fs->closed && (!fs->jobs.stop_timer.armed || fs->jobs.stop_timer.due_ns > boot_ns))
        boot_timer_set(client_timers(fs->client), &fs->jobs.stop_timer, boot_ns);
}

bool job_signal_step(struct fs *fs)
{
    struct boot_timer *timer = &fs->jobs.stop_timer;
    uint64_t next_boot_ns = stopping_step(&fs->jobs.stopping);
    fs->jobs.has_signaled = next_boot_ns == 0;
    if (next_boot_ns == 0)
        boot_timer_set(client_timers(fs->client), timer, clock_boot_ns(clock_system()) + PAUSE_NS);
    else if (next_boot_ns != STOP_NEVER && !timer->armed)
        boot_timer_set(client_timers(fs->client), timer, next_boot_ns);
    bool has_ended = stopping_sweep(&fs->jobs.stopping) || next_boot_ns == STOP_NEVER;
    if (has_ended)
        stop_confirm_on_jobs_ended(fs);
    return has_ended;
}

static void schedule_refresh(struct fs *fs)
{
    if (!fs->closed && !fs->jobs.children_timer.armed && fs->jobs.traces.by_handle != NULL)
        boot_timer_set(client_timers(fs->client), &fs->jobs.children_timer,
                       clock_boot_ns(clock_system()) + CHILD_CACHE_REFRESH_NS);
}

static void on_refresh(struct boot_timer *timer)
{
    struct fs *fs = timer->arg;
    child_cache_refresh(&fs->jobs.children);
    schedule_refresh(fs);
}

void job_signal_init(struct fs *fs, struct job_journal *journal)
{
    stopping_init(&fs->jobs.stopping, journal, &fs->saved,
                  (struct stopping_hooks){offer_locks, on_searched, wake, fs});
    fs->jobs.stopping.search.traces = &fs->jobs.traces;
    fs->jobs.children_timer = (struct boot_timer){.cb = on_refresh, .arg = fs};
}

void job_signal_send(struct fs *fs, bool is_urgent)
{
    bool steps = is_urgent || !fs->jobs.has_signaled;
    fs->jobs.has_signaled = true;
    while (steps) {
        steps = stopping_step(&fs->jobs.stopping) == 0 && is_urgent;
        if (steps && fs->driver.on_deadline != NULL)
            fs->driver.on_deadline(fs->driver.arg, 0);
    }
    wake(fs);
}

void job_signal_on_open(struct handle *h, uint32_t tid)
{
    struct job_origin now = job_origin_now(0);
    h->fork_mark = child_cache_mark(&h->fs->jobs.children, now.last_pid);
    if (!stop_plan_applies(h->fs->options, true) || tid == 0)
        return;
    /* The lock request of an open in a wait directory has already identified the process. */
    const struct lock_owner *l = handle_is_wait(h) ? lock_owner_of_handle(h) : NULL;
    uint32_t opener = l != NULL && l->process.pid != 0
                          ? l->process.pid
                          : process_pid_of_thread(h->fs->processes, tid);
    struct open_trace t = {.handle = h->number,
                           .ino = h->opened_ino,
                           .node = handle_is_wait(h) ? INODE_WAIT_BIT : h->inode->number,
                           .opener = opener,
                           .opened = now,
                           .heirs = &h->heirs};
    open_trace_add(&h->fs->jobs.traces, &t);
    child_cache_watch(&h->fs->jobs.children, opener);
    if (h->fork_mark.era != 0)
        schedule_refresh(h->fs);
    stopping_outdate_copy(&h->fs->jobs.stopping);
    handle_changed(h);
}

/* Like job_note_close(), but use the cache for the other threads' children. */
static bool note_heirs(struct handle *h, uint32_t tid, bool is_thorough)
{
    struct child_cache *children = &h->fs->jobs.children;
    /* The caller may have many children, but only one that is younger than the open is an heir. */
    if (tid == 0 || !fork_mark_differs(h->fork_mark, child_cache_mark(children, proc_last_pid())))
        return false;
    const struct open_trace *t =
        is_thorough ? open_trace_find(&h->fs->jobs.traces, h->number) : NULL;
    size_t n = h->heirs.n;
    if (t == NULL ||
        !child_cache_list(children, h->fork_mark, open_trace_closer(t, tid), tid, &h->heirs))
        return job_note_close(&h->heirs, tid, is_thorough);
    if (h->heirs.n == n)
        return false;
    pid_list_compact(&h->heirs);
    return true;
}

uint32_t job_signal_on_flush(struct handle *h, uint32_t tid)
{
    struct stopping *s = &h->fs->jobs.stopping;
    uint32_t job = stopping_note_close(s, h->number, tid);
    /* With `noprotect`, only a shutdown needs the heirs, so closing an unlocked file stays free. */
    bool is_enabled =
        stop_plan_applies(h->fs->options, true) || h->fs->jobs.ending == LOSS_SHUTDOWN;
    bool is_needed = h->lease != NULL && h->lease->state == LEASE_LIVE;
    struct lock_owner *l;
    if (is_needed && job != 0) {
        stopping_mark(s, &h->lease->job.mark, job);
        lease_changed(h->lease);
    }
    FOREACH_LINKED_OWNER(l, h) {
        is_needed |= l->ranges.n > 0;
        if (l->ranges.n > 0 && job != 0) {
            stopping_mark(s, &l->mark, job);
            lock_owner_changed(l);
        }
    }
    if (open_trace_note_close(&h->fs->jobs.traces, h->number, tid))
        handle_changed(h);
    if ((is_enabled || is_needed) && note_heirs(h, tid, is_enabled))
        handle_changed(h);
    stopping_outdate_copy(s);
    stop_confirm_check(h->fs);
    if (job != 0)
        holder_leave_after_close(h->fs, job);
    else if (h->was_locked && s->journal->has_copy && tid != 0)
        holder_leave_after_close(h->fs, process_leader_of(tid));
    return job;
}
