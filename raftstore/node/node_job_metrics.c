/* Metrics with lock names: jobs, and the holds that block waiters.  Also the history's own health. */
#include "raftstore/node/node_internal.h"

#include "raftstore/base/prometheus.h"
#include "raftstore/history/history.h"

#define WAITERS_MAX  4096u /* Only the oldest waiters are examined. */
#define BLOCKERS_MAX 100u

/* @label: from history_add_label(). */
static void add_sample(struct prometheus *p, struct bytes label, uint64_t ns)
{
    prometheus_sample(p, "");
    buf_add(p->out, label.data, label.size);
    p->labels = true;
    prometheus_seconds(p, ns);
}

static uint64_t age_ns(const struct node *n, uint64_t since_ns)
{
    uint64_t now_ns = node_cluster_now_ns(n);
    return now_ns > since_ns ? now_ns - since_ns : 0;
}

static void add_jobs(const struct node *n, const struct history_status *s, struct buf *out)
{
    static const char *const families[][2] = {
        {"holdfast_job_last_start_timestamp_seconds", "When the job last started."},
        {"holdfast_job_last_success_timestamp_seconds", "When the job last succeeded; 0 = never."},
        {"holdfast_job_last_failure_timestamp_seconds", "When the job last failed; 0 = never."},
        {"holdfast_job_interval_seconds",
         "Longest time that has recurred between scheduled runs; 0 = unknown."},
        {"holdfast_job_age_seconds", "How long the present run has lasted; 0 = not running."},
    };
    for (size_t k = 0; s->n_jobs > 0 && k < sizeof families / sizeof families[0]; k++) {
        struct prometheus p = prometheus_begin(out, families[k][0], "gauge", families[k][1]);
        for (size_t i = 0; i < s->n_jobs; i++) {
            const struct history_job *job = &s->jobs[i];
            struct lock_record_room room;
            struct lock_record r;
            bool runs = lock_describe(replica_table(n->replica), job->unfinished_token, &room, &r);
            const uint64_t values[] = {job->start_ns, job->success_ns, job->failure_ns,
                                       job->interval_ns, runs ? age_ns(n, r.start_ns) : 0};
            add_sample(&p, job->label, values[k]);
        }
    }
}

struct blocker_list {
    const struct node *node;
    struct prometheus family;
    const void *locks[BLOCKERS_MAX]; /* The locks that already have a sample. */
    unsigned n_locks, n_waiters;
};

static bool add_blocker(void *arg, const struct lock_waiter_view *w)
{
    struct blocker_list *l = arg;
    const struct lock_table *table = replica_table(l->node->replica);
    struct lock_blocker_view b = lock_waiter_blocker(table, w);
    struct lock_hold_view hold;
    if (b.token != 0 && lock_find_token(table, b.token, &hold, &b.path)) {
        unsigned i = 0;
        l->locks[l->n_locks] = lock_lookup(table, b.path).opaque;
        while (l->locks[i] != l->locks[l->n_locks])
            i++;
        if (i == l->n_locks) {
            struct buf label = BUF_INIT;
            history_add_label(&label, b.path);
            add_sample(&l->family, buf_bytes(&label), age_ns(l->node, hold.since_ns));
            buf_deinit(&label);
            l->n_locks++;
        }
    }
    return l->n_locks < BLOCKERS_MAX && ++l->n_waiters < WAITERS_MAX;
}

void node_job_metrics(const struct node *n, struct buf *out)
{
    size_t size = out->size;
    struct blocker_list blockers = {
        .node = n,
        .family = prometheus_begin(out, "holdfast_blocking_hold_age_seconds", "gauge",
                                   "Age of a hold that blocks a waiter.")};
    lock_waiters(replica_table(n->replica), add_blocker, &blockers);
    if (blockers.n_locks == 0)
        out->size = size; /* Some parsers reject a family without samples. */
    if (n->history.history == NULL)
        return;
    struct history_status s = history_status(n->history.history);
    prometheus_single(out, "holdfast_node_history_failing", "gauge",
                      "1 if the history cannot store its records.", s.is_failing);
    prometheus_single(out, "holdfast_node_history_bytes", "gauge", "Size of the history's records.",
                      s.size_bytes);
    add_jobs(n, &s, out);
}
