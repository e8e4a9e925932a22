/* Signals the members of stopping jobs, follows them until they exit, and kills them in time. */
#include "fs/host/job/internal.h"

#include "raftstore/base/log.h"
#include "raftstore/client/deadline.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/param.h>

#define POLL_NS       (20 * NS_PER_MS)
#define RETRY_NS      (10 * NS_PER_MS)
#define CLAIM_NS      (50 * NS_PER_MS) /* How long a signal is left to the process that began it. */
#define MEMBER_READS  12               /* The cost of visiting a process that has one thread. */
#define ANCESTORS_MAX 64u

/* Return true if a child needs no order from its parent.  The search for a later loss may have found it
 * first.  `child` may be NULL. */
static bool is_ordered_with(const struct member *child, const struct member *parent)
{
    const struct stop_plan *plan = &parent->order.plan;
    if (child == NULL || child->state == MEMBER_DONE || child->job != parent->job)
        return false;
    return child->order.plan.kill_boot_ns <= plan->kill_boot_ns;
}

/* Add those of a member's children that are new, and free the list. */
static void add_children(struct stopping *s, const struct member *m, struct id_list children)
{
    /* A departure is in the journal before the holder can start a child that must be spared. */
    stopping_sync(s);
    for (size_t i = 0; i < children.n && m->order.role != ROLE_NONE; i++) {
        const struct member *known = member_find(s, children.ids[i]);
        struct stop_order order = m->order;
        order.process = process_seen_now(children.ids[i]);
        order.since = (struct job_origin){0};
        order.role = ROLE_MEMBER;
        if (!is_ordered_with(known, m) &&
            (m->order.since.ticks == 0 ||
             process_started_since(order.process.pid, m->order.since)) &&
            process_signal(order.process, 0, 0) != -ESRCH)
            member_order(s, order);
    }
    free(children.ids);
}

/* Add the new children of a running member, as process_list_children() lists them.
 * Return: the cost, in reads of /proc. */
static long follow(struct stopping *s, const struct member *m, uint32_t tid, size_t n_threads)
{
    struct id_list children = {0};
    (void)process_list_children(tid, n_threads, &children);
    add_children(s, m, children);
    return MEMBER_READS + (long)children.n;
}

static bool is_running(struct stopping *s, struct member *m)
{
    if (m->state != MEMBER_DONE && process_signal(m->order.process, 0, 0) == -ESRCH)
        member_set_state(s, m, MEMBER_DONE);
    return m->state != MEMBER_DONE;
}

/* Send a member's next signal.  The receipt is completed afterwards, so that a crash can repeat a
 * signal but never suppress it.  Return: the cost, in reads of /proc. */
static long send_signal(struct stopping *s, struct member *m, uint64_t now_boot_ns)
{
    const struct stop_order o = m->order;
    int number = m->state == MEMBER_WAITING ? o.plan.signal : SIGKILL;
    if (!is_running(s, m))
        return 1;
    struct stop_receipt *receipt = journal_receipt(s->journal, o.process, 0, o.plan.event_boot_ns);
    if (number != SIGKILL && receipt->until_boot_ns > now_boot_ns) {
        if (receipt->until_boot_ns == STOP_NEVER || o.plan.kill_boot_ns <= now_boot_ns)
            member_set_state(s, m, MEMBER_RUNNING);
        return 0;
    }
    receipt->until_boot_ns = clock_boot_ns(clock_system()) + CLAIM_NS;
    /* The signal may orphan the children, including those that start while the others are added. */
    struct id_list late = {0};
    long cost = follow(s, m, o.process.pid, JOB_FEW_THREADS);
    if (cost > MEMBER_READS)
        (void)process_list_children(o.process.pid, JOB_FEW_THREADS, &late);
    stopping_sync(s);
    if (m->order.plan.kill_boot_ns > o.plan.kill_boot_ns) { /* The member has just left. */
        free(late.ids);
        return cost;
    }
    int r = process_signal(o.process, o.uid, number);
    if (number == SIGKILL && r == 0) /* The process may have forked just before the signal. */
        (void)process_list_children(o.process.pid, JOB_FEW_THREADS, &late);
    bool is_denied = r == -EPERM || r == -EACCES;
    bool is_done = r == 0 || r == -ESRCH || r == -EINVAL || is_denied;
    receipt->until_boot_ns = is_done ? STOP_NEVER : 0;
    add_children(s, m, late);
    if (!is_done) {
        LOG_WARN_LIMITED("cannot signal the holder of a lost lock; retrying",
                         "pid=%u signal=%d error=\"%s\"", o.process.pid, number, strerror(-r));
        return 0;
    }
    if (is_denied)
        LOG_WARN("not signaling a process about a lost lock: it belongs to another user, or /proc "
                 "hides it",
                 "pid=%u holder_uid=%u", o.process.pid, o.uid);
    else
        log_line(o.plan.signal != 0 ? LOG_LEVEL_INFO : LOG_LEVEL_WARN,
                 o.plan.signal != 0 ? "signaling the holder of a lost lock"
                                    : "grace period ended: killing the holder of a lost lock",
                 "pid=%u signal=%d result=%d", o.process.pid, number, r);
    /* The journal may have had a newer order, or a departure. */
    if (m->state != MEMBER_DONE && m->order.plan.signal == o.plan.signal)
        member_set_state(s, m, number == SIGKILL ? MEMBER_KILLED : MEMBER_RUNNING);
    return cost;
}

/* Return when a member's next signal may be sent. */
static uint64_t due_boot_ns(const struct stopping *s, const struct member *m)
{
    if (m->state == MEMBER_WAITING && (m->job->n_searches == 0 || s->is_late))
        return 0;
    const struct stop_plan *plan = &m->order.plan;
    if (m->state == MEMBER_DONE || m->state == MEMBER_KILLED || plan->signal == SIGKILL)
        return STOP_NEVER;
    return deadline_kill_start(plan->kill_boot_ns, s->n_to_kill);
}

/* Notice exits, and record new children while their parent is alive.  The time to kill depends on
 * their number, so the polls speed up before the next signal, which is due at `next_boot_ns`. */
static void poll_members(struct stopping *s, uint64_t now_boot_ns, uint64_t next_boot_ns)
{
    uint64_t n_turns = 1 + s->n_to_kill * MEMBER_READS / TURN_READS;
    uint64_t pause_ns = MIN(POLL_NS, deadline_recount_ns(next_boot_ns, now_boot_ns) / n_turns);
    struct member *m = member_find(s, s->next_polled);
    long cost = 0;
    for (m = m != NULL ? m : s->members; m != NULL && cost < TURN_READS; m = m->hh.next) {
        uint32_t pid = m->order.process.pid;
        if (is_running(s, m))
            cost += follow(s, m, pid, SIZE_MAX) + (long)process_count_threads(pid);
    }
    s->next_polled = m != NULL ? m->order.process.pid : 0;
    s->poll_boot_ns = now_boot_ns + pause_ns * (uint64_t)MAX(cost / TURN_READS, 1);
}

uint64_t stopping_step(struct stopping *s)
{
    long cost = 0;
    stopping_sync(s);
    searches_step(s);
    if (stopping_is_outdated(s))
        return 0;
    s->n_to_kill = 0;
    FOREACH_MEMBER(m, s)
    {
        s->n_to_kill += m->state == MEMBER_WAITING || m->state == MEMBER_RUNNING;
    }
    uint64_t now_boot_ns = clock_boot_ns(clock_system()), next_boot_ns = STOP_NEVER;
    FOREACH_MEMBER(m, s)
    {
        if (cost >= TURN_READS)
            return 0;
        if (m->state == MEMBER_WAITING && due_boot_ns(s, m) <= now_boot_ns)
            cost += send_signal(s, m, now_boot_ns);
        if (m->state == MEMBER_RUNNING && due_boot_ns(s, m) <= now_boot_ns)
            cost += send_signal(s, m, now_boot_ns);
        next_boot_ns = MIN(next_boot_ns, due_boot_ns(s, m));
    }
    if (!TAILQ_EMPTY(&s->searches))
        return 0;
    if (s->poll_boot_ns <= now_boot_ns)
        poll_members(s, now_boot_ns, next_boot_ns);
    if (next_boot_ns <= now_boot_ns)
        next_boot_ns = now_boot_ns + RETRY_NS;
    return s->members != NULL ? MIN(next_boot_ns, s->poll_boot_ns) : STOP_NEVER;
}

uint64_t stopping_deadline_boot_ns(const struct stopping *s)
{
    uint64_t first_boot_ns = TAILQ_EMPTY(&s->searches) ? STOP_NEVER : 0;
    FOREACH_MEMBER(m, s)
    {
        first_boot_ns = MIN(first_boot_ns, due_boot_ns(s, m));
    }
    return first_boot_ns;
}

void stopping_finish(struct stopping *s)
{
    while (stopping_deadline_boot_ns(s) != STOP_NEVER) {
        uint64_t next_boot_ns = stopping_step(s), now_boot_ns = clock_boot_ns(clock_system());
        if (next_boot_ns > now_boot_ns && stopping_deadline_boot_ns(s) != STOP_NEVER)
            (void)poll(NULL, 0, (int)(MIN(next_boot_ns - now_boot_ns, RETRY_NS) / NS_PER_MS + 1));
    }
}

/* Return the running member with this PID, also if it has started since the last poll; or NULL. */
static struct member *discover(struct stopping *s, uint32_t pid, unsigned n_ancestors)
{
    struct member *m = member_find(s, pid);
    if (m != NULL && is_running(s, m))
        return m;
    m = pid != 0 && n_ancestors > 0 ? discover(s, process_parent_of(pid), n_ancestors - 1) : NULL;
    if (m == NULL)
        return NULL;
    (void)follow(s, m, m->order.process.pid, JOB_FEW_THREADS);
    return discover(s, pid, 0);
}

uint32_t stopping_note_close(struct stopping *s, uint64_t handle, uint32_t tid)
{
    struct pending_search *p;
    const struct exiting_acquirer *e;
    stopping_sync(s);
    if ((s->members == NULL && LIST_EMPTY(&s->exiting)) || tid == 0)
        return 0;
    uint32_t pid = process_leader_of(tid);
    LIST_FOREACH(e, &s->exiting, link) {
        if (e->handle == handle && e->order.process.pid == pid)
            member_order(s, e->order);
    }
    TAILQ_FOREACH(p, &s->searches, link) {
        if (p->lock.handle != handle)
            continue;
        if (job_note_close(&p->heirs, tid, true))
            saved_changed(s->saved, &p->saved);
        /* This close shows that the acquirer still had the descriptor at the loss. */
        struct stop_order order = p->order;
        order.process = p->successors[0];
        if (p->lock.has_acquirer_closed && p->order.process.pid == 0 && order.process.pid == pid)
            member_order(s, order);
    }
    const struct member *m = discover(s, pid, ANCESTORS_MAX);
    if (m != NULL)
        (void)follow(s, m, tid, JOB_FEW_THREADS);
    return m != NULL && m->state != MEMBER_DONE ? m->order.process.pid : 0;
}

bool stopping_has_member(struct stopping *s, const struct job_mark *mark, uint32_t pid)
{
    const struct member *m = discover(s, pid, ANCESTORS_MAX), *named = member_find(s, mark->job);
    return m != NULL && named != NULL && m->job == named->job;
}

bool stopping_may_leave(struct stopping *s, uint32_t pid)
{
    stopping_sync(s);
    const struct member *m = member_find(s, pid);
    return m != NULL && m->state != MEMBER_DONE ? member_may_leave(m) : s->journal->has_copy;
}

void member_leave_searches(struct stopping *s, uint32_t pid)
{
    struct pending_search *p, *next;
    TAILQ_FOREACH_SAFE(p, &s->searches, link, next) {
        if (p->order.process.pid == pid) {
            search_free(s, p); /* That lock is not lost, but was offered. */
        } else if (p->successors[0].pid == pid) {
            p->lock.has_acquirer_closed = true;
            saved_changed(s->saved, &p->saved);
        }
    }
    s->n_cached = 0; /* The current search may have read the descriptors before the close. */
}

bool stopping_leave(struct stopping *s, uint32_t pid, uint64_t checked_boot_ns)
{
    stopping_sync(s);
    const struct member *m = member_find(s, pid);
    bool had_left = stopping_has_left(s, pid);
    if (m != NULL && m->state != MEMBER_DONE)
        (void)follow(s, m, pid, SIZE_MAX);
    member_order(s, (struct stop_order){.process.pid = pid,
                                        .plan.event_boot_ns = checked_boot_ns,
                                        .role = ROLE_NONE});
    if (had_left || !stopping_has_left(s, pid)) /* A newer order can prevent the departure. */
        return false;
    member_leave_searches(s, pid);
    LOG_INFO("not killing a holder that has given up its lost lock", "pid=%u", pid);
    return true;
}

bool stopping_has_left(const struct stopping *s, uint32_t pid)
{
    const struct member *m = member_find(s, pid);
    return m != NULL && m->order.role == ROLE_NONE;
}
