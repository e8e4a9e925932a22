/* The queue of locks whose jobs must be searched.  A job is signaled only after its searches, because a
 * signaled process may close its descriptors, orphan its children, or start commands that clean up. */
#include "fs/host/job/internal.h"

#include "raftstore/base/log.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>

#define UNSEEN_JOB                                                                                 \
    ((uint32_t)INT32_MAX) /* Names the job of an invisible holder.  No PID is so high. */

void search_queue(struct stopping *s, const struct lock_job *lock, struct stop_order order)
{
    struct pending_search *p =
        xcalloc(1, sizeof *p + (lock->n_successors + 1) * sizeof p->successors[0]);
    p->order = order;
    p->lock = *lock;
    p->lock.successors = p->successors;
    p->lock.heirs = lock->heirs != NULL ? &p->heirs : NULL;
    p->number = ++s->n_queued;
    for (unsigned i = 0; i < lock->n_successors; i++)
        p->successors[i] = lock->successors[i];
    for (size_t i = 0; lock->heirs != NULL && i < lock->heirs->n; i++)
        id_list_add(&p->heirs, lock->heirs->ids[i]);
    member_get(s, order.job)->job->n_searches++;
    TAILQ_INSERT_TAIL(&s->searches, p, link);
    saved_begin(s->saved, &p->saved, &search_saved_type, 0);
}

void search_free(struct stopping *s, struct pending_search *p)
{
    const struct member *m = member_find(s, p->order.job);
    assert(m != NULL && m->job->n_searches > 0);
    m->job->n_searches--;
    if (p == TAILQ_FIRST(&s->searches))
        s->search.job = NULL;
    TAILQ_REMOVE(&s->searches, p, link);
    if (TAILQ_EMPTY(&s->searches))
        job_search_clear(&s->search);
    saved_end(s->saved, &p->saved);
    free(p->heirs.ids);
    free(p);
}

static enum member_role holder_role(const struct lock_job *lock)
{
    return lock->n_holders == 0 ? ROLE_HOLDER : ROLE_MEMBER;
}

void stopping_add(struct stopping *s,
                  const struct lock_job *lock,
                  struct job_mark *mark,
                  struct stop_plan plan)
{
    struct process_id first =
        lock->n_successors > 0 ? lock->successors[0] : (struct process_id){0, 0};
    struct stop_order order = {
        first, lock->uid,        first.pid != 0 ? first.pid : UNSEEN_JOB, lock_job_origin(lock),
        plan,  holder_role(lock)};
    struct member *m = member_get(s, order.job);
    stopping_mark(s, mark, order.job);
    mark->event_boot_ns = plan.event_boot_ns;
    /* The holder may notice the loss and exit before the search. */
    bool is_member = m->state != MEMBER_DONE && process_equal(m->order.process, first);
    if (!lock->has_acquirer_closed && (is_member || process_signal(first, 0, 0) != -ESRCH))
        member_order(s, order);
    /* No search finds the members that an earlier signal has orphaned. */
    stopping_hasten(s, mark, plan);
    order.process = (struct process_id){0, 0};
    search_queue(s, lock, order);
}

void stopping_offer(struct stopping *s, const struct lock_job *lock, struct job_mark *mark)
{
    for (unsigned i = 0; i < lock->n_successors; i++) {
        const struct member *m = member_find(s, lock->successors[i].pid);
        if (m == NULL || m->state != MEMBER_WAITING)
            continue;
        if (mark->event_boot_ns != m->order.plan.event_boot_ns)
            search_queue(s, lock,
                         (struct stop_order){m->order.process, m->order.uid, m->order.job,
                                             lock_job_origin(lock), m->order.plan});
        else if (stopping_keeps(s, mark))
            members_join(s, mark->job, m->order.job);
        mark->event_boot_ns = m->order.plan.event_boot_ns;
        return;
    }
}

void stopping_cancel(struct stopping *s, uint64_t handle, struct process_id acquirer)
{
    struct pending_search *p, *next;
    TAILQ_FOREACH_SAFE(p, &s->searches, link, next) {
        if (p->lock.handle == handle && process_equal(p->successors[0], acquirer) &&
            p->lock.n_holders == 0)
            search_free(s, p);
    }
}

void stopping_note_release(struct stopping *s, uint64_t handle)
{
    struct pending_search *p;
    TAILQ_FOREACH(p, &s->searches, link) {
        if (p->lock.handle != handle)
            continue;
        p->lock.heirs = NULL;
        saved_changed(s->saved, &p->saved);
    }
}

void stopping_end_grace(struct stopping *s)
{
    struct stop_plan now = {.kill_boot_ns = clock_boot_ns(clock_system())};
    const struct stopping_job *job;
    struct pending_search *p;
    TAILQ_FOREACH(p, &s->searches, link) {
        p->order.plan.kill_boot_ns = now.kill_boot_ns;
        saved_changed(s->saved, &p->saved);
    }
    LIST_FOREACH(job, &s->jobs, link)
        stopping_hasten(s, &(struct job_mark){.job = job->name}, now);
}

/* Order the members that were found so far.  Return: true if one of them may be signaled. */
static bool order_members(struct stopping *s, const struct pending_search *p)
{
    struct stop_order order = p->order;
    bool is_reached = false;
    if (stopping_is_outdated(s) ||
        (order.process.pid != 0 && order.process.pid != s->search.holder))
        return false;
    /* A later loss of an offered lock names the job by the acquiring process, which may be a helper.  The
     * orders carry that name, because the mount's other process finds the receipt and skips the search. */
    if (order.process.pid != 0) {
        members_join(s, order.job, p->successors[0].pid);
        order.job = p->successors[0].pid;
    }
    /* An offered lease is not lost, so it does not keep its holder in the job. */
    enum member_role role = p->order.process.pid != 0 ? ROLE_HOLDER : holder_role(&p->lock);
    for (size_t i = 0; i < s->search.members.n; i++) {
        order.process = job_search_member(&s->search, i, &order.since);
        order.role = order.process.pid == s->search.holder ? role : ROLE_MEMBER;
        member_order(s, order);
        int r = is_reached ? 0 : process_signal(order.process, order.uid, 0);
        is_reached = r != -EPERM && r != -EACCES && r != -ESRCH;
    }
    return is_reached;
}

static bool has_unknown_user(const struct stopping *s, const struct pending_search *p)
{
    bool is_lost_and_open = p->order.process.pid == 0 && p->lock.heirs != NULL;
    return is_lost_and_open && s->search.members.n == 0 &&
           !stopping_has_left(s, p->successors[0].pid);
}

static void await_exit(struct stopping *s, const struct pending_search *p)
{
    struct exiting_acquirer *e = xmalloc(sizeof *e);
    *e = (struct exiting_acquirer){.order = p->order, .handle = p->lock.handle};
    e->order.process = p->successors[0];
    LIST_INSERT_HEAD(&s->exiting, e, link);
}

/* Continue the first search.  Return: false if the turn has ended before the search. */
static bool run(struct stopping *s, struct pending_search *p)
{
    const struct stop_plan *plan = &p->order.plan;
    struct stop_receipt *receipt =
        journal_receipt(s->journal, p->successors[0], (p->lock.token ^ p->lock.handle << 32) + 1,
                        plan->event_boot_ns);
    bool is_done = receipt->until_boot_ns == STOP_NEVER && plan->signal != SIGKILL;
    if (p->number > s->n_cached) { /* What was read before the loss may be outdated. */
        job_search_clear(&s->search);
        s->n_cached = s->n_queued;
    }
    if (s->search.job == NULL) {
        /* Nothing passes to the ancestors of a process that the mount has signaled. */
        unsigned n = 1;
        while (n < p->lock.n_successors && !journal_has_signaled(s->journal, p->successors[n - 1]))
            n++;
        job_search_begin(&s->search, &p->lock, n);
    }
    if (!is_done && !job_search_continue(&s->search)) {
        s->is_late = s->search.is_long && plan->kill_boot_ns <= clock_boot_ns(clock_system());
        if (s->is_late)
            (void)order_members(s, p);
        return false;
    }
    if (!is_done && order_members(s, p)) {
        receipt->until_boot_ns = STOP_NEVER;
        if (s->search.holder == 0) /* The heirs stand for their exited parent. */
            journal_receipt(s->journal, p->successors[0], 0, 0)->until_boot_ns = STOP_NEVER;
    }
    if (s->search.is_acquirer_exiting && p->order.process.pid == 0)
        await_exit(s, p);
    else if (!is_done && has_unknown_user(s, p))
        LOG_WARN("a process may be working without its lock: the file is still open, but no member "
                 "of its job is known; find the process with 'fuser -vm MOUNTPOINT', and stop it",
                 "token=%" PRIu64 " acquirer=%u", p->lock.token, p->successors[0].pid);
    if (s->hooks.on_searched != NULL && p->order.process.pid == 0)
        s->hooks.on_searched(s->hooks.arg, &p->lock, receipt->until_boot_ns == STOP_NEVER);
    return true;
}

void searches_step(struct stopping *s)
{
    struct pending_search *p;
    s->search.budget = TURN_READS;
    s->is_late = false;
    do {
        while ((p = TAILQ_FIRST(&s->searches)) != NULL && s->search.budget > 0 && run(s, p))
            search_free(s, p);
        if (s->has_new_members)
            s->hooks.offer_locks(s->hooks.arg);
        s->has_new_members = false;
    } while (!TAILQ_EMPTY(&s->searches) && s->search.budget > 0);
}
