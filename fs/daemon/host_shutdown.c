#include "fs/daemon/host_shutdown.h"

#include "fs/lease/auto_renew.h"
#include "fs/loss/job_signal.h"
#include "fs/sys/signaled.h"
#include "raftstore/base/log.h"

#include <poll.h>
#include <signal.h>
#include <stdlib.h>

#define POLL_MS 50u
/* The time for a job to exit after SIGTERM, and after SIGKILL.  The sum is below TimeoutStopSec= of
 * holdfast-mount@.service. */
#define TERM_MS 20000u
#define KILL_MS 3000u

/* The signals of one pass over all locks. */
struct shutdown_pass {
    struct job_signal first; /* For a job that has had no signal. */
    struct job_signal later;
};

static struct job_signal *signal_for(struct shutdown_pass *p, bool *is_ending, const char *path)
{
    if (*is_ending)
        return &p->later;
    *is_ending = true;
    LOG_WARN("the host is shutting down: ending the job that holds a lock", "path=%s signal=%d",
             log_quote(bytes_str(path)), p->first.search.signal);
    return &p->first;
}

static bool end_lease(struct shutdown_pass *p, struct lease *h)
{
    bool has_job = job_signal_lease(signal_for(p, &h->is_ending, h->at->path), h);
    h->awaits_job = h->n_successors > 0 && grace_has_member(p->first.fs, h->successors[0].pid, 0);
    if (h->is_unheld && !h->awaits_job)
        auto_renew_lock_changed(h); /* May free the lease. */
    return has_job;
}

/* Return: true if a job still holds a lock. */
static bool signal_all(struct fs *fs, uint64_t kill_boot_ns)
{
    bool kills = clock_boot_ns(clock_system()) >= kill_boot_ns;
    int number = fs->options->lost_signal != 0 ? fs->options->lost_signal : SIGTERM;
    struct shutdown_pass p;
    struct lease *h, *next;
    bool is_held = false, is_connected = poll(&(struct pollfd){.fd = fs->fuse_fd}, 1, 0) == 0;
    job_signal_begin(&p.first, fs, kills ? SIGKILL : number);
    job_signal_begin(&p.later, fs, kills ? SIGKILL : 0);
    p.first.kill_boot_ns = p.later.kill_boot_ns = kill_boot_ns;
    for (const struct lock_file *f = fs->lock_files; f != NULL; f = f->hh.next) {
        FOREACH_OWNER(l, f) {
            /* While the kernel reports closes, a lock proves that its job exists. */
            if (lock_owner_holds(l))
                is_held |=
                    job_signal_lock(signal_for(&p, &l->is_ending, l->path), l) || is_connected;
        }
    }
    HASH_ITER(hh, fs->leases.by_token, h, next)
    {
        if (h->state == LEASE_LIVE)
            is_held |= end_lease(&p, h);
    }
    job_signal_end(&p.first);
    job_signal_end(&p.later);
    return is_held || grace_has_any_member(fs);
}

static void kill_children(struct fs *fs, uint32_t pid, uint32_t uid)
{
    struct id_list children = {0};
    (void)process_list_children(pid, SIZE_MAX, &children);
    for (size_t i = 0; i < children.n; i++)
        signal_queue_send(&fs->signals, process_seen_now(children.ids[i]), uid, SIGKILL);
    free(children.ids);
}

/* `holdfast run` forwards SIGTERM, and must survive to release its locks and record the result.  Its
 * child is the parent of the command and of the job's orphans, so repeated calls kill the whole job. */
static void signal_run(void *arg, uint32_t pid, uint32_t uid)
{
    struct host_shutdown *s = arg;
    struct process_id run = process_seen_now(pid);
    struct id_list children = {0};
    if (pid != 0 && !signaled_has(process_of_thread(s->fs->processes, pid))) {
        LOG_WARN("the host is shutting down: ending a client of the mount's socket", "pid=%u", pid);
        signaled_add(process_of_thread(s->fs->processes, pid));
        signal_queue_send(&s->fs->signals, run, uid, SIGTERM);
    }
    if (pid != 0 && clock_boot_ns(clock_system()) >= s->kill_boot_ns)
        (void)process_list_children(pid, SIZE_MAX, &children);
    for (size_t i = 0; i < children.n; i++)
        kill_children(s->fs, children.ids[i], uid);
    free(children.ids);
}

static void on_timer(uv_timer_t *timer)
{
    struct host_shutdown *s = timer->data;
    uint64_t begin_ms = uv_now(timer->loop);
    s->has_survivors = !s->fs->closed && signal_all(s->fs, s->kill_boot_ns);
    bool has_runs = !s->fs->closed && proxy_each_session(s->proxy, signal_run, s);
    if ((s->has_survivors || has_runs) &&
        clock_boot_ns(clock_system()) < s->kill_boot_ns + KILL_MS * NS_PER_MS) {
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
    uint64_t grace_ms = s->fs->options->grace_ms;
    s->has_survivors = status != 0 || s->state == SYSTEM_UNKNOWN;
    if (s->has_survivors)
        LOG_WARN("cannot tell whether the host is shutting down, because 'systemctl "
                 "is-system-running' gives no answer; leaving the locks to expire",
                 "%s", "");
    if (s->has_survivors || s->state != SYSTEM_STOPPING) {
        s->done(s->arg);
        return;
    }
    s->fs->is_host_stopping = true;
    s->kill_boot_ns = grace_ms != 0 ? clock_boot_ns(clock_system()) + grace_ms * NS_PER_MS
                                    : s->begin_boot_ns + TERM_MS * NS_PER_MS;
    (void)uv_timer_init(work->loop, &s->timer); /* Neither call can fail. */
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
    *s = (struct host_shutdown){.fs = fs, .proxy = proxy, .done = done, .arg = arg};
    s->begin_boot_ns = clock_boot_ns(clock_system());
    s->query.data = s->timer.data = s;
    bool has_jobs =
        fs->lock_files != NULL || fs->leases.n_live > 0 || proxy_each_session(proxy, NULL, NULL);
    if (!has_jobs || !system_has_systemd())
        done(arg);
    else
        (void)uv_queue_work(fs->loop, &s->query, run_query, on_query); /* Cannot fail. */
}
