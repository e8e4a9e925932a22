#include "fs/core/grace_period.h"

#include "fs/core/fs.h"
#include "fs/saved/saved_fields.h"
#include "fs/sys/job.h"
#include "raftstore/base/log.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <time.h>

#define FINISH_POLL_NS (10 * NS_PER_MS)
#define POLL_NS        (20 * NS_PER_MS)
#define POLLED_MAX     32u /* Processes that one turn of the event loop examines. */

struct pending_kill {
    struct saved saved; /* Must be first. */
    struct fs *fs;
    struct grace_member m; /* `end_boot_ns` is UINT64_MAX after a SIGKILL during a shutdown. */
    bool has_exited;
    struct boot_timer timer;
    LIST_ENTRY(pending_kill) link; /* In grace.kills. */
};

static void pack(const struct saved *s, struct buf *out)
{
    const struct pending_kill *k = (const struct pending_kill *)s;
    Saved__PendingKill m = SAVED__PENDING_KILL__INIT;
    Saved__Process process = saved_process(k->m.process);
    Saved__Origin since = saved_origin(k->m.since);
    m.process = &process;
    m.uid = k->m.uid;
    /* A kill that was sent is saved as overdue, so that a successor repeats it. */
    m.end_boot_ns = k->m.end_boot_ns != UINT64_MAX ? k->m.end_boot_ns : 1;
    m.session = k->m.cause == GRACE_SESSION;
    m.since = &since;
    m.job = k->m.job;
    pack_add(out, &m.base);
}

static const struct saved_type type = {.kind = SAVED_PENDING_KILL, .pack = pack};

static void kill_free(struct pending_kill *k)
{
    if (k->fs->grace.next_polled == k)
        k->fs->grace.next_polled = LIST_NEXT(k, link);
    LIST_REMOVE(k, link);
    saved_end(&k->fs->saved, &k->saved);
    free(k);
}

static void kill_cancel(struct pending_kill *k)
{
    struct fs *fs = k->fs;
    boot_timer_stop(client_timers(fs->client), &k->timer);
    kill_free(k);
    if (LIST_EMPTY(&fs->grace.kills))
        boot_timer_stop(client_timers(fs->client), &fs->grace.poll);
}

/* Search the process and the children that it has started since the signal. */
static void search(struct pending_kill *k, struct job_search s)
{
    s.arg = k;
    (void)job_search_add(&s, &(struct lock_job){.origin = k->m.since,
                                                .uid = k->m.uid,
                                                .successors = &k->m.process,
                                                .n_successors = 1});
    job_search_end(&s);
}

static void kill_member(void *arg, struct process_id member, uint32_t uid)
{
    const struct pending_kill *k = arg;
    LOG_WARN("grace period ended: killing the holder of a lost lock", "pid=%u", member.pid);
    signal_queue_send(&k->fs->signals, member, uid, SIGKILL);
}

static void follow_member(void *arg, struct process_id member, const struct lock_job *job)
{
    const struct pending_kill *k = arg;
    struct grace_member m = k->m;
    (void)job;
    m.process = member;
    if (member.pid != k->m.process.pid)
        grace_begin(k->fs, m);
}

static void kill_send(struct pending_kill *k)
{
    struct fs *fs = k->fs;
    /* A shutdown has time to wait for the exit, and must know of a process that survives. */
    bool follows = fs->is_host_stopping && !fs->closed && !k->has_exited;
    if (!k->has_exited)
        search(k, (struct job_search){.signal = SIGKILL,
                                      .visit = kill_member,
                                      .track = follows ? follow_member : NULL});
    fs->grace.on_kill(fs, k->m.since);
    if (follows) {
        k->m.end_boot_ns = UINT64_MAX;
        saved_changed(&fs->saved, &k->saved);
    } else {
        kill_cancel(k);
    }
}

static void on_timer(struct boot_timer *timer)
{
    struct pending_kill *k = timer->arg;
    struct fs *fs = k->fs;
    enum grace_cause cause = k->m.cause;
    kill_send(k);
    if (cause == GRACE_SESSION && !grace_session_pending(fs))
        fs->grace.on_session_end(fs);
    fs->grace.on_exit(fs);
}

/* Notice exits, and record new children while their parent is alive. */
static void on_poll(struct boot_timer *timer)
{
    struct fs *fs = timer->arg;
    struct pending_kill *k = fs->grace.next_polled;
    bool has_news = false;
    k = k != NULL ? k : LIST_FIRST(&fs->grace.kills);
    for (unsigned n = 0; k != NULL && n < POLLED_MAX; k = LIST_NEXT(k, link)) {
        if (k->has_exited)
            continue;
        n++;
        k->has_exited = process_signal(k->m.process, 0, 0) == -ESRCH;
        has_news |= k->has_exited;
        if (!k->has_exited)
            search(k, (struct job_search){.track = follow_member});
    }
    fs->grace.next_polled = k;
    if (grace_has_any_member(fs))
        boot_timer_set(client_timers(fs->client), timer, clock_boot_ns(clock_system()) + POLL_NS);
    if (has_news)
        fs->grace.on_exit(fs);
}

static void kill_schedule(struct pending_kill *k, uint64_t end_boot_ns)
{
    if (end_boot_ns >= k->m.end_boot_ns)
        return;
    k->m.end_boot_ns = end_boot_ns;
    saved_changed(&k->fs->saved, &k->saved);
    boot_timer_set(client_timers(k->fs->client), &k->timer, end_boot_ns);
}

/* `place` is the position of the saved record that the entry is restored from, or 0 for a new entry. */
static void kill_new(struct fs *fs, struct grace_member member, uint64_t place)
{
    struct pending_kill *k = xcalloc(1, sizeof *k);
    struct boot_timer *poll = &fs->grace.poll;
    k->fs = fs;
    k->m = member;
    k->m.end_boot_ns = UINT64_MAX;
    k->has_exited = member.process.pid == 0;
    k->timer = (struct boot_timer){.cb = on_timer, .arg = k};
    LIST_INSERT_HEAD(&fs->grace.kills, k, link);
    saved_begin(&fs->saved, &k->saved, &type, place);
    kill_schedule(k, member.end_boot_ns);
    if (!k->has_exited && !poll->armed) {
        *poll = (struct boot_timer){.cb = on_poll, .arg = fs};
        boot_timer_set(client_timers(fs->client), poll, clock_boot_ns(clock_system()) + POLL_NS);
    }
}

void grace_begin(struct fs *fs, struct grace_member member)
{
    struct pending_kill *k;
    LIST_FOREACH(k, &fs->grace.kills, link) {
        if (k->m.process.pid == member.process.pid && k->m.cause == member.cause &&
            k->m.uid == member.uid && k->m.job == member.job &&
            (!k->has_exited || process_equal(k->m.process, member.process)))
            break;
    }
    if (k == NULL)
        kill_new(fs, member, 0);
    else if (k->m.end_boot_ns != UINT64_MAX)
        kill_schedule(k, member.end_boot_ns);
}

bool grace_has_member(const struct fs *fs, uint32_t job, uint32_t except)
{
    const struct pending_kill *k;
    LIST_FOREACH(k, &fs->grace.kills, link) {
        bool may_run =
            k->m.process.pid == 0 ? job != 0 : !k->has_exited && k->m.process.pid != except;
        if (may_run && k->m.job == job)
            return true;
    }
    return false;
}

bool grace_has_any_member(const struct fs *fs)
{
    const struct pending_kill *k;
    LIST_FOREACH(k, &fs->grace.kills, link) {
        if (!k->has_exited)
            return true;
    }
    return false;
}

bool grace_session_pending(const struct fs *fs)
{
    const struct pending_kill *k;
    LIST_FOREACH(k, &fs->grace.kills, link) {
        if (k->m.cause == GRACE_SESSION)
            return true;
    }
    return false;
}

uint64_t grace_next_kill_boot_ns(const struct fs *fs)
{
    uint64_t next_boot_ns = UINT64_MAX;
    const struct pending_kill *k;
    LIST_FOREACH(k, &fs->grace.kills, link) {
        if (k->m.end_boot_ns < next_boot_ns)
            next_boot_ns = k->m.end_boot_ns;
    }
    return next_boot_ns;
}

void grace_session_cancel(struct fs *fs)
{
    struct pending_kill *k, *next;
    LIST_FOREACH_SAFE(k, &fs->grace.kills, link, next) {
        if (k->m.cause == GRACE_SESSION)
            kill_cancel(k);
    }
    fs->grace.on_exit(fs);
}

static bool take(void *arg, const ProtobufCMessage *message, uint64_t place)
{
    const Saved__PendingKill *m = (const Saved__PendingKill *)message;
    kill_new(arg,
             (struct grace_member){saved_process_id(m->process), m->uid, m->job,
                                   m->session ? GRACE_SESSION : GRACE_LOCK,
                                   saved_job_origin(m->since), m->end_boot_ns},
             place);
    return true;
}

int grace_restore(struct fs *fs)
{
    saved_restore(&fs->saved, SAVED_PENDING_KILL, &saved__pending_kill__descriptor, take, fs);
    return 0;
}

static uint64_t follow_until(struct pending_kill *k, uint64_t wake_ns)
{
    search(k, (struct job_search){.track = follow_member});
    return k->m.end_boot_ns < wake_ns ? k->m.end_boot_ns : wake_ns;
}

void grace_finish(struct fs *fs)
{
    while (!LIST_EMPTY(&fs->grace.kills)) {
        struct pending_kill *k, *next;
        uint64_t now_ns = clock_boot_ns(clock_system()), wake_ns = now_ns + FINISH_POLL_NS;
        LIST_FOREACH_SAFE(k, &fs->grace.kills, link, next) {
            if (k->m.end_boot_ns <= now_ns || k->m.end_boot_ns == UINT64_MAX)
                kill_send(k);
            else if (k->has_exited || process_signal(k->m.process, k->m.uid, 0) == -ESRCH)
                kill_cancel(k);
            else
                wake_ns = follow_until(k, wake_ns);
        }
        struct timespec wake = {(time_t)(wake_ns / NS_PER_S), (long)(wake_ns % NS_PER_S)};
        /* An interrupted sleep only makes the next pass start early. */
        (void)clock_nanosleep(CLOCK_BOOTTIME, TIMER_ABSTIME, &wake, NULL);
    }
}

void grace_free(struct fs *fs)
{
    struct pending_kill *k, *next;
    LIST_FOREACH_SAFE(k, &fs->grace.kills, link, next) {
        kill_free(k);
    }
}
