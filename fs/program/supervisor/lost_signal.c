#include "fs/program/supervisor/lost_signal.h"

#include "fs/host/saved/saved_fields.h"
#include "fs/state/lease/lease_table.h"
#include "raftstore/base/clock.h"
#include "raftstore/client/resume.h"
#include "raftstore/wire/pack.h"

#include <poll.h>
#include <stdlib.h>
#include <sys/param.h>

/* A daemon is late this long after a deadline, or after a heartbeat that reports work in progress. */
#define LATE_NS     (10 * NS_PER_MS)
#define BUSY_NS     (50 * NS_PER_MS)
#define WAIT_MAX_MS 100u /* The timeout of poll(2) does not advance during a suspend. */

struct holder {
    uint64_t deadline_boot_ns;
    uint64_t grace_ms;
    bool outlasts_mount; /* The holder renews the lease, and can do so through the next mount. */
    struct lock_job job;
    struct job_mark mark;
    struct process_id *successors; /* Those of `job`.  Owned. */
    uint64_t token;                /* Of a lease, or of the lease that backs a lock; otherwise 0. */
    bool is_lease;
};

/* @file: the locked descriptor, or NULL. */
static void add(struct holders *h, struct holder holder, const struct saved_file *file)
{
    holder.job.successors = holder.successors;
    if (file != NULL) {
        holder.job.handle = file->number;
        holder.job.heirs = &file->heirs;
        holder.job.file = file->identity;
        holder.job.has_other_opens = true;
    }
    ARRAY_RESERVE(h->list, h->n, h->n_alloc);
    h->list[h->n++] = holder;
}

static bool has_valid_ranges(const Saved__LockOwner *m)
{
    return m != NULL && (m->n_ranges > 0 || m->range_records > 0) && !m->lost;
}

static bool locker_holds(const Saved__LockOwner *m)
{
    return has_valid_ranges(m) && m->adopted == 0;
}

static bool is_auto_renewed(const Saved__Lease *m)
{
    return m->keeper != NULL || m->has_succession || m->locked || m->is_unheld;
}

static void add_locker(struct holders *h, const Saved__LockOwner *m, struct holder session)
{
    if (m == NULL || (stop_plan_spares(h->options, session.grace_ms, 0) && m->adopted == 0))
        return;
    if (!has_valid_ranges(m) || m->n_successor_pids != m->n_successor_starts)
        return;
    if (m->is_unlocked || m->is_closed)
        return;
    if (m->reinstate_by_boot_ns != 0 && m->reinstate_by_boot_ns < session.deadline_boot_ns)
        session.deadline_boot_ns = m->reinstate_by_boot_ns;
    session.job =
        (struct lock_job){.token = m->token, .origin = saved_job_origin(m->origin), .uid = m->uid};
    session.successors = saved_successors_take(m->successor_pids, m->n_successor_pids,
                                               m->successor_starts, &session.job.n_successors);
    session.token = m->adopted;
    session.mark.job = m->job;
    session.job.has_acquirer_closed =
        m->latest == 0 && open_trace_has_closer(open_trace_find(&h->files.traces, m->handle),
                                                saved_process_id(m->process).pid);
    add(h, session, saved_files_find(&h->files, m->handle));
}

static void add_lease(struct holders *h, const Saved__Lease *m, struct holder session)
{
    if (m == NULL || m->state != LEASE_LIVE)
        return;
    bool is_corrupt =
        m->n_successor_pids != m->n_successor_starts || m->n_renewer_pids != m->n_renewer_starts;
    if (is_corrupt || !stop_plan_applies(h->options, is_auto_renewed(m)))
        return;
    if (session.deadline_boot_ns != 0 &&
        stop_plan_spares(h->options, session.grace_ms, m->grace_ms + m->reserved_ms))
        return;
    bool capped = m->cap_boot_ns != 0 && m->cap_boot_ns < m->until_boot_ns;
    struct holder lease = {
        .deadline_boot_ns = capped ? m->cap_boot_ns : m->until_boot_ns,
        .grace_ms = m->grace_ms + m->reserved_ms,
        .outlasts_mount = !is_auto_renewed(m),
        .job = {.token = m->token,
                .origin = saved_job_origin(m->origin),
                .uid = m->n_renewer_pids > 0 ? m->renewer_uid : m->uid,
                .n_holders = m->is_unheld ? 1 : lease_job_saved_holders(m),
                .keeper = saved_process_id(m->keeper)},
        .mark.job = m->job,
        .token = m->token,
        .is_lease = true,
    };
    unsigned *n = &lease.job.n_successors;
    lease.successors =
        m->n_renewer_pids > 0
            ? saved_successors_take(m->renewer_pids, m->n_renewer_pids, m->renewer_starts, n)
            : saved_successors_take(m->successor_pids, m->n_successor_pids, m->successor_starts, n);
    add(h, lease, saved_files_of_lease(&h->files, m->token));
}

static int compare_deadlines(const void *a, const void *b)
{
    const struct holder *x = a, *y = b;
    return (x->deadline_boot_ns > y->deadline_boot_ns) -
           (x->deadline_boot_ns < y->deadline_boot_ns);
}

static int compare_tokens(const void *a, const void *b)
{
    const struct holder *x = a, *y = b;
    return x->token != y->token ? (x->token < y->token ? -1 : 1) : y->is_lease - x->is_lease;
}

/* Give each lock that a lease backs the deadline of that lease, and sort all by deadline. */
static void sort_holders(struct holders *h)
{
    struct holder lease = {0};
    size_t n = 0;
    qsort(h->list, h->n, sizeof h->list[0], compare_tokens);
    for (size_t i = 0; i < h->n; i++) {
        struct holder at = h->list[i];
        if (at.is_lease)
            lease = at;
        if (at.token != lease.token) { /* The lease has ended. */
            free(at.successors);
            continue;
        }
        if (at.token != 0) {
            at.deadline_boot_ns = lease.deadline_boot_ns;
            at.grace_ms = lease.grace_ms;
            at.outlasts_mount = lease.outlasts_mount;
        }
        h->list[n++] = at;
    }
    h->n = n;
    qsort(h->list, h->n, sizeof h->list[0], compare_deadlines);
}

static void load(struct holders *h, const struct records *records)
{
    struct arena arena;
    struct record r = {0};
    stopping_restore(&h->stopping, records);
    h->step_boot_ns = h->stopping.members != NULL ? 0 : STOP_NEVER;
    if (!stop_plan_applies(h->options, true))
        return;
    struct holder session = {0};
    session.deadline_boot_ns = client_records_deadline_boot_ns(records, &session.grace_ms);
    saved_files_load(&h->files, records);
    arena_init(&arena);
    while (records_next(records, r.place, &r)) {
        if (r.kind == SAVED_LOCK_OWNER)
            add_locker(
                h,
                (Saved__LockOwner *)pack_parse(&arena, &saved__lock_owner__descriptor, r.content),
                session);
        else if (r.kind == SAVED_LEASE)
            add_lease(h, (Saved__Lease *)pack_parse(&arena, &saved__lease__descriptor, r.content),
                      session);
        arena_reset(&arena);
    }
    arena_deinit(&arena);
    if (h->n > 0)
        sort_holders(h);
}

void lost_signal_load(struct holders *h, const struct records *records)
{
    lost_signal_clear(h);
    h->journal->has_copy = stop_plan_applies(h->options, true);
    load(h, records);
}

void lost_signal_save(struct holders *h, struct records *records)
{
    lost_signal_clear(h);
    h->unsaved.records = records;
    load(h, records);
    /* This applies the receipts, so that the successor repeats no signal. */
    lost_signal_send_due(h, -1);
    saved_write(&h->unsaved);
    if (records_ok(records))
        h->journal->n_saved = h->stopping.position;
    h->unsaved.records = NULL;
    saved_deinit(&h->unsaved);
}

static void log_locker(const Saved__LockOwner *m)
{
    if (locker_holds(m))
        loss_log_lock(pack_bytes(m->path), m->token,
                      m->n_successor_pids > 0 ? m->successor_pids[0] : 0,
                      loss_cause(LOSS_UNMOUNTED));
}

static void log_lease(const Saved__Lease *m)
{
    if (m != NULL && m->state == LEASE_LIVE && is_auto_renewed(m))
        loss_log_lease(pack_bytes(m->path), m->token,
                       m->n_successor_pids > 0 ? m->successor_pids[0] : 0,
                       loss_cause(LOSS_UNMOUNTED));
}

void lost_signal_log_final(const struct records *records)
{
    struct arena arena;
    struct record r = {0};
    arena_init(&arena);
    while (records_next(records, r.place, &r)) {
        if (r.kind == SAVED_LOCK_OWNER)
            log_locker(
                (Saved__LockOwner *)pack_parse(&arena, &saved__lock_owner__descriptor, r.content));
        else if (r.kind == SAVED_LEASE)
            log_lease((Saved__Lease *)pack_parse(&arena, &saved__lease__descriptor, r.content));
        arena_reset(&arena);
    }
    arena_deinit(&arena);
}

static void offer_locks(void *arg)
{
    struct holders *h = arg;
    for (size_t i = 0; i < h->n; i++)
        stopping_offer(&h->stopping, &h->list[i].job, &h->list[i].mark);
}

void lost_signal_clear(struct holders *h)
{
    for (size_t i = 0; i < h->n; i++)
        free(h->list[i].successors);
    free(h->list);
    saved_files_clear(&h->files);
    stopping_deinit(&h->stopping);
    *h = (struct holders){.options = h->options,
                          .journal = h->journal,
                          .step_boot_ns = STOP_NEVER,
                          .live_fd = -1,
                          .late_boot_ns = STOP_NEVER};
    saved_init(&h->unsaved, NULL);
    stopping_init(&h->stopping, h->journal, &h->unsaved,
                  (struct stopping_hooks){.offer_locks = offer_locks, .arg = h});
    h->stopping.is_copy = true;
    h->stopping.search.traces = &h->files.traces;
}

void lost_signal_expect(struct holders *h, int records_fd, uint64_t deadline_boot_ns)
{
    uint64_t now_boot_ns = clock_boot_ns(clock_system());
    lost_signal_clear(h);
    h->journal->has_copy = false;
    h->live_fd = records_fd;
    if (records_fd >= 0 && deadline_boot_ns != STOP_NEVER)
        h->late_boot_ns = deadline_boot_ns != 0 ? MAX(deadline_boot_ns, now_boot_ns) + LATE_NS
                                                : now_boot_ns + BUSY_NS;
}

static void
stop(struct holders *h, struct holder *holder, enum loss_reason reason, uint64_t now_boot_ns)
{
    struct stop_cause cause = {.reason = reason,
                               .deadline_boot_ns = holder->deadline_boot_ns,
                               .grace_ms = holder->grace_ms};
    stopping_add(&h->stopping, &holder->job, &holder->mark,
                 stop_plan(h->options, cause, now_boot_ns));
    h->step_boot_ns = 0;
}

static uint64_t signal_due_boot_ns(const struct holders *h)
{
    return h->n_signaled < h->n ? h->list[h->n_signaled].deadline_boot_ns : h->late_boot_ns;
}

uint64_t lost_signal_due_boot_ns(const struct holders *h)
{
    return MIN(signal_due_boot_ns(h), h->step_boot_ns);
}

/* A running daemon may have renewed or released a lock, so each deadline needs a new copy of its state. */
static void reload(struct holders *h, uint64_t now_boot_ns)
{
    struct records *records = NULL;
    lost_signal_expect(h, h->live_fd, STOP_NEVER);
    h->journal->has_copy = stop_plan_applies(h->options, true);
    if (records_snapshot(h->live_fd, &records) == 0)
        load(h, records);
    else
        h->late_boot_ns = now_boot_ns + LATE_NS;
    records_close(records);
}

void lost_signal_send_due(struct holders *h, int records_fd)
{
    uint64_t now_boot_ns = clock_boot_ns(clock_system());
    if (h->live_fd >= 0 && h->step_boot_ns != 0 && signal_due_boot_ns(h) <= now_boot_ns)
        reload(h, now_boot_ns);
    else if (h->live_fd >= 0)
        now_boot_ns = MIN(now_boot_ns,
                          signal_due_boot_ns(h) - 1); /* The turns of the last copy come first. */
    while (h->n_signaled < h->n && signal_due_boot_ns(h) <= now_boot_ns)
        stop(h, &h->list[h->n_signaled++], LOSS_EXPIRED, now_boot_ns);
    if (h->step_boot_ns > now_boot_ns)
        return;
    h->stopping.can_reload = records_fd >= 0;
    h->step_boot_ns = stopping_step(&h->stopping);
    if (stopping_deadline_boot_ns(&h->stopping) == STOP_NEVER)
        h->step_boot_ns = STOP_NEVER;
    if (stopping_is_outdated(&h->stopping)) {
        lost_signal_expect(h, records_fd, STOP_NEVER);
        h->late_boot_ns = now_boot_ns; /* The next call makes a new copy. */
    }
    h->stopping.can_reload = false;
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
        lost_signal_send_due(h, -1);
    }
    return false;
}

void lost_signal_send_final(struct holders *h)
{
    uint64_t now_boot_ns = clock_boot_ns(clock_system());
    if (h->live_fd >= 0) /* A heartbeat has replaced the list. */
        reload(h, now_boot_ns);
    for (size_t i = h->n_signaled; i < h->n; i++) {
        if (!h->list[i].outlasts_mount)
            stop(h, &h->list[i], LOSS_UNMOUNTED, now_boot_ns);
    }
    if (h->stopping.members == NULL)
        return;
    while (stopping_step(&h->stopping) == 0) {
    }
}

void lost_signal_finish(struct holders *h)
{
    stopping_finish(&h->stopping);
    lost_signal_clear(h);
}

void lost_signal_hand_over(struct holders *h)
{
    if (h->n_signaled > 0 || h->journal->n_orders > h->journal->n_saved)
        lost_signal_finish(h);
}
