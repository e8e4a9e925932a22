#include "fs/loss/job_signal.h"

#include "fs/loss/freeze.h"

#include <signal.h>
#include <stdlib.h>

static bool freezes(const struct job_signal *s)
{
    return s->search.signal == SIGSTOP && s->fs->options->lost_freeze;
}

static void send_once(const struct job_signal *s, struct process_id member, uint32_t uid)
{
    uint64_t deadline_boot_ns =
        s->search.signal == s->fs->options->lost_signal ? s->deadline_boot_ns : 0;
    signal_queue_send_once(&s->fs->signals, member, uid, s->search.signal, deadline_boot_ns);
}

static void visit(void *arg, struct process_id member, uint32_t uid)
{
    const struct job_signal *s = arg;
    if (freezes(s))
        freeze_process(s->fs, member, uid);
    else if (s->search.signal != 0)
        send_once(s, member, uid);
}

static void track(void *arg, struct process_id member, const struct lock_job *job)
{
    const struct job_signal *s = arg;
    if (s->kill_boot_ns != 0)
        grace_begin(s->fs, (struct grace_member){member, job->uid,
                                                 member.pid != 0 ? lock_job_name(job) : 0, s->cause,
                                                 s->since, s->kill_boot_ns});
}

void job_signal_begin(struct job_signal *s, struct fs *fs, int number)
{
    *s =
        (struct job_signal){.fs = fs,
                            .since = job_origin_now(0),
                            .search = {.signal = number, .visit = visit, .track = track, .arg = s}};
}

bool job_signal_is_enabled(const struct fs *fs)
{
    return fs->options->lost_signal != 0 || fs->options->lost_freeze || fs->is_host_stopping;
}

void job_signal_begin_loss(struct job_signal *s,
                           struct fs *fs,
                           enum grace_cause cause,
                           uint64_t grace_end_boot_ns)
{
    const struct options *o = fs->options;
    int number = o->lost_signal;
    if (fs->is_host_stopping && o->grace_ms == 0) /* The job has been asked to exit already. */
        number = SIGKILL;
    else if (o->lost_freeze) /* Only the locks of a session can become valid again. */
        number = cause == GRACE_SESSION ? SIGSTOP : SIGKILL;
    job_signal_begin(s, fs, number);
    s->cause = cause;
    s->kill_boot_ns = o->grace_ms != 0 ? grace_end_boot_ns : 0;
    s->search.is_urgent = s->kill_boot_ns == 0;
}

void job_signal_set_reason(struct job_signal *s, enum loss_reason reason)
{
    if (reason == LOSS_UNCONFIRMED && s->fs->options->grace_ms != 0)
        s->search.signal = SIGKILL;
}

/* @h: the locked descriptor; may be NULL. */
static bool signal_job(struct job_signal *s, struct lock_job *job, struct handle *h)
{
    if (h != NULL && !h->closed && !h->awaits_job) {
        job->heirs = &h->heirs;
        job->file = (struct file_identity){
            s->fs->mount_state.device,
            {inode_st_ino(h->inode), h->opened_ino, inode_public_number(h->inode->number)}};
        job->has_other_opens = h->inode->n_open > 1 || h->lease != NULL;
        if (s->kill_boot_ns != 0 && h->kill_boot_ns == 0 && !freezes(s)) {
            h->kill_boot_ns = s->kill_boot_ns;
            h->kill_uid = job->uid;
        }
        handle_changed(h);
    }
    bool found = job_search_add(&s->search, job);
    if (!found) /* The lock still stays until the period ends. */
        track(s, (struct process_id){0, 0}, job);
    return found;
}

bool job_signal_lock(struct job_signal *s, const struct lock_owner *l)
{
    struct lock_job job = {.token = l->token,
                           .origin = l->origin,
                           .uid = l->uid,
                           .successors = l->successors,
                           .n_successors = l->n_successors};
    return signal_job(s, &job, l->handle);
}

bool job_signal_lease(struct job_signal *s, const struct lease *h)
{
    struct lock_job job = {.token = h->token,
                           .origin = h->origin,
                           .uid = h->uid,
                           .successors = h->successors,
                           .n_successors = h->n_successors,
                           .is_lease = true};
    const struct lock_owner *l;
    bool found = false;
    LIST_FOREACH(l, &h->lockers, in_lease) {
        found |= job_signal_lock(s, l);
    }
    if (h->holder != NULL)
        job.keeper = h->holder->id;
    return (!h->is_unheld && signal_job(s, &job, handle_find(s->fs, h->handle_number))) || found;
}

void job_signal_end(struct job_signal *s)
{
    if (s->search.signal != 0 && s->search.n_jobs > 0)
        mount_state_note_signals(s->fs);
    job_search_end(&s->search);
}

void job_signal_kill_overdue(struct fs *fs, struct job_origin since)
{
    uint64_t now_boot_ns = clock_boot_ns(clock_system());
    struct job_signal s;
    struct handle *h;
    job_signal_begin(&s, fs, SIGKILL);
    LIST_FOREACH(h, &fs->handles, link) {
        if (h->kill_boot_ns != 0 && h->kill_boot_ns <= now_boot_ns) {
            h->kill_boot_ns = 0;
            handle_changed(h);
            (void)signal_job(&s, &(struct lock_job){.origin = since, .uid = h->kill_uid}, h);
        }
    }
    job_signal_end(&s);
}

bool job_signal_keeps_locks(const struct handle *h)
{
    const struct lock_owner *l;
    LIST_FOREACH(l, &h->lock_owners, in_handle) {
        uint32_t job = l->n_successors > 0 ? l->successors[0].pid : 0;
        bool is_signaled = l->adopted != NULL ? l->adopted->is_ending : l->lost || l->is_ending;
        if (is_signaled && l->ranges.n > 0 && grace_has_member(h->fs, job, job))
            return true;
    }
    return false;
}

void job_signal_on_flush(struct handle *h, uint32_t tid)
{
    /* Without `lost=`, only a shutdown needs the heirs, so closing an unlocked file stays free. */
    bool is_enabled = job_signal_is_enabled(h->fs);
    bool is_needed = is_enabled || (h->lease != NULL && h->lease->state == LEASE_LIVE);
    const struct lock_owner *l;
    LIST_FOREACH(l, &h->lock_owners, in_handle) {
        is_needed |= l->ranges.n > 0;
    }
    /* The caller may have many children, but only one that is younger than the open is an heir. */
    if (is_needed && (h->fork_stamp == 0 || h->fork_stamp != job_fork_stamp()) &&
        job_note_close(&h->heirs, tid, is_enabled))
        handle_changed(h);
}
