/* Keeps the latest start, success and failure of each job, for the node's metrics. */
#include "raftstore/history/internal.h"

#include "raftstore/base/prometheus.h"
#include "raftstore/base/utf8.h"

void jobs_update(struct history_db *d, const struct lock_record *r)
{
    bool has_outcome = r->outcome != LOCK_OUTCOME_UNKNOWN;
    bool failed = lock_hold_failed(r->ending, r->outcome);
    uint64_t finished_ns = r->end_ns;
    /* The hold of a scheduled job outlasts the job. */
    if (has_outcome && r->run_ms < (r->end_ns - r->start_ns) / NS_PER_MS)
        finished_ns = r->start_ns + r->run_ms * NS_PER_MS;
    /* The interval decays with a time constant of 20 intervals, so that it covers the weekly pauses of
     * a schedule and forgets an outage. */
    (void)DB_RUN(d,
                 "INSERT INTO jobs VALUES (?1, ?2, ?3, ?4, ?5, ?6, 1, 0, ?7)"
                 " ON CONFLICT(path) DO UPDATE SET token = max(token, ?2),"
                 " finished = max(finished, ?3), start = max(start, ?4),"
                 " success = max(success, ?5), failure = max(failure, ?6),"
                 " runs = runs + (?2 > token), scheduled = max(scheduled, ?7),"
                 " interval = max(?4 - start, interval - max(?4 - start, 0) / 20)",
                 BLOB(r->texts[RECORD_PATH]), {r->token},
                 {has_outcome || r->ending != LOCK_ENDING_NONE ? r->token : 0}, {r->start_ns},
                 {has_outcome && !failed ? finished_ns : 0}, {failed ? finished_ns : 0},
                 {r->job == LOCK_JOB_SCHEDULED});
    d->jobs_changed = true;
}

static uint64_t wall_or_never(struct history_db *d, uint64_t stamp_ns)
{
    return stamp_ns != 0 ? wall_clock_at(d, stamp_ns) : 0;
}

/* The name is escaped, because two names that are not UTF-8 must not become one series. */
void history_add_label(struct buf *out, struct bytes path)
{
    struct buf text = BUF_INIT;
    utf8_escape(&text, path);
    prometheus_label(&(struct prometheus){.out = out}, "lock", bytes_of(text.data, text.size));
    buf_deinit(&text);
}

void jobs_trim(struct history_db *d)
{
    /* Names that were used only once go first, so that they do not displace a recurring job. */
    (void)DB_RUN(d,
                 "DELETE FROM jobs WHERE rowid IN (SELECT rowid FROM jobs"
                 " ORDER BY runs > 1 DESC, start DESC LIMIT -1 OFFSET ?)",
                 {HISTORY_JOBS_MAX});
}

void jobs_report(struct history_db *d, struct history_task *task)
{
    jobs_trim(d);
    struct history_job *jobs = arena_alloc(&task->arena, HISTORY_JOBS_MAX * sizeof *jobs);
    size_t n = 0;
    sqlite3_stmt *s = DB_QUERY(d,
                               "SELECT path, token * (token > finished), start, success, failure,"
                               " interval * (scheduled AND runs > 2) FROM jobs ORDER BY path",
                               {0});
    while (n < HISTORY_JOBS_MAX && db_row(d, s))
        jobs[n++] = (struct history_job){.path = arena_copy(&task->arena, sql_bytes(s, 0)),
                                         .unfinished_token = sql_u64(s, 1),
                                         .start_ns = wall_clock_at(d, sql_u64(s, 2)),
                                         .success_ns = wall_or_never(d, sql_u64(s, 3)),
                                         .failure_ns = wall_or_never(d, sql_u64(s, 4)),
                                         .interval_ns = sql_u64(s, 5)};
    for (size_t i = 0; i < n; i++) {
        struct buf label = BUF_INIT;
        history_add_label(&label, jobs[i].path);
        jobs[i].label = arena_copy(&task->arena, bytes_of(label.data, label.size));
        buf_deinit(&label);
    }
    task->status.jobs = jobs;
    task->status.n_jobs = n;
    d->jobs_changed = false;
}
