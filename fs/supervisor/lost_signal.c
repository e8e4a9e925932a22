#include "fs/supervisor/lost_signal.h"

#include "fs/lease/lease_table.h"
#include "fs/saved/saved_fields.h"
#include "fs/sys/job.h"
#include "fs/sys/signaled.h"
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
    struct process_id keeper;
    struct job_origin origin;
    struct saved_file *file; /* The locked descriptor, or NULL. */
    uint64_t token;          /* Of a lease, or of the lease that backs a lock; otherwise 0. */
    uint64_t job_token;      /* See lock_job.token. */
    bool is_lease;
};

struct scheduled_kill {
    uint64_t due_boot_ns;
    struct process_id process;
    struct saved_file *file; /* If not NULL, all processes with this descriptor are killed. */
    uint32_t uid;            /* The user who held the lock. */
    struct job_origin since; /* When the job was signaled.  Later children are killed too. */
};

bool lost_signal_is_enabled(const struct options *o)
{
    return o->lost_signal != 0 || o->lost_freeze;
}

static void
add(struct holders *h, struct holder holder, const uint32_t *pids, const uint64_t *starts, size_t n)
{
    if (n == 0)
        return;
    ARRAY_RESERVE(h->list, h->n, h->n_alloc);
    holder.successors = saved_successors_take(pids, n, starts, &holder.n_successors);
    h->list[h->n++] = holder;
}

static bool locker_holds(const Saved__LockOwner *m)
{
    return m != NULL && (m->n_ranges > 0 || m->range_records > 0) && m->adopted == 0 && !m->lost;
}

static bool is_auto_renewed(const Saved__Lease *m)
{
    return m->keeper != NULL || m->has_succession || m->locked;
}

static void add_locker(struct holders *h, const Saved__LockOwner *m, struct holder session)
{
    if (m == NULL || (m->n_ranges == 0 && m->range_records == 0) || m->lost ||
        m->n_successor_pids != m->n_successor_starts)
        return;
    if (m->reinstate_by_boot_ns != 0 && m->reinstate_by_boot_ns < session.deadline_boot_ns) {
        session.deadline_boot_ns = m->reinstate_by_boot_ns;
        session.kind = HOLDER_KEPT_LEASE;
    }
    session.uid = m->uid;
    session.origin = saved_job_origin(m->origin);
    session.token = m->adopted;
    session.job_token = m->token;
    session.file = saved_files_find(&h->files, m->handle);
    add(h, session, m->successor_pids, m->successor_starts, m->n_successor_pids);
}

static void add_lease(struct holders *h, const Saved__Lease *m)
{
    if (m == NULL || m->state != LEASE_LIVE || m->n_successor_pids != m->n_successor_starts)
        return;
    bool capped = m->cap_boot_ns != 0 && m->cap_boot_ns < m->until_boot_ns;
    struct holder lease = {
        .deadline_boot_ns = capped ? m->cap_boot_ns : m->until_boot_ns,
        .grace_ms = m->grace_ms,
        .kind = is_auto_renewed(m) ? HOLDER_KEPT_LEASE : HOLDER_LEASE,
        .uid = m->uid,
        .keeper = saved_process_id(m->keeper),
        .origin = saved_job_origin(m->origin),
        .file = saved_files_of_lease(&h->files, m->token),
        .token = m->token,
        .job_token = m->token,
        .is_lease = true,
    };
    /* No ancestor has inherited a lease that only its locks keep. */
    add(h, lease, m->successor_pids, m->successor_starts,
        m->is_unheld && m->n_successor_pids > 0 ? 1 : m->n_successor_pids);
}

/* Insert a SIGKILL into the list, which is sorted by time.  Kills are scheduled almost in order, so
 * the search for the position starts at the end. */
static void schedule_kill(struct holders *h, struct scheduled_kill k)
{
    ARRAY_RESERVE(h->kills, h->n_kills, h->n_kills_alloc);
    size_t i = h->n_kills++;
    for (; i > h->n_killed && h->kills[i - 1].due_boot_ns > k.due_boot_ns; i--)
        h->kills[i] = h->kills[i - 1];
    h->kills[i] = k;
}

static void add_pending_kill(struct holders *h, const Saved__PendingKill *m)
{
    if (m != NULL)
        schedule_kill(h, (struct scheduled_kill){m->end_boot_ns, saved_process_id(m->process), NULL,
                                                 m->uid, saved_job_origin(m->since)});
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
            at.kind = lease.kind;
        }
        h->list[n++] = at;
    }
    h->n = n;
    qsort(h->list, h->n, sizeof h->list[0], compare_deadlines);
}

void lost_signal_load(struct holders *h, const struct options *o, const struct records *records)
{
    struct arena arena;
    struct record r = {0};
    lost_signal_clear(h);
    h->options = o;
    if (!lost_signal_is_enabled(o))
        return;
    struct holder session = {.kind = HOLDER_SESSION};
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
            add_lease(h, (Saved__Lease *)pack_parse(&arena, &saved__lease__descriptor, r.content));
        else if (r.kind == SAVED_PENDING_KILL)
            add_pending_kill(h, (Saved__PendingKill *)pack_parse(
                                    &arena, &saved__pending_kill__descriptor, r.content));
        arena_reset(&arena);
    }
    arena_deinit(&arena);
    for (struct saved_file *f = h->files.by_number; f != NULL; f = f->hh.next) {
        if (f->kill_boot_ns != 0)
            schedule_kill(h, (struct scheduled_kill){
                                 f->kill_boot_ns, {0, 0}, f, f->kill_uid, job_origin_now(0)});
    }
    if (h->n > 0)
        sort_holders(h);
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

void lost_signal_clear(struct holders *h)
{
    for (size_t i = 0; i < h->n; i++)
        free(h->list[i].successors);
    free(h->list);
    free(h->kills);
    saved_files_clear(&h->files);
    *h = (struct holders){0};
}

/* Sends one signal to each process of several jobs, as the daemon does (fs/loss/job_signal.h). */
struct sender {
    struct job_search search;
    struct holders *holders;
    struct job_origin since; /* The start of the search. */
    uint64_t kill_boot_ns;   /* The end of the grace period; 0 if there is none. */
    /* The deadline of the lost lock, or 0 to signal even a process that knows of its expiry. */
    uint64_t deadline_boot_ns;
};

static void visit(void *arg, struct process_id member, uint32_t uid)
{
    const struct sender *s = arg;
    int r = signaled_send_once(member, uid, s->search.signal, s->deadline_boot_ns);
    if (r != -EALREADY)
        LOG_WARN("signaling the holder of a lock that was lost while the mount had no daemon",
                 "pid=%u signal=%d result=%d", member.pid, s->search.signal, r);
    if (s->kill_boot_ns != 0)
        schedule_kill(s->holders,
                      (struct scheduled_kill){s->kill_boot_ns, member, NULL, uid, s->since});
}

static void signal_job(struct sender *s, struct lock_job job, struct saved_file *file, int number)
{
    if (s->search.signal != number) {
        job_search_end(&s->search);
        s->search = (struct job_search){.signal = number, .visit = visit, .arg = s};
        s->since = job_origin_now(0);
    }
    s->search.is_urgent = s->holders->options->grace_ms == 0;
    if (file != NULL) {
        job.heirs = &file->heirs;
        job.file = file->identity;
        job.has_other_opens = true;
    }
    (void)job_search_add(&s->search, &job);
    if (file != NULL && s->kill_boot_ns != 0)
        schedule_kill(s->holders,
                      (struct scheduled_kill){s->kill_boot_ns, {0, 0}, file, job.uid, s->since});
}

static void signal_holder(struct sender *s, size_t index, bool mount_ends, uint64_t now_boot_ns)
{
    const struct options *o = s->holders->options;
    const struct holder *holder = &s->holders->list[index];
    int number = o->lost_signal;
    /* With lost=freeze, stop the holder only if its lock can come back, which requires a session
     * that may resume. Otherwise kill the holder. */
    if (o->lost_freeze)
        number = holder->kind == HOLDER_SESSION && !mount_ends ? SIGSTOP : SIGKILL;
    s->deadline_boot_ns = o->lost_freeze ? 0 : holder->deadline_boot_ns;
    s->kill_boot_ns =
        o->grace_ms != 0 && number != SIGKILL
            ? deadline_grace_end(holder->deadline_boot_ns, now_boot_ns, holder->grace_ms)
            : 0;
    struct lock_job job = {.token = holder->job_token,
                           .origin = holder->origin,
                           .uid = holder->uid,
                           .successors = holder->successors,
                           .n_successors = holder->n_successors,
                           .keeper = holder->keeper,
                           .is_lease = holder->is_lease};
    signal_job(s, job, holder->file, number);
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
    struct sender s = {.holders = h};
    while (kill_due_boot_ns(h) <= now_boot_ns) {
        const struct scheduled_kill *k = &h->kills[h->n_killed++];
        if (process_signal(k->process, k->uid, 0) != -ESRCH)
            LOG_WARN("grace period ended: killing the holder of a lost lock", "pid=%u",
                     k->process.pid);
        signal_job(&s,
                   (struct lock_job){.origin = k->since,
                                     .uid = k->uid,
                                     .successors = &k->process,
                                     .n_successors = k->file == NULL},
                   k->file, SIGKILL);
    }
    job_search_end(&s.search);
}

uint64_t lost_signal_due_boot_ns(const struct holders *h)
{
    uint64_t signal_boot_ns = signal_due_boot_ns(h), kill_boot_ns = kill_due_boot_ns(h);
    return signal_boot_ns < kill_boot_ns ? signal_boot_ns : kill_boot_ns;
}

void lost_signal_send_expired(struct holders *h, uint64_t now_boot_ns)
{
    struct sender s = {.holders = h};
    while (signal_due_boot_ns(h) <= now_boot_ns)
        signal_holder(&s, h->n_signaled++, false, now_boot_ns);
    job_search_end(&s.search);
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
    struct sender s = {.holders = h};
    for (size_t i = 0; i < h->n; i++) {
        bool frozen = h->options->lost_freeze && h->list[i].kind == HOLDER_SESSION;
        if (frozen || (i >= h->n_signaled && h->list[i].kind != HOLDER_LEASE))
            signal_holder(&s, i, true, now_boot_ns);
    }
    job_search_end(&s.search);
}

void lost_signal_finish(struct holders *h)
{
    for (size_t i = h->n_killed; i < h->n_kills;) {
        if (i < h->n_killed || process_signal(h->kills[i].process, h->kills[i].uid, 0) == -ESRCH) {
            i++;
            continue;
        }
        uint64_t now_boot_ns = clock_boot_ns(clock_system()), due_boot_ns = kill_due_boot_ns(h);
        uint64_t left_ms = due_boot_ns > now_boot_ns ? (due_boot_ns - now_boot_ns) / NS_PER_MS : 0;
        (void)poll(NULL, 0, left_ms < FINISH_POLL_MS ? (int)left_ms : FINISH_POLL_MS);
        send_due_kills(h, clock_boot_ns(clock_system()));
    }
    lost_signal_clear(h);
}

void lost_signal_hand_over(struct holders *h)
{
    if (h->n_signaled > 0 && !h->options->lost_freeze)
        lost_signal_finish(h);
}
