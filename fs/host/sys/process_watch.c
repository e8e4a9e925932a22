#include "fs/host/sys/process_watch.h"

#include "raftstore/base/buf.h"
#include "raftstore/base/log.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

/* Processes that have no pidfd are polled in /proc, a limited number per interval, so that polling
 * never stalls the event loop. */
#define CHECK_INTERVAL_MS   100u
#define CHECKS_PER_INTERVAL 64u

/* ---- Per-user pidfd quotas ---- */

struct watch_user {
    uid_t uid;
    unsigned n_pidfds;
    UT_hash_handle hh;
};

static struct watch_user *user_find(const struct process_watches *all, uid_t uid)
{
    struct watch_user *u;
    HASH_FIND(hh, all->users, &uid, sizeof uid, u);
    return u;
}

static bool fits_share(const struct process_watches *all, uid_t uid, unsigned n_more)
{
    const struct watch_user *u = user_find(all, uid);
    unsigned budget = process_descriptor_limit() / 3, total = all->n_pidfds + n_more;
    return total <= budget && (u != NULL ? u->n_pidfds : 0) + n_more <= 2 * (budget - total);
}

static void charge(struct process_watches *all, uid_t uid)
{
    struct watch_user *u = user_find(all, uid);
    if (u == NULL) {
        u = xcalloc(1, sizeof *u);
        u->uid = uid;
        HASH_ADD(hh, all->users, uid, sizeof u->uid, u);
    }
    u->n_pidfds++;
    all->n_pidfds++;
}

static void refund(struct process_watches *all, uid_t uid)
{
    struct watch_user *u = user_find(all, uid);
    assert(u != NULL);
    all->n_pidfds--;
    if (--u->n_pidfds > 0)
        return;
    HASH_DEL(all->users, u);
    free(u);
}

/* ---- States of a watch ---- */

static void on_readable(uv_poll_t *poll, int status, int events);
static void on_timer(uv_timer_t *timer);

static void free_handle(uv_handle_t *handle)
{
    free(handle);
}

/* Leave the current state.  The caller enters another one or frees the watch. */
static void stop(struct process_watch *w)
{
    struct process_watches *all = w->all;
    if (w->state == WATCH_PIDFD) {
        uv_close((uv_handle_t *)w->poll, free_handle);
        if (process_entry_ended(w->entry))
            process_entry_finish(w->entry); /* The process table may still cache the entry. */
        process_entry_unref(w->entry);
        refund(all, w->uid);
    } else if (w->state == WATCH_PERIODIC) {
        TAILQ_REMOVE(&all->periodic, w, periodic);
        if (--all->n_periodic == 0) {
            uv_close((uv_handle_t *)all->timer, free_handle);
            all->timer = NULL;
        }
    }
    w->state = WATCH_EXITED;
}

static void start_periodic(struct process_watch *w)
{
    struct process_watches *all = w->all;
    LOG_WARN_LIMITED("no pidfd for a lease holder, so its exit may be detected late; check the "
                     "mount's descriptor and memory limits",
                     "uid=%u pid=%u limit=%u", w->uid, w->id.pid, process_descriptor_limit());
    w->state = WATCH_PERIODIC;
    TAILQ_INSERT_TAIL(&all->periodic, w, periodic);
    if (all->n_periodic++ > 0)
        return;
    all->timer = xcalloc(1, sizeof *all->timer);
    (void)uv_timer_init(all->loop, all->timer); /* Never fails. */
    all->timer->data = all;
    (void)uv_timer_start(all->timer, on_timer, CHECK_INTERVAL_MS, 0);
}

/* Try to watch the process through a pidfd.  The watch is unchanged on failure.
 * Return: 0, also if the process has exited and the watch now has its exit status; -ESRCH if it has
 * exited otherwise; another negative errno if it may still be running. */
static int start_pidfd(struct process_watch *w)
{
    struct process_watches *all = w->all;
    struct process_entry *entry;
    if (!fits_share(all, w->uid, 1))
        return process_alive(all->processes, w->id) ? -EDQUOT : -ESRCH;
    int r = process_entry_get(all->processes, w->id, &entry);
    if (r < 0)
        return r;
    if (process_entry_ended(entry)) {
        stop(w);
        process_entry_finish(entry);
        w->end = process_entry_end(entry);
        process_entry_unref(entry);
        return 0;
    }
    uv_poll_t *poll = xcalloc(1, sizeof *poll);
    r = uv_poll_init(all->loop, poll, process_entry_pidfd(entry));
    if (r < 0)
        free(poll);
    else if ((r = uv_poll_start(poll, UV_READABLE, on_readable)) < 0)
        uv_close((uv_handle_t *)poll, free_handle);
    if (r < 0) {
        process_entry_unref(entry);
        return r;
    }
    stop(w);
    poll->data = w;
    w->state = WATCH_PIDFD;
    w->entry = entry;
    w->poll = poll;
    charge(all, w->uid);
    return 0;
}

static void report_exit(struct process_watch *w)
{
    w->end = process_watch_end(w);
    stop(w);
    process_watch_ref(w);
    w->all->on_exit(w);
    process_watch_unref(w);
}

static void on_readable(uv_poll_t *poll, int status, int events)
{
    struct process_watch *w = poll->data;
    (void)events;
    if (status == 0) {
        report_exit(w);
        return;
    }
    stop(w); /* A polling error is not an exit. */
    start_periodic(w);
}

static void on_timer(uv_timer_t *timer)
{
    struct process_watches *all = timer->data;
    unsigned n = all->n_periodic < CHECKS_PER_INTERVAL ? all->n_periodic : CHECKS_PER_INTERVAL;
    /* Restart the timer first, because stop() may close it in the loop below. */
    (void)uv_timer_start(timer, on_timer, CHECK_INTERVAL_MS, 0);
    for (; n > 0 && all->n_periodic > 0; n--) {
        struct process_watch *w = TAILQ_FIRST(&all->periodic);
        TAILQ_REMOVE(&all->periodic, w, periodic);
        TAILQ_INSERT_TAIL(&all->periodic, w, periodic);
        if (start_pidfd(w) == -ESRCH || w->state == WATCH_EXITED)
            report_exit(w);
    }
}

/* ---- Interface ---- */

void process_watches_init(struct process_watches *all,
                          uv_loop_t *loop,
                          struct process_table *processes,
                          void (*on_exit)(struct process_watch *w))
{
    *all = (struct process_watches){.loop = loop, .processes = processes, .on_exit = on_exit};
    TAILQ_INIT(&all->periodic);
}

static struct process_watch *watch_find(const struct process_watches *all, struct process_id id)
{
    struct process_watch *w;
    uint64_t key[2] = {id.pid, id.start};
    HASH_FIND(hh, all->by_process, key, sizeof key, w);
    return w;
}

int process_watches_admit(struct process_watches *all,
                          uid_t uid,
                          const struct process_id *ids,
                          unsigned n)
{
    unsigned n_new = 0;
    for (unsigned i = 0; i < n; i++) {
        struct process_entry *entry;
        if (watch_find(all, ids[i]) != NULL)
            continue;
        int r = process_entry_get(all->processes, ids[i], &entry);
        if (r == -EMFILE || r == -ENFILE || r == -ENOMEM)
            return r;
        if (r == 0)
            process_entry_unref(entry);
        n_new += r != -ESRCH;
    }
    return n_new == 0 || fits_share(all, uid, n_new) ? 0 : -EDQUOT;
}

struct process_watch *
process_watch_get(struct process_watches *all, struct process_id id, uid_t uid)
{
    struct process_watch *w = watch_find(all, id);
    if (w != NULL) {
        process_watch_ref(w);
        return w;
    }
    w = xmalloc(sizeof *w);
    *w = (struct process_watch){.id = id,
                                .key = {id.pid, id.start},
                                .all = all,
                                .uid = uid,
                                .n_refs = 1,
                                .state = WATCH_EXITED};
    TAILQ_INIT(&w->leases);
    int r = start_pidfd(w);
    if (r == -ESRCH) {
        free(w);
        return NULL;
    }
    if (r < 0)
        start_periodic(w);
    HASH_ADD(hh, all->by_process, key, sizeof w->key, w);
    return w;
}

void process_watch_ref(struct process_watch *w)
{
    w->n_refs++;
}

void process_watch_unref(struct process_watch *w)
{
    if (w == NULL || --w->n_refs > 0)
        return;
    stop(w);
    HASH_DEL(w->all->by_process, w);
    free(w);
}

bool process_watch_has_exited(const struct process_watch *w)
{
    if (w->state == WATCH_PERIODIC)
        return !process_alive(w->all->processes, w->id);
    return w->state == WATCH_EXITED || process_entry_ended(w->entry);
}

enum process_end process_watch_end(const struct process_watch *w)
{
    if (w->state == WATCH_PERIODIC)
        return process_end_of(w->id);
    return w->state == WATCH_EXITED ? w->end : process_entry_end(w->entry);
}
