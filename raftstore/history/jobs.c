/* Derives each job's metrics from its stored runs.
 *
 * The interval is the longest gap that has occurred twice, which is the second longest, between the starts
 * of the recent scheduled runs.  It covers the nights and weekends of a schedule, but not a single pause.
 *
 * The table `jobs` caches the results.  Most new records only advance a row.  Any other change lists the job
 * in `stale_jobs`, and its row is derived again, so the order in which records arrive has no effect.
 * jobs.scheduled is the start of the last scheduled run. */
#include "raftstore/history/internal.h"

#include "raftstore/base/prometheus.h"
#include "raftstore/base/utf8.h"

#define DAY_NS (86400 * NS_PER_S)
/* The recent runs are those of three weeks before the day of the last one, and at least RECENT_RUNS. */
#define RECENT_DAYS 22u
#define RECENT_RUNS 32u
#define KEPT_RUNS   256u /* The last runs of a job outlive the history's limits. */
#define OTHERS_MAX  100u /* Most users whose jobs without metrics are reported. */
/* A scheduled job without an interval is remembered for this long, because it may be quarterly. */
#define UNKNOWN_NS       (100 * DAY_NS)
#define OVERDUE_SLACK_NS (300 * NS_PER_S) /* As in the alert HoldfastJobOverdue. */

/* What the runs of a job show, as they are read from the newest to the oldest. */
struct job_scan {
    uint64_t success_ns, failure_ns;
    uint64_t first_ns; /* The start of the oldest run so far. */
    uint64_t last_ns,
        previous_ns;     /* The starts of the newest and the oldest scheduled run so far. */
    uint64_t gaps_ns[2]; /* The longest two. */
    uint64_t n_runs, n_recent;
    bool is_beyond_recent;
};

/* The hold of a scheduled job outlasts the job. */
static uint64_t finished_ns(const struct lock_record *r)
{
    bool is_earlier =
        r->outcome != LOCK_OUTCOME_UNKNOWN && r->run_ms < (r->end_ns - r->start_ns) / NS_PER_MS;
    return is_earlier ? r->start_ns + r->run_ms * NS_PER_MS : r->end_ns;
}

static uint64_t success_ns(const struct lock_record *r)
{
    return lock_job_succeeded(r->outcome) ? finished_ns(r) : 0;
}

/* A run without a result may have reported its success in a part of the log that this node has missed. */
static uint64_t failure_ns(struct history_db *d, const struct lock_record *r)
{
    bool failed =
        lock_hold_failed(r->ending, r->outcome) &&
        (r->outcome != LOCK_OUTCOME_UNKNOWN ||
         DB_RUN(d,
                "SELECT 1 FROM gaps WHERE path = x'' AND reason = ? AND start < ? AND +stop >= ?",
                {HF__GAP__REASON__MISSED}, {r->end_ns}, {r->start_ns}) == 0);
    return failed ? finished_ns(r) : 0;
}

void jobs_update(struct history_db *d, const struct lock_record *r)
{
    uint64_t scheduled_ns = r->job == LOCK_JOB_SCHEDULED ? r->start_ns : 0;
    bool is_finished = r->outcome != LOCK_OUTCOME_UNKNOWN || r->ending != LOCK_ENDING_NONE;
    /* A new scheduled run keeps the interval if it adds no long gap, and all recent runs stay recent. */
    (void)DB_RUN(
        d,
        "INSERT OR IGNORE INTO stale_jobs SELECT ?1 WHERE NOT EXISTS (SELECT 1 FROM jobs"
        " WHERE path = ?1 AND (?2 = 0 OR EXISTS (SELECT 1 FROM holds WHERE token = ?3) OR"
        " runs > ?4 AND ?2 / ?5 = scheduled / ?5 AND ?2 - scheduled BETWEEN 0 AND interval))",
        BLOB(r->texts[RECORD_PATH]), {scheduled_ns}, {r->token}, {RECENT_RUNS}, {DAY_NS});
    (void)DB_RUN(d,
                 "INSERT INTO jobs VALUES (?1, ?2, ?3, ?4, ?5, ?6, 1, 0, ?7)"
                 " ON CONFLICT(path) DO UPDATE SET token = max(token, ?2),"
                 " finished = max(finished, ?3), start = max(start, ?4),"
                 " success = max(success, ?5), failure = max(failure, ?6),"
                 " runs = max(runs, 1 + (?2 != token)), scheduled = max(scheduled, ?7)",
                 BLOB(r->texts[RECORD_PATH]), {r->token}, {is_finished ? r->token : 0},
                 {r->start_ns}, {success_ns(r)}, {failure_ns(d, r)}, {scheduled_ns});
    job_series_add(d, r);
    d->jobs_changed = true;
}

void jobs_invalidate(struct history_db *d)
{
    (void)DB_RUN(d, "INSERT OR IGNORE INTO stale_jobs SELECT path FROM jobs", {0});
    d->jobs_changed = true;
}

/* Return: true if the scheduled run is a recent one. */
static bool scan_start(struct job_scan *s, uint64_t start_ns)
{
    s->last_ns = MAX(s->last_ns, start_ns);
    s->is_beyond_recent |=
        s->n_recent >= RECENT_RUNS && start_ns / DAY_NS + RECENT_DAYS < s->last_ns / DAY_NS;
    if (s->is_beyond_recent)
        return false;
    uint64_t gap_ns = s->previous_ns - MIN(s->previous_ns, start_ns);
    s->gaps_ns[1] = MAX(s->gaps_ns[1], MIN(s->gaps_ns[0], gap_ns));
    s->gaps_ns[0] = MAX(s->gaps_ns[0], gap_ns);
    s->previous_ns = start_ns;
    s->n_recent++;
    return true;
}

/* Return: true if the result depends on this run. */
static bool
scan_run(struct history_db *d, struct job_scan *s, const struct lock_record *r, bool is_kept)
{
    uint64_t succeeded_ns = success_ns(r), failed_ns = failure_ns(d, r);
    bool is_needed = s->n_runs++ == 0 || succeeded_ns > s->success_ns || failed_ns > s->failure_ns;
    s->success_ns = MAX(s->success_ns, succeeded_ns);
    s->failure_ns = MAX(s->failure_ns, failed_ns);
    s->is_beyond_recent |= is_kept && s->n_runs > KEPT_RUNS; /* The runs in between may be gone. */
    return (r->job == LOCK_JOB_SCHEDULED && scan_start(s, r->start_ns)) || is_needed;
}

static void derive(struct history_db *d, struct bytes path)
{
    struct job_scan s = {0};
    struct arena arena;
    arena_init(&arena);
    sqlite3_stmt *rows = DB_QUERY(
        d, "SELECT token, share FROM holds WHERE path = ? ORDER BY token DESC", BLOB(path));
    for (; db_row(d, rows); arena_reset(&arena)) {
        bool is_kept = sql_u64(rows, 1) == SHARE_KEPT;
        const Hf__HoldRecord *m = record_load(d, &arena, sql_u64(rows, 0));
        if (m == NULL || m->job == LOCK_JOB_NONE)
            continue;
        struct lock_record r = record_of_message(m);
        if (s.n_runs == 0)
            job_series_add(d, &r);
        s.first_ns = r.start_ns;
        if (!scan_run(d, &s, &r, is_kept) && is_kept)
            (void)DB_RUN(d, "DELETE FROM holds WHERE token = ?", {r.token});
    }
    arena_deinit(&arena);
    (void)DB_RUN(d,
                 "INSERT INTO job_series SELECT path, x'', start, 0 FROM jobs WHERE path = ?1"
                 " ON CONFLICT(path) DO UPDATE SET first_start = min(first_start, ?2)",
                 BLOB(path), {s.n_runs > 0 ? s.first_ns : UINT64_MAX});
    (void)DB_RUN(d, "INSERT OR IGNORE INTO changed_jobs SELECT ?", BLOB(path));
    /* Version 0.6.0 has removed the runs of some jobs, whose rows are still right. */
    if (s.n_runs > 0)
        (void)DB_RUN(d,
                     "UPDATE jobs SET success = ?, failure = ?, interval = ?, scheduled = ?, runs "
                     "= ? WHERE path = ?",
                     {s.success_ns}, {s.failure_ns}, {s.gaps_ns[1]}, {s.last_ns},
                     {MAX(s.n_recent, MIN(s.n_runs, 2))}, BLOB(path));
}

static void derive_stale(struct history_db *d)
{
    for (sqlite3_stmt *s = DB_QUERY(d, "SELECT path FROM stale_jobs", {0}); db_row(d, s);)
        derive(d, sql_bytes(s, 0));
    (void)DB_RUN(d, "DELETE FROM stale_jobs", {0});
    job_series_assign(d);
    jobs_trim(d);
}

bool jobs_keep_run(struct history_db *d, uint64_t token)
{
    (void)DB_RUN(
        d,
        "REPLACE INTO holds SELECT h.token, ?2, h.start, stop, is_open, failed, waited, path,"
        " modes, record FROM holds h JOIN jobs USING (path) WHERE h.token = ?1 AND"
        " (success BETWEEN h.start AND stop OR failure BETWEEN h.start AND stop OR (SELECT count(*)"
        " FROM (SELECT 1 FROM holds WHERE path = h.path AND token > ?1 LIMIT ?3))"
        " < iif(scheduled, ?3, 1))",
        {token}, {SHARE_KEPT}, {KEPT_RUNS});
    return d->error == SQLITE_OK && sqlite3_changes(d->sqlite) > 0;
}

void jobs_retire(struct history_db *d, uint64_t now_ns)
{
    if (d->jobs_changed)
        derive_stale(d);
    (void)DB_RUN(d,
                 "DELETE FROM jobs WHERE max(start, success, failure) + ?1 +"
                 " iif(scheduled AND interval = 0, ?2, 3 * interval) < ?3",
                 {d->config.age_ms * NS_PER_MS}, {UNKNOWN_NS}, {now_ns});
    d->jobs_changed |= sqlite3_changes(d->sqlite) > 0;
}

void jobs_describe(struct history_db *d, uint64_t now_ns, Hf__HoldRecord *m)
{
    struct bytes path = pack_bytes(m->path);
    sqlite3_stmt *s = DB_QUERY(
        d, "SELECT interval, failure * (failure > success) FROM jobs WHERE path = ?", BLOB(path));
    if (!db_row(d, s))
        return;
    uint64_t failed_ns = sql_u64(s, 1), wall_ns = wall_clock_at(d, now_ns);
    m->interval_ns = sql_u64(s, 0);
    m->is_failing =
        failed_ns != 0 && (m->interval_ns != 0 || wall_ns < wall_clock_at(d, failed_ns) + DAY_NS);
    m->is_overdue = m->interval_ns != 0 && wall_ns > wall_clock_at(d, m->start_ns) +
                                                         m->interval_ns / 2 * 3 + OVERDUE_SLACK_NS;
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
    prometheus_label(&(struct prometheus){.out = out}, "lock", buf_bytes(&text));
    buf_deinit(&text);
}

void jobs_report(struct history_db *d, struct history_task *task)
{
    derive_stale(d);
    size_t n = 0,
           n_max = DB_RUN(d, "SELECT count(*) FROM job_series WHERE tier > 0", {0}) + OTHERS_MAX;
    struct history_job *jobs = arena_alloc(&task->arena, n_max * sizeof *jobs);
    /* The failed jobs without metrics are reported together, under a path that is not a valid lock name.
     * It names only a user who has metrics, because the number of other users has no bound. */
    sqlite3_stmt *s = DB_QUERY(
        d,
        "SELECT path, token * (token > finished), start, success, failure,"
        " interval * (scheduled AND runs > 2) FROM job_series JOIN jobs USING (path) WHERE tier > 0"
        " UNION ALL SELECT * FROM (SELECT CAST('/other jobs' || iif(user IN (SELECT user"
        " FROM job_series WHERE tier > 0), ' of ' || user, '') AS BLOB), 0, max(start), 0,"
        " max(failure), 0 FROM jobs CROSS JOIN job_series USING (path)"
        " WHERE tier = 0 AND failure > success GROUP BY 1 ORDER BY 5 DESC LIMIT ?) ORDER BY 1",
        {OTHERS_MAX});
    while (n < n_max && db_row(d, s))
        jobs[n++] = (struct history_job){.path = arena_copy(&task->arena, sql_bytes(s, 0)),
                                         .unfinished_token = sql_u64(s, 1),
                                         .start_ns = wall_clock_at(d, sql_u64(s, 2)),
                                         .success_ns = wall_or_never(d, sql_u64(s, 3)),
                                         .failure_ns = wall_or_never(d, sql_u64(s, 4)),
                                         .interval_ns = sql_u64(s, 5)};
    for (size_t i = 0; i < n; i++) {
        struct buf label = BUF_INIT;
        history_add_label(&label, jobs[i].path);
        jobs[i].label = arena_copy(&task->arena, buf_bytes(&label));
        buf_deinit(&label);
    }
    task->status.jobs = jobs;
    task->status.n_jobs = n;
    d->jobs_changed = false;
}
