/* Saves and restores the stopping jobs. */
#include "fs/host/job/internal.h"

#include "fs/host/saved/saved_fields.h"
#include "raftstore/wire/pack.h"

#include <signal.h>
#include <stdlib.h>

static void pack_order(const struct stop_order *o, Saved__PendingKill m, struct buf *out)
{
    Saved__Process process = saved_process(o->process);
    Saved__Origin since = saved_origin(o->since);
    m.process = &process;
    m.uid = o->uid;
    m.job = o->job;
    m.since = &since;
    m.signal = (uint32_t)o->plan.signal;
    m.event_boot_ns = o->plan.event_boot_ns;
    m.end_boot_ns = o->plan.kill_boot_ns;
    m.session = true;
    m.is_only_holder = o->role == ROLE_HOLDER;
    m.is_final = true;
    pack_add(out, &m.base);
}

static void pack_member(const struct saved *s, struct buf *out)
{
    const struct member *member = (const struct member *)s;
    Saved__PendingKill m = SAVED__PENDING_KILL__INIT;
    struct stop_order order = member->order;
    m.unknown_boot_ns = member->unknown_boot_ns;
    if (member->state == MEMBER_DONE) { /* No process has this start time, so none is killed. */
        order.process.start = 0;
        order.plan.kill_boot_ns = 1;
    }
    pack_order(&order, m, out);
}

static void pack_search(const struct saved *s, struct buf *out)
{
    const struct pending_search *p = (const struct pending_search *)s;
    Saved__PendingKill m = SAVED__PENDING_KILL__INIT;
    Saved__LockJob lock = SAVED__LOCK_JOB__INIT;
    struct saved_successors successors;
    struct file_identity file = p->lock.file;
    Saved__Process keeper = saved_process(p->lock.keeper);
    saved_successors_fill(&successors, p->successors, p->lock.n_successors);
    lock.pids = successors.pids;
    lock.starts = successors.starts;
    lock.n_pids = lock.n_starts = p->lock.n_successors;
    lock.holders = p->lock.n_holders;
    lock.has_acquirer_closed = p->lock.has_acquirer_closed;
    lock.is_lost_alone = p->lock.is_lost_alone;
    lock.token = p->lock.token;
    lock.handle = p->lock.handle;
    lock.keeper = &keeper;
    lock.heirs = p->heirs.ids;
    lock.n_heirs = p->heirs.n;
    lock.device = file.device;
    lock.inos = file.inos;
    lock.n_inos = p->lock.heirs != NULL ? FILE_IDENTITY_INOS : 0;
    m.lock = &lock;
    pack_order(&p->order, m, out);
}

const struct saved_type member_saved_type = {.kind = SAVED_PENDING_KILL, .pack = pack_member},
                        search_saved_type = {.kind = SAVED_PENDING_KILL, .pack = pack_search};

static void restore_search(struct stopping *s, const Saved__LockJob *m, struct stop_order order)
{
    struct id_list heirs = {.ids = m->heirs, .n = m->n_heirs};
    struct lock_job lock = {.token = m->token,
                            .handle = m->handle,
                            .origin = order.since,
                            .uid = order.uid,
                            .n_holders = m->holders,
                            .keeper = saved_process_id(m->keeper),
                            .file.device = m->device,
                            .has_acquirer_closed = m->has_acquirer_closed,
                            .is_lost_alone = m->is_lost_alone,
                            .has_other_opens = true};
    struct process_id *successors =
        saved_successors_take(m->pids, m->n_pids, m->starts, &lock.n_successors);
    lock.successors = successors;
    if (m->n_inos == FILE_IDENTITY_INOS) {
        memcpy(lock.file.inos, m->inos, sizeof lock.file.inos);
        lock.heirs = &heirs;
    }
    search_queue(s, &lock, order);
    free(successors);
}

/* Version 1.0.0 can have frozen a job, or signaled it without a grace period.  Nothing delays the next
 * grant of its lock, so such a job is killed now. */
static struct stop_plan restore_plan(const Saved__PendingKill *m, bool is_frozen)
{
    uint64_t now_boot_ns = clock_boot_ns(clock_system());
    bool may_be_stopped = is_frozen || m->signal == SIGCONT;
    return (struct stop_plan){may_be_stopped ? SIGKILL : (int)m->signal, m->event_boot_ns,
                              may_be_stopped || m->end_boot_ns == STOP_NEVER ? now_boot_ns
                                                                             : m->end_boot_ns};
}

static void restore_order(struct stopping *s, const Saved__PendingKill *m, bool is_frozen)
{
    struct process_id process = saved_process_id(m->process);
    struct stop_order order = {process,
                               m->uid,
                               m->job != 0 ? m->job : process.pid,
                               m->since != NULL ? saved_job_origin(m->since) : job_origin_now(0),
                               restore_plan(m, is_frozen),
                               m->is_only_holder ? ROLE_HOLDER : ROLE_MEMBER};
    if (order.job == 0)
        return;
    if (m->lock != NULL && m->lock->n_pids == m->lock->n_starts)
        restore_search(s, m->lock, order);
    else if (process.pid == 0) /* Version 0.7.0 saves unknown members in this way. */
        stopping_await_unknown(s, order.job, m->end_boot_ns);
    else if (process.start == 0)
        members_join(s, order.job, process.pid);
    else
        member_apply(s, &order);
    stopping_await_unknown(s, order.job, m->unknown_boot_ns);
}

void stopping_restore(struct stopping *s, const struct records *records)
{
    struct arena arena;
    arena_init(&arena);
    for (struct record r = {0}; records_next(records, r.place, &r); arena_reset(&arena)) {
        Saved__PendingKill plain = SAVED__PENDING_KILL__INIT, *m = NULL;
        const Saved__Frozen *f = NULL;
        if (r.kind == SAVED_PENDING_KILL) {
            m = (Saved__PendingKill *)pack_parse(&arena, &saved__pending_kill__descriptor,
                                                 r.content);
        } else if (r.kind == SAVED_FROZEN &&
                   (f = (Saved__Frozen *)pack_parse(&arena, &saved__frozen__descriptor,
                                                    r.content)) != NULL) {
            plain.process = f->process;
            plain.uid = f->uid;
            m = f->order != NULL ? f->order : &plain;
        }
        if (m == NULL || m->broken_lock != NULL)
            continue;
        restore_order(s, m, f != NULL || (m->lock != NULL && !m->is_final));
        if (s->saved->records != NULL) /* Several records can make one member. */
            records_remove(s->saved->records, &(uint64_t){r.place});
    }
    arena_deinit(&arena);
    stopping_sync(s);
    FOREACH_MEMBER(m, s)
    {
        if (m->order.role == ROLE_NONE) /* The journal has a departure that the records lack. */
            member_leave_searches(s, m->order.process.pid);
    }
}
