#include "fs/core/grace_period.h"

#include "fs/core/fs.h"
#include "fs/state/record_fields.h"
#include "raftstore/base/log.h"
#include "raftstore/client/boot_timer.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <time.h>

#define FINISH_POLL_NS (10 * NS_PER_MS)

struct pending_kill {
    struct saved saved; /* Must be first. */
    struct fs *fs;
    struct process_id process;
    uint32_t uid; /* The user who held the lock. */
    enum grace_cause cause;
    uint64_t end_boot_ns;
    struct boot_timer timer;
    LIST_ENTRY(pending_kill) link; /* In grace.kills. */
};

static void pack(const struct saved *s, struct buf *out)
{
    const struct pending_kill *k = (const struct pending_kill *)s;
    Saved__PendingKill m = SAVED__PENDING_KILL__INIT;
    Saved__Process process = saved_process(k->process);
    m.process = &process;
    m.uid = k->uid;
    m.end_boot_ns = k->end_boot_ns;
    m.session = k->cause == GRACE_SESSION;
    pack_add(out, &m.base);
}

static const struct saved_type type = {.kind = SAVED_PENDING_KILL, .pack = pack};

static void kill_free(struct pending_kill *k)
{
    LIST_REMOVE(k, link);
    saved_end(&k->fs->saved, &k->saved);
    free(k);
}

static void kill_cancel(struct pending_kill *k)
{
    boot_timer_stop(client_timers(k->fs->client), &k->timer);
    kill_free(k);
}

static void kill_send(struct pending_kill *k)
{
    if (process_signal(k->process, k->uid, 0) != -ESRCH)
        LOG_WARN("grace period ended: killing the holder of a lost lock", "pid=%u", k->process.pid);
    k->fs->grace.on_kill(k->fs);
    signal_queue_send(&k->fs->signals, k->process, k->uid, SIGKILL);
    kill_cancel(k);
}

static void on_timer(struct boot_timer *timer)
{
    struct pending_kill *k = timer->arg;
    struct fs *fs = k->fs;
    enum grace_cause cause = k->cause;
    kill_send(k);
    if (cause == GRACE_SESSION && !grace_session_pending(fs))
        fs->grace.on_session_end(fs);
}

/* Create the entry for a process to kill when its grace period ends. `place` is the position of the
 * saved record that the entry is restored from, or 0 for a new entry. */
static struct pending_kill *kill_new(
    struct fs *fs, struct process_id process, uint32_t uid, enum grace_cause cause, uint64_t place)
{
    struct pending_kill *k = xcalloc(1, sizeof *k);
    k->fs = fs;
    k->process = process;
    k->uid = uid;
    k->cause = cause;
    k->end_boot_ns = UINT64_MAX;
    k->timer = (struct boot_timer){.cb = on_timer, .arg = k};
    LIST_INSERT_HEAD(&fs->grace.kills, k, link);
    saved_begin(&fs->saved, &k->saved, &type, place);
    return k;
}

static void kill_schedule(struct pending_kill *k, uint64_t end_boot_ns)
{
    if (end_boot_ns >= k->end_boot_ns)
        return;
    k->end_boot_ns = end_boot_ns;
    saved_changed(&k->fs->saved, &k->saved);
    boot_timer_set(client_timers(k->fs->client), &k->timer, end_boot_ns);
}

void grace_begin(struct fs *fs,
                 struct process_id process,
                 uint32_t uid,
                 enum grace_cause cause,
                 uint64_t end_boot_ns)
{
    struct pending_kill *k;
    if (fs->options->grace_ms == 0)
        return;
    LIST_FOREACH(k, &fs->grace.kills, link) {
        if (k->cause == cause && k->uid == uid && process_equal(k->process, process))
            break;
    }
    kill_schedule(k != NULL ? k : kill_new(fs, process, uid, cause, 0), end_boot_ns);
}

bool grace_session_pending(const struct fs *fs)
{
    const struct pending_kill *k;
    LIST_FOREACH(k, &fs->grace.kills, link) {
        if (k->cause == GRACE_SESSION)
            return true;
    }
    return false;
}

uint64_t grace_next_kill_boot_ns(const struct fs *fs)
{
    uint64_t next_boot_ns = UINT64_MAX;
    const struct pending_kill *k;
    LIST_FOREACH(k, &fs->grace.kills, link) {
        if (k->end_boot_ns < next_boot_ns)
            next_boot_ns = k->end_boot_ns;
    }
    return next_boot_ns;
}

void grace_session_cancel(struct fs *fs)
{
    struct pending_kill *k, *next;
    LIST_FOREACH_SAFE(k, &fs->grace.kills, link, next) {
        if (k->cause == GRACE_SESSION)
            kill_cancel(k);
    }
}

static bool take(void *arg, const ProtobufCMessage *message, uint64_t place)
{
    const Saved__PendingKill *m = (const Saved__PendingKill *)message;
    enum grace_cause cause = m->session ? GRACE_SESSION : GRACE_LOCK;
    kill_schedule(kill_new(arg, saved_process_id(m->process), m->uid, cause, place),
                  m->end_boot_ns);
    return true;
}

int grace_restore(struct fs *fs)
{
    saved_restore(&fs->saved, SAVED_PENDING_KILL, &saved__pending_kill__descriptor, take, fs);
    return 0;
}

void grace_finish(struct fs *fs)
{
    while (!LIST_EMPTY(&fs->grace.kills)) {
        struct pending_kill *k, *next;
        uint64_t now_ns = clock_boot_ns(clock_system()), wake_ns = now_ns + FINISH_POLL_NS;
        LIST_FOREACH_SAFE(k, &fs->grace.kills, link, next) {
            if (k->end_boot_ns <= now_ns)
                kill_send(k);
            else if (process_signal(k->process, k->uid, 0) == -ESRCH)
                kill_cancel(k);
            else if (k->end_boot_ns < wake_ns)
                wake_ns = k->end_boot_ns;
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
