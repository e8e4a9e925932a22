#include "fs/supervisor/lost_signal.h"

#include "fs/lease/lease_table.h"
#include "fs/state/record_fields.h"
#include "raftstore/base/clock.h"
#include "raftstore/base/log.h"
#include "raftstore/client/deadline.h"
#include "raftstore/client/resume.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>

#define FINISH_POLL_MS 10
#define WAIT_MAX_MS    100u /* The timeout of poll(2) does not advance during a suspend. */

enum holder_kind { HOLDER_SESSION, HOLDER_KEPT_LEASE, HOLDER_LEASE };

struct holder {
    uint64_t deadline_boot_ns;
    uint64_t grace_ms;
    enum holder_kind kind;
    uint32_t uid;
    unsigned n_successors;
    /* The process that acquired the lock, then its ancestors. Owned. */
    struct process_id *successors;
};

struct scheduled_kill {
    uint64_t due_boot_ns;
    struct process_id process;
    uint32_t uid; /* The user who held the lock. */
};

bool lost_signal_is_enabled(const struct options *o)
{
    return o->lost_signal != 0 || o->lost_freeze;
}

static void add(struct holders *h,
                enum holder_kind kind,
                uint32_t uid,
                uint64_t deadline_boot_ns,
                uint64_t grace_ms,
                const uint32_t *pids,
                const uint64_t *starts,
                size_t n)
{
    if (n == 0)
        return;
    if (h->n == h->n_alloc) {
        h->n_alloc = h->n_alloc > 0 ? 2 * h->n_alloc : 64;
        h->list = xrealloc(h->list, h->n_alloc * sizeof h->list[0]);
    }
    struct holder *added = &h->list[h->n++];
    *added = (struct holder){
        .deadline_boot_ns = deadline_boot_ns, .grace_ms = grace_ms, .kind = kind, .uid = uid};
    added->successors = saved_successors_take(pids, n, starts, &added->n_successors);
}

static bool locker_holds(const Saved__Locker *m)
{
    return m != NULL && (m->n_ranges > 0 || m->range_records > 0) && m->adopted == 0 && !m->lost;
}

static bool is_auto_renewed(const Saved__Lease *m)
{
    return m->keeper != NULL || m->has_succession || m->locked;
}

static void add_locker(struct holders *h, const Saved__Locker *m, uint64_t deadline_boot_ns)
{
    if (locker_holds(m) && m->n_heir_pids == m->n_heir_starts)
        add(h, HOLDER_SESSION, m->uid, deadline_boot_ns, h->options->grace_ms, m->heir_pids,
            m->heir_starts, m->n_heir_pids);
}

static void add_lease(struct holders *h, const Saved__Lease *m)
{
    if (m == NULL || m->state != LEASE_LIVE || m->n_heir_pids != m->n_heir_starts)
        return;
    bool capped = m->cap_boot_ns != 0 && m->cap_boot_ns < m->until_boot_ns;
    add(h, is_auto_renewed(m) ? HOLDER_KEPT_LEASE : HOLDER_LEASE, m->uid,
        capped ? m->cap_boot_ns : m->until_boot_ns, m->grace_ms, m->heir_pids, m->heir_starts,
        m->n_heir_pids);
}

/* Insert a SIGKILL for `process` into the list, which is sorted by time.  Kills are scheduled
 * almost in order, so the search for the position starts at the end. */
static void
schedule_kill(struct holders *h, struct process_id process, uint32_t uid, uint64_t due_boot_ns)
{
    if (h->n_kills == h->n_kills_alloc) {
        h->n_kills_alloc = h->n_kills_alloc > 0 ? 2 * h->n_kills_alloc : 64;
        h->kills = xrealloc(h->kills, h->n_kills_alloc * sizeof h->kills[0]);
    }
    size_t i = h->n_kills++;
    for (; i > h->n_killed && h->kills[i - 1].due_boot_ns > due_boot_ns; i--)
        h->kills[i] = h->kills[i - 1];
    h->kills[i] = (struct scheduled_kill){due_boot_ns, process, uid};
}

static void add_pending_kill(struct holders *h, const Saved__PendingKill *m)
{
    if (m != NULL)
        schedule_kill(h, saved_process_id(m->process), m->uid, m->end_boot_ns);
}

/* Order holders by deadline and then by process, so that the session locks of one process are
 * adjacent. */
static int compare(const void *a, const void *b)
{
    const struct holder *x = a, *y = b;
    if (x->deadline_boot_ns != y->deadline_boot_ns)
        return x->deadline_boot_ns < y->deadline_boot_ns ? -1 : 1;
    return (x->successors[0].pid > y->successors[0].pid) -
           (x->successors[0].pid < y->successors[0].pid);
}

void lost_signal_load(struct holders *h, const struct options *o, const struct records *records)
{
    struct arena arena;
    struct record r = {0};
    lost_signal_clear(h);
    h->options = o;
    if (!lost_signal_is_enabled(o))
        return;
    uint64_t session_boot_ns = client_records_deadline_boot_ns(records);
    arena_init(&arena);
    while (records_next(records, r.place, &r)) {
        if (r.kind == SAVED_LOCKER)
            add_locker(h,
                       (Saved__Locker *)pack_parse(&arena, &saved__locker__descriptor, r.content),
                       session_boot_ns);
        else if (r.kind == SAVED_LEASE)
            add_lease(h, (Saved__Lease *)pack_parse(&arena, &saved__lease__descriptor, r.content));
        else if (r.kind == SAVED_PENDING_KILL)
            add_pending_kill(h, (Saved__PendingKill *)pack_parse(
                                    &arena, &saved__pending_kill__descriptor, r.content));
        arena_reset(&arena);
    }
    arena_deinit(&arena);
    if (h->n > 0)
        qsort(h->list, h->n, sizeof h->list[0], compare);
}

static void log_locker(const Saved__Locker *m)
{
    if (locker_holds(m))
        loss_log_lock(pack_bytes(m->path), m->token, m->n_heir_pids > 0 ? m->heir_pids[0] : 0,
                      loss_cause(LOSS_UNMOUNTED));
}

static void log_lease(const Saved__Lease *m)
{
    if (m != NULL && m->state == LEASE_LIVE && is_auto_renewed(m))
        loss_log_lease(pack_bytes(m->path), m->token, m->n_heir_pids > 0 ? m->heir_pids[0] : 0,
                       loss_cause(LOSS_UNMOUNTED));
}

void lost_signal_log_final(const struct records *records)
{
    struct arena arena;
    struct record r = {0};
    arena_init(&arena);
    while (records_next(records, r.place, &r)) {
        if (r.kind == SAVED_LOCKER)
            log_locker((Saved__Locker *)pack_parse(&arena, &saved__locker__descriptor, r.content));
        else if (r.kind == SAVED_LEASE)
            log_lease((Saved__Lease *)pack_parse(&arena, &saved__lease__descriptor, r.content));
        arena_reset(&arena);
    }
    arena_deinit(&arena);
}

void lost_signal_clear(struct holders *h)
{
    for (size_t i = 0; i < h->n; i++)
        free(h->list[i].successors);
    free(h->list);
    free(h->kills);
    *h = (struct holders){0};
}

/* Signal a lock's holder or, if it has exited, the nearest running ancestor that inherits the lock,
 * as the daemon does (fs/loss/lock_lost.h). */
static void signal_holder(struct holders *h, size_t index, bool mount_ends, uint64_t now_boot_ns)
{
    const struct holder *holder = &h->list[index];
    int number = h->options->lost_signal;
    /* With lost=freeze, stop the holder only if its lock can come back, which requires a session
     * that may resume. Otherwise kill the holder. */
    if (h->options->lost_freeze)
        number = holder->kind == HOLDER_SESSION && !mount_ends ? SIGSTOP : SIGKILL;
    if (index > 0 && holder->kind == HOLDER_SESSION && holder[-1].kind == HOLDER_SESSION &&
        holder->uid == holder[-1].uid &&
        process_equal(holder->successors[0], holder[-1].successors[0]))
        return;
    for (unsigned i = 0; i < holder->n_successors; i++) {
        int r = process_signal(holder->successors[i], holder->uid, number);
        if (r == -ESRCH)
            continue;
        LOG_WARN("signaling the holder of a lock that was lost while the mount had no daemon",
                 "pid=%u signal=%d result=%d", holder->successors[i].pid, number, r);
        if (h->options->grace_ms != 0 && number != SIGKILL && r != -EPERM)
            schedule_kill(
                h, holder->successors[i], holder->uid,
                deadline_grace_end(holder->deadline_boot_ns, now_boot_ns, holder->grace_ms));
        return;
    }
}

static uint64_t signal_due_boot_ns(const struct holders *h)
{
    return h->n_signaled < h->n ? h->list[h->n_signaled].deadline_boot_ns : UINT64_MAX;
}

static uint64_t kill_due_boot_ns(const struct holders *h)
{
    return h->n_killed < h->n_kills ? h->kills[h->n_killed].due_boot_ns : UINT64_MAX;
}

static void send_due_kills(struct holders *h, uint64_t now_boot_ns)
{
    while (kill_due_boot_ns(h) <= now_boot_ns) {
        const struct scheduled_kill *k = &h->kills[h->n_killed++];
        int r = process_signal(k->process, k->uid, SIGKILL);
        if (r != -ESRCH)
            LOG_WARN("grace period ended: killing the holder of a lost lock", "pid=%u result=%d",
                     k->process.pid, r);
    }
}

uint64_t lost_signal_due_boot_ns(const struct holders *h)
{
    uint64_t signal_boot_ns = signal_due_boot_ns(h), kill_boot_ns = kill_due_boot_ns(h);
    return signal_boot_ns < kill_boot_ns ? signal_boot_ns : kill_boot_ns;
}

void lost_signal_send_expired(struct holders *h, uint64_t now_boot_ns)
{
    while (signal_due_boot_ns(h) <= now_boot_ns)
        signal_holder(h, h->n_signaled++, false, now_boot_ns);
    send_due_kills(h, now_boot_ns);
}

bool lost_signal_send_until(struct holders *h, int fd)
{
    struct pollfd p = {.fd = fd, .events = POLLIN};
    uint64_t due_boot_ns;
    while ((due_boot_ns = lost_signal_due_boot_ns(h)) != UINT64_MAX) {
        uint64_t now_boot_ns = clock_boot_ns(clock_system());
        uint64_t ms = due_boot_ns > now_boot_ns ? (due_boot_ns - now_boot_ns) / NS_PER_MS + 1 : 0;
        if (poll(&p, 1, (int)(ms < WAIT_MAX_MS ? ms : WAIT_MAX_MS)) > 0)
            return true;
        lost_signal_send_expired(h, clock_boot_ns(clock_system()));
    }
    return false;
}

void lost_signal_send_final(struct holders *h)
{
    uint64_t now_boot_ns = clock_boot_ns(clock_system());
    for (size_t i = 0; i < h->n; i++) {
        bool frozen = h->options->lost_freeze && h->list[i].kind == HOLDER_SESSION;
        if (frozen || (i >= h->n_signaled && h->list[i].kind != HOLDER_LEASE))
            signal_holder(h, i, true, now_boot_ns);
    }
}

void lost_signal_finish(struct holders *h)
{
    while (h->n_killed < h->n_kills) {
        const struct scheduled_kill *k = &h->kills[h->n_killed];
        if (process_signal(k->process, k->uid, 0) == -ESRCH) {
            h->n_killed++;
            continue;
        }
        uint64_t now_boot_ns = clock_boot_ns(clock_system()), due_boot_ns = kill_due_boot_ns(h);
        uint64_t left_ms = due_boot_ns > now_boot_ns ? (due_boot_ns - now_boot_ns) / NS_PER_MS : 0;
        (void)poll(NULL, 0, left_ms < FINISH_POLL_MS ? (int)left_ms : FINISH_POLL_MS);
        send_due_kills(h, clock_boot_ns(clock_system()));
    }
    lost_signal_clear(h);
}
