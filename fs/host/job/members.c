/* The table of stopping jobs and their members. */
#include "fs/host/job/internal.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

void stopping_init(struct stopping *s,
                   struct job_journal *journal,
                   struct saved_state *saved,
                   struct stopping_hooks hooks)
{
    *s = (struct stopping){.hooks = hooks,
                           .journal = journal,
                           .position = journal->n_saved,
                           .saved = saved,
                           .first_departure = UINT64_MAX};
    TAILQ_INIT(&s->searches);
}

struct member *member_find(const struct stopping *s, uint32_t pid)
{
    struct member *m;
    HASH_FIND(hh, s->members, &pid, sizeof pid, m);
    return m;
}

struct member *member_get(struct stopping *s, uint32_t pid)
{
    struct member *m = member_find(s, pid);
    assert(pid != 0);
    if (s->hooks.wake != NULL)
        s->hooks.wake(s->hooks.arg);
    if (m != NULL)
        return m;
    m = xcalloc(1, sizeof *m);
    m->order = (struct stop_order){.process.pid = pid, .job = pid, .plan.kill_boot_ns = STOP_NEVER};
    m->job = xmalloc(sizeof *m->job);
    *m->job = (struct stopping_job){.name = pid, .n_members = 1};
    LIST_INSERT_HEAD(&s->jobs, m->job, link);
    LIST_INSERT_HEAD(&m->job->members, m, link);
    HASH_ADD(hh, s->members, order.process.pid, sizeof pid, m);
    saved_begin(s->saved, &m->saved, &member_saved_type, 0);
    return m;
}

void members_join(struct stopping *s, uint32_t a, uint32_t b)
{
    struct stopping_job *x = member_get(s, a)->job, *y = member_get(s, b)->job;
    struct stopping_job *to = x->n_members >= y->n_members ? x : y, *from = to == x ? y : x;
    struct member *m;
    if (from == to)
        return;
    while ((m = LIST_FIRST(&from->members)) != NULL) {
        LIST_REMOVE(m, link);
        LIST_INSERT_HEAD(&to->members, m, link);
        m->job = to;
        m->order.job = to->name;
        saved_changed(s->saved, &m->saved);
    }
    to->n_members += from->n_members;
    to->n_searches += from->n_searches;
    LIST_REMOVE(from, link);
    free(from);
}

void member_set_state(struct stopping *s, struct member *m, enum member_state state)
{
    struct stop_plan *plan = &m->order.plan;
    assert(state != MEMBER_WAITING || plan->signal != 0);
    assert(state != MEMBER_KILLED || plan->kill_boot_ns != STOP_NEVER);
    if (state == MEMBER_DONE)
        plan->kill_boot_ns = STOP_NEVER;
    plan->signal = state == MEMBER_WAITING ? plan->signal : 0;
    m->state = state;
    saved_changed(s->saved, &m->saved);
}

void member_apply(struct stopping *s, const struct stop_order *order)
{
    members_join(s, order->job, order->process.pid);
    struct member *m = member_get(s, order->process.pid);
    struct stop_order old = m->order, *o = &m->order;
    *o = *order;
    o->job = m->job->name;
    s->has_new_members |= o->plan.signal != 0 && m->state == MEMBER_DONE;
    if (m->state != MEMBER_DONE) {
        o->plan = o->plan.signal != 0 ? o->plan : old.plan;
        o->plan.kill_boot_ns = MIN(old.plan.kill_boot_ns, order->plan.kill_boot_ns);
        o->role = old.role == ROLE_HOLDER ? o->role : ROLE_MEMBER;
        o->since = old.since.ticks <= o->since.ticks ? old.since : o->since;
        if (old.uid != o->uid && process_signal(o->process, o->uid, 0) != 0)
            o->uid = old.uid;
    }
    member_set_state(s, m, o->plan.signal != 0 ? MEMBER_WAITING : MEMBER_RUNNING);
}

bool member_may_leave(const struct member *m)
{
    return (m->state == MEMBER_WAITING || m->state == MEMBER_RUNNING) &&
           m->order.role == ROLE_HOLDER;
}

static void apply_departure(struct stopping *s, const struct stop_order *departure)
{
    struct member *m = member_find(s, departure->process.pid);
    if (s->is_copy)
        s->first_departure = MIN(s->first_departure, s->position - 1);
    /* Only a daemon may save a departure, because the holder's other locks need their marks. */
    if (s->is_copy && s->saved->records != NULL)
        return;
    if (m == NULL || !member_may_leave(m) ||
        m->order.plan.event_boot_ns > departure->plan.event_boot_ns)
        return;
    m->order.role = ROLE_NONE;
    member_set_state(s, m, MEMBER_DONE);
}

void stopping_sync(struct stopping *s)
{
    for (struct stop_order order; journal_next_order(s->journal, &s->position, &order);) {
        if (order.role == ROLE_NONE)
            apply_departure(s, &order);
        else
            member_apply(s, &order);
    }
}

bool stopping_is_outdated(struct stopping *s)
{
    stopping_sync(s);
    return s->can_reload && s->journal->n_saved > s->first_departure;
}

void member_order(struct stopping *s, struct stop_order order)
{
    order.basis = MIN(s->position, s->first_departure);
    journal_add_order(s->journal, &order);
    stopping_sync(s);
}

void stopping_outdate_copy(struct stopping *s)
{
    if (s->journal->has_copy)
        member_order(s, (struct stop_order){.role = ROLE_NONE});
}

void stopping_await_unknown(struct stopping *s, uint32_t job, uint64_t until_boot_ns)
{
    struct member *m = member_get(s, job);
    m->unknown_boot_ns = MAX(m->unknown_boot_ns, until_boot_ns);
    saved_changed(s->saved, &m->saved);
}

void stopping_mark(struct stopping *s, struct job_mark *mark, uint32_t pid)
{
    stopping_sync(s);
    if (member_find(s, pid) == NULL)
        return;
    if (stopping_keeps(s, mark))
        members_join(s, mark->job, pid);
    mark->job = pid;
}

void stopping_hasten(struct stopping *s, const struct job_mark *mark, struct stop_plan plan)
{
    struct member *m = member_find(s, mark->job);
    for (m = m != NULL ? LIST_FIRST(&m->job->members) : NULL; m != NULL; m = LIST_NEXT(m, link)) {
        if (m->state != MEMBER_DONE && m->order.plan.kill_boot_ns > plan.kill_boot_ns) {
            m->order.plan.kill_boot_ns = plan.kill_boot_ns;
            saved_changed(s->saved, &m->saved);
        }
    }
}

bool stopping_keeps(const struct stopping *s, const struct job_mark *mark)
{
    return mark->job != 0 && member_find(s, mark->job) != NULL;
}

bool stopping_unmark(const struct stopping *s, struct job_mark *mark)
{
    if (mark->job == 0 || stopping_keeps(s, mark))
        return false;
    mark->job = 0;
    return true;
}

static void job_free(struct stopping *s, struct stopping_job *job)
{
    struct member *m, *next;
    LIST_FOREACH_SAFE(m, &job->members, link, next) {
        assert(s->members != NULL && m->job == job && m->order.job == job->name);
        HASH_DEL(s->members, m);
        saved_end(s->saved, &m->saved);
        free(m);
        job->n_members--;
    }
    assert(job->n_members == 0 && job->n_searches == 0);
    LIST_REMOVE(job, link);
    free(job);
}

static void forget_exiting(struct stopping *s, bool forgets_all)
{
    struct exiting_acquirer *e, *next;
    LIST_FOREACH_SAFE(e, &s->exiting, link, next) {
        if (!forgets_all && process_signal(e->order.process, 0, 0) != -ESRCH)
            continue;
        LIST_REMOVE(e, link);
        free(e);
    }
}

bool stopping_sweep(struct stopping *s)
{
    uint64_t now_boot_ns = clock_boot_ns(clock_system());
    struct stopping_job *job, *next;
    bool has_ended = false;
    stopping_sync(s);
    forget_exiting(s, false);
    LIST_FOREACH_SAFE(job, &s->jobs, link, next) {
        const struct member *m = LIST_FIRST(&job->members);
        while (m != NULL && m->state == MEMBER_DONE && m->unknown_boot_ns <= now_boot_ns)
            m = LIST_NEXT(m, link);
        if (m == NULL && job->n_searches == 0) {
            job_free(s, job);
            has_ended = true;
        }
    }
    return has_ended;
}

void stopping_deinit(struct stopping *s)
{
    struct pending_search *p, *next_search;
    struct stopping_job *job, *next;
    forget_exiting(s, true);
    TAILQ_FOREACH_SAFE(p, &s->searches, link, next_search) {
        search_free(s, p);
    }
    LIST_FOREACH_SAFE(job, &s->jobs, link, next) {
        job_free(s, job);
    }
}
