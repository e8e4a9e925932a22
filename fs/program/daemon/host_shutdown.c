#include "fs/program/daemon/host_shutdown.h"

#include "fs/report/loss/job_signal.h"
#include "fs/state/lease/auto_renew.h"
#include "raftstore/base/log.h"

#include <poll.h>
#include <signal.h>

#define POLL_MS 50u
#define KILL_MS 3000u /* The time for a job to exit after SIGKILL. */

#define MESSAGE(s, action)                                                                         \
    ((s)->state == SYSTEM_STOPPING ? "the host is shutting down: " action                          \
                                   : "the mount stops without a successor: " action)

/* Log a lock when it is first seen.  Return: true if its job must be stopped now. */
static bool is_new(const struct host_shutdown *s, struct job_mark *mark, const char *path)
{
    bool was_evicted = mark->is_evicted;
    mark->is_evicted = true;
    if (!was_evicted && s->fs->jobs.ending == LOSS_SHUTDOWN)
        LOG_WARN(MESSAGE(s, "ending the job that holds a lock"), "path=%s signal=%d",
                 log_quote(bytes_str(path)), s->plan.signal);
    return !was_evicted;
}

/* Stop the jobs of all locks that are new since the last call.  Return: true if a job remains. */
static bool stop_jobs(const struct host_shutdown *s)
{
    struct fs *fs = s->fs;
    bool unmounts = fs->jobs.ending == LOSS_UNMOUNTED, is_held = false;
    for (const struct lock_file *f = fs->flock->lock_files; f != NULL; f = f->hh.next) {
        FOREACH_OWNER(l, f) {
            bool is_stopped = lock_owner_holds(l) && job_signal_applies(fs, NULL);
            is_held |= is_stopped;
            if (!is_stopped || !is_new(s, &l->mark, l->path))
                continue;
            job_signal_lock(l, s->plan);
            if (unmounts && !l->lost)
                loss_log_lock(bytes_str(l->path), l->token, l->process.pid,
                              loss_cause(fs->jobs.ending));
        }
    }
    for (struct lease *h = fs->leases.by_token; h != NULL; h = h->hh.next) {
        /* A holder can renew its lease through the next mount. */
        if (h->state != LEASE_LIVE || (unmounts && !auto_renew_is_active(h)) ||
            !job_signal_applies(fs, h) || !is_new(s, &h->job.mark, h->at->path))
            continue;
        job_signal_lease(fs, h, s->plan);
        if (unmounts)
            loss_log_lease(bytes_str(h->at->path), h->token,
                           h->n_successors > 0 ? h->successors[0].pid : 0,
                           loss_cause(fs->jobs.ending));
    }
    /* While the kernel reports closes, a lock proves that its job exists. */
    return fs->jobs.stopping.members != NULL ||
           (is_held && poll(&(struct pollfd){.fd = fs->fuse.fd}, 1, 0) == 0);
}

static void stop_run(void *arg, uint32_t pid, uint32_t uid)
{
    struct host_shutdown *s = arg;
    struct process_id run = process_of_thread(s->fs->processes, pid);
    if (stopping_terminate_run(&s->fs->jobs.stopping, run, uid, s->plan))
        LOG_WARN(MESSAGE(s, "ending a client of the mount's socket"), "pid=%u", pid);
    if (pid != 0 && clock_boot_ns(clock_system()) >= s->plan.kill_boot_ns)
        stopping_kill_run_job(pid, uid);
}

static void on_timer(uv_timer_t *timer)
{
    struct host_shutdown *s = timer->data;
    uint64_t begin_ms = uv_now(timer->loop);
    s->has_survivors = !s->fs->closed && stop_jobs(s);
    bool has_runs = !s->fs->closed && s->fs->jobs.ending == LOSS_SHUTDOWN &&
                    proxy_each_session(s->proxy, stop_run, s);
    if ((s->has_survivors || has_runs) &&
        clock_boot_ns(clock_system()) < s->plan.kill_boot_ns + KILL_MS * NS_PER_MS) {
        /* A job needs the mount's replies to exit, so the passes may use only half of the time. */
        uv_update_time(timer->loop);
        (void)uv_timer_start(timer, on_timer, POLL_MS + uv_now(timer->loop) - begin_ms, 0);
        return;
    }
    if (s->has_survivors || has_runs)
        LOG_WARN(
            "cannot end every job that holds a lock: a process is blocked, hidden, or belongs to "
            "another user; leaving its locks to expire",
            "%s", "");
    s->has_survivors |= s->state == SYSTEM_UNKNOWN;
    uv_close((uv_handle_t *)timer, NULL);
    s->done(s->arg);
}

static void run_query(uv_work_t *work)
{
    struct host_shutdown *s = work->data;
    s->state = system_state();
}

static void on_query(uv_work_t *work, int status)
{
    struct host_shutdown *s = work->data;
    struct fs *fs = s->fs;
    /* A container cannot ask systemd.  Without a successor, it stops because its host is being removed. */
    bool is_last_container = fs->options->take_over && fs->options->grace_ms != 0;
    struct stop_cause cause = {.reason = s->state == SYSTEM_STOPPING || is_last_container ||
                                                 fs->jobs.stopping.journal->has_no_successor
                                             ? LOSS_SHUTDOWN
                                             : LOSS_UNMOUNTED,
                               .grace_ms = fs->options->grace_ms};
    s->has_survivors = status != 0 || s->state == SYSTEM_UNKNOWN;
    if (s->has_survivors)
        LOG_WARN("cannot tell whether the host is shutting down, because 'systemctl "
                 "is-system-running' gives no answer; leaving the locks to expire",
                 "%s", "");
    if (cause.reason == LOSS_UNMOUNTED && cause.grace_ms == 0) {
        s->done(s->arg);
        return;
    }
    fs->jobs.ending = cause.reason;
    s->plan = stop_plan(fs->options, cause,
                        cause.grace_ms != 0 ? clock_boot_ns(clock_system()) : s->begin_boot_ns);
    (void)uv_timer_init(fs->loop, &s->timer); /* Neither call can fail. */
    (void)uv_timer_start(&s->timer, on_timer, 0, 0);
}

void host_shutdown_begin(struct host_shutdown *s,
                         struct fs *fs,
                         const struct proxy *proxy,
                         void (*done)(void *arg),
                         void *arg)
{
    if (s->fs != NULL)
        return;
    *s = (struct host_shutdown){
        .fs = fs, .proxy = proxy, .state = SYSTEM_RUNNING, .done = done, .arg = arg};
    s->begin_boot_ns = clock_boot_ns(clock_system());
    s->query.data = s->timer.data = s;
    bool has_jobs = fs->flock->lock_files != NULL || fs->leases.n_live > 0 ||
                    fs->jobs.stopping.members != NULL || proxy_each_session(proxy, NULL, NULL);
    if (!has_jobs)
        done(arg);
    else if (!system_has_systemd())
        on_query(&s->query, 0);
    else
        (void)uv_queue_work(fs->loop, &s->query, run_query, on_query); /* Cannot fail. */
}
