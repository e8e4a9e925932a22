#include "fs/state/lease/lease_job.h"

#include "fs/host/saved/saved_fields.h"
#include "fs/state/lease/lease_table.h"

#include <stdlib.h>
#include <sys/param.h>

#define HELPER_NS (2 * NS_PER_S)

static struct lock_job describe(const struct lease *h)
{
    const struct lease_job *j = &h->job;
    return (struct lock_job){.token = h->token,
                             .origin = h->origin,
                             .uid = j->renewers != NULL ? j->renewer_uid : h->uid,
                             .successors = j->renewers != NULL ? j->renewers : h->successors,
                             .n_successors = j->renewers != NULL ? j->n_renewers : h->n_successors,
                             .n_holders = j->n_holders,
                             .keeper =
                                 h->holder != NULL ? h->holder->id : (struct process_id){0, 0}};
}

static void unwatch(struct lease *h)
{
    if (h->job.helper != NULL)
        LIST_REMOVE(h, job.in_helper);
    process_watch_unref(h->job.helper);
    h->job.helper = NULL;
}

/* Let the signal pass no further than the current process. */
static void settle(struct lease *h)
{
    h->job.n_holders = h->job.helper_index + 1;
    lease_changed(h);
    lease_job_end(h);
}

void lease_job_update(struct lease *h)
{
    struct lease_job *j = &h->job;
    for (; j->timer.arg != NULL && j->helper_index + 1 < j->n_holders; j->helper_index++) {
        struct process_id id = describe(h).successors[j->helper_index];
        if (j->helper == NULL &&
            (j->helper = process_watch_get(&h->table->watches, id, h->uid)) != NULL)
            LIST_INSERT_HEAD(&j->helper->helped, h, job.in_helper);
        if (j->helper != NULL && !process_watch_has_exited(j->helper))
            return;
        enum process_end end =
            j->helper != NULL ? process_watch_end(j->helper) : process_end_of(id);
        if (end != PROCESS_ENDED_WELL || journal_has_signaled(h->table->stopping->journal, id)) {
            settle(h);
            return;
        }
        unwatch(h);
    }
}

static void on_timer(struct boot_timer *timer)
{
    struct lease *h = timer->arg;
    lease_job_update(h);
    settle(h);
}

static void watch_until(struct lease *h, uint64_t boot_ns)
{
    h->job.helper_index = 0;
    if (h->job.n_holders <= 1)
        return;
    h->job.timer = (struct boot_timer){.cb = on_timer, .arg = h};
    boot_timer_set(client_timers(h->table->client), &h->job.timer, boot_ns);
    lease_job_update(h);
}

void lease_job_begin(struct lease *h)
{
    struct lock_job job = describe(h);
    struct process_job child =
        job.n_successors > 1 ? process_job_of(job.successors[0]) : (struct process_job){0, 0};
    unsigned n = 1;
    for (; n < job.n_successors; n++) {
        struct process_job parent = process_job_of(job.successors[n]);
        if (parent.session != child.session ||
            (parent.group != child.group &&
             !process_has_terminal(h->table->processes, job.successors[n - 1])))
            break;
        child = parent;
    }
    h->job.n_holders = n;
    lease_changed(h);
    watch_until(h, clock_boot_ns(clock_system()) + HELPER_NS);
}

static bool has_live_holder(const struct lease *h, const struct lock_job *job)
{
    unsigned n = MIN(job->n_holders, job->n_successors);
    return successors_first_alive(h->table->processes, job->successors, n).pid != 0;
}

void lease_job_renewed(struct lease *h, uint32_t uid, uint32_t tid)
{
    struct lock_job job = lease_job_describe(h);
    struct lineage caller;
    if (h->state != LEASE_LIVE || h->is_open || has_live_holder(h, &job))
        return;
    if (process_identify(h->table->processes, tid, &caller) < 0 || caller.n == 0)
        return;
    lease_job_move(h, uid, &caller);
}

void lease_job_move(struct lease *h, uint32_t uid, const struct lineage *caller)
{
    struct job_origin before = h->origin;
    lease_job_end(h);
    free(h->job.renewers);
    h->job.renewers = xmemdup(caller->ids, caller->n_successors * sizeof caller->ids[0]);
    h->job.n_renewers = caller->n_successors;
    h->job.renewer_uid = uid;
    h->origin = job_origin_now(0);
    h->origin.session = before.session; /* It decides who may lock the lease. */
    lease_job_begin(h);
}

bool lease_job_is_kept_by(const struct lease *h, uint32_t uid, const struct lineage *caller)
{
    bool holder_is_renewer = h->holder != NULL && h->job.n_renewers > 0 &&
                             process_equal(h->holder->id, h->job.renewers[0]);
    return holder_is_renewer && uid == h->job.renewer_uid &&
           lineage_contains(caller, h->holder->id);
}

void lease_job_end(struct lease *h)
{
    if (h->job.timer.armed)
        boot_timer_stop(client_timers(h->table->client), &h->job.timer);
    h->job.timer.arg = NULL;
    unwatch(h);
}

struct lock_job lease_job_describe(struct lease *h)
{
    lease_job_update(h);
    /* After a pause or a restart, the timer of the loss can precede this overdue one. */
    if (h->job.timer.armed && h->job.timer.due_ns <= clock_boot_ns(clock_system()))
        settle(h);
    return describe(h);
}

/* Earlier versions do not record how the processes ended, so each in the session counts as a helper. */
unsigned lease_job_saved_holders(const Saved__Lease *record)
{
    unsigned n = record->holders != 0 || record->origin == NULL ? record->holders
                                                                : record->origin->n_in_session;
    if (n != 0)
        return n;
    for (n = 1; n < record->n_successor_pids; n++) {
        if (process_job_of((struct process_id){record->successor_pids[n], 0}).session ==
            record->successor_pids[n])
            break;
    }
    return n;
}

void lease_job_restore(struct lease *h, const Saved__Lease *record)
{
    struct lease_job *j = &h->job;
    j->mark.job = record->job;
    j->renewer_uid = record->renewer_uid;
    j->renewers = saved_successors_take(record->renewer_pids,
                                        MIN(record->n_renewer_pids, record->n_renewer_starts),
                                        record->renewer_starts, &j->n_renewers);
    j->n_holders = MIN(lease_job_saved_holders(record), MAX(describe(h).n_successors, 1));
    if (h->state != LEASE_ENDED && (record->helper_boot_ns != 0 || record->holders == 0))
        watch_until(h, MAX(record->helper_boot_ns, 1));
}
