/* State and functions of the history's thread (history.h). */
#ifndef HOLDFAST_HISTORY_INTERNAL_H
#define HOLDFAST_HISTORY_INTERNAL_H

#include "raftstore/base/clock.h"
#include "raftstore/history/history.h"
#include "raftstore/store/store_sql.h"

#include <sys/param.h>

#define SHARES (HF__SHARE__SHARE_FREQUENT + 1)
/* In holds.share: a run beyond the history's limits that a job's metrics need.  Searches omit it. */
#define SHARE_KEPT     SHARES
#define LONG_NS        (10 * NS_PER_S) /* A hold of this duration is long. */
#define NAME_SLOTS     4096u
#define USER_SLOTS     1024u
#define STATEMENTS_MAX 112u

/* Rows of `gaps` with the reason COUNTED and the share ALL are no gaps.  They sum up abandoned waits. */
#define IS_REAL_GAP " (reason != 1 OR share != 0)"

/* An element of a batch.  The record's texts follow it.  A record with token 0 announces that the
 * wall clock showed `end_ns` at the cluster time `start_ns`, or else an outage of `run_ms`. */
struct history_item {
    uint64_t index;
    size_t size; /* Distance to the next element. */
    struct lock_record record;
};

/* Rate limits (admit.c).  Each number is the cluster time up to which its budget is spent. */
struct history_rates {
    uint64_t names[SHARES][NAME_SLOTS];
    uint64_t shares[SHARES];
    uint64_t breaks;
    uint64_t grants;
    uint64_t series[NAME_SLOTS];  /* Instead of `names`, for the jobs that have metrics. */
    uint64_t jobs[3][USER_SLOTS]; /* Each user's jobs: grants, ends, and ends of frequent names. */
};

struct history_db {
    struct history_config config;
    char *path;
    sqlite3 *sqlite; /* NULL while the file is closed. */
    struct {
        const char *sql;
        sqlite3_stmt *stmt;
    } statements[STATEMENTS_MAX];
    /* The first SQLite error of the current task.  Later statements do nothing and return no rows. */
    int error;
    uint64_t retry_mono_ns; /* When to open the file again after an error. */
    struct history_position stored;
    struct open_hold *open; /* Holds whose grant has a record, by token. */
    LIST_HEAD(, open_hold) unwritten;
    struct hold_count *counts; /* Counted holds of the period `counts_period`, by name. */
    uint64_t counts_period;
    struct history_rates rates;
    unsigned n_writes;
    uint64_t n_gaps;
    bool jobs_changed;
    uint64_t import_end_ns; /* Cluster time until which further pages of an import are expected. */
    int64_t wall_offset_ns; /* The clock of this node or of the client, minus the cluster time. */
    struct buf segments;    /* wall_clock.c: empty until the task needs them. */
};

/* database.c */

/* A parameter of a statement: a number, unless `blob` is set. */
struct db_value {
    uint64_t number;
    const struct bytes *blob;
};
#define BLOB(bytes) {.blob = &(bytes)}

/* Bind the parameters of the statement `sql`, a string constant.  DB_QUERY() returns the statement
 * for db_row().  DB_RUN() runs it, and returns the first column of its first row, or 0. */
#define DB_QUERY(d, sql, ...)                                                                      \
    db_query(d, sql, (const struct db_value[]){__VA_ARGS__},                                       \
             sizeof((const struct db_value[]){__VA_ARGS__}) / sizeof(struct db_value))
#define DB_RUN(d, sql, ...) db_run(d, DB_QUERY(d, sql, __VA_ARGS__))
sqlite3_stmt *db_query(struct history_db *d, const char *sql, const struct db_value *values, int n);
uint64_t db_run(struct history_db *d, sqlite3_stmt *stmt);
bool db_row(struct history_db *d, sqlite3_stmt *stmt);

/* Open the file if necessary, and begin a transaction.  Return: false if the file is unusable. */
[[nodiscard]] bool db_begin(struct history_db *d);
/* Commit.  After an error, close the file, remove it if it is corrupt, and return false. */
[[nodiscard]] bool db_end(struct history_db *d);
void db_close(struct history_db *d);
uint64_t db_used_bytes(struct history_db *d);

/* record.c */

/* Return the element of a batch at offset *at and advance that, or return NULL at the end. */
struct history_item *item_next(const struct buf *records, size_t *at);
/* These conversions borrow the texts. */
void record_to_message(const struct lock_record *r, Hf__HoldRecord *ret);
struct lock_record record_of_message(const Hf__HoldRecord *m);
/* Complete `r` with what only an earlier record of the same token has. */
void record_inherit(struct lock_record *r, const struct lock_record *earlier);
/* Read a stored record.  Return: NULL if there is none. */
Hf__HoldRecord *record_load(struct history_db *d, struct arena *arena, uint64_t token);
void record_store(struct history_db *d, const struct lock_record *r, Hf__Share share);
struct bytes arena_copy(struct arena *arena, struct bytes b);

/* recorder.c */

void recorder_load(struct history_db *d);
void recorder_clear(struct history_db *d);
void recorder_write(struct history_db *d, const struct history_task *task);
void recorder_import(struct history_db *d, struct history_task *task);

/* admit.c */

/* Choose the share of a hold that has ended.  @has_series: see job_series_exist(). */
Hf__Share admit_share(struct history_rates *rates, const struct lock_record *r, bool has_series);
/* Return true if the record may be stored now, and false in a flood. */
bool admit_record(struct history_rates *rates, const struct lock_record *r, Hf__Share share);
void counts_add(struct history_db *d, const struct lock_record *r, Hf__Share share);
void counts_write(struct history_db *d);
void counts_clear(struct history_db *d);

/* retention.c */

/* Record a gap that concerns all names. */
void gap_add(struct history_db *d,
             Hf__Gap__Reason reason,
             Hf__Share share,
             uint64_t from_ns,
             uint64_t to_ns);
/* Call after each new row.  It removes old ones if the file is nearly full. */
void retention_on_write(struct history_db *d);
/* Enforce the limits on age and size. */
void retention_enforce(struct history_db *d, uint64_t now_ns);
/* Return true if the file system has room beyond the reserve for the Raft log. */
bool retention_has_room(const struct history_db *d);

/* search.c */

void search_run(struct history_db *d, struct history_task *task);
void search_next_gap(struct history_db *d, Hf__Query *q);

/* filter.c */

#define THINNING_SLOTS 4096u

/* The last listed record of each name, by a hash.  A collision only lists more records. */
struct thinning {
    const Hf__HoldRecord *last[THINNING_SLOTS];
};

/* Return true if the record passes the query's `jobs`, `find` and `step_ns`.  Records come newest first. */
bool filter_accepts(const struct thinning *t, const Hf__Query *q, const Hf__HoldRecord *m);
void filter_note_listed(struct thinning *t, const Hf__HoldRecord *m);

/* ranking.c */

/* The totals of one name. */
struct name_totals {
    struct bytes path;
    uint64_t holds, failed, waited_us, held_us;
};

/* Keeps the first `n_max` names in the order of a summary, in memory for twice that number. */
struct ranking {
    size_t n_max;
    size_t n;
    struct name_totals *names; /* Owned, with their paths. */
    bool is_full;              /* The first `n_max` names are sorted, and others were dropped. */
    struct name_totals after;  /* Only later names are ranked, if `has_after` is set.  Owned. */
    bool has_after;
};

void ranking_add(struct ranking *r, const struct name_totals *t);
/* Sort the names, and drop those beyond `n_max`. */
void ranking_sort(struct ranking *r);
/* Empty the ranking, for the names after its last one. */
void ranking_continue(struct ranking *r);
void ranking_deinit(struct ranking *r);

/* jobs.c */

/* Call before a job's record is stored. */
void jobs_update(struct history_db *d, const struct lock_record *r);
/* Have jobs_report() derive the rows of all jobs from their runs again. */
void jobs_invalidate(struct history_db *d);
/* Move a record to SHARE_KEPT if a job needs it.  Return: false if it may be removed. */
bool jobs_keep_run(struct history_db *d, uint64_t token);
/* Forget the jobs that have been retired for the history's age. */
void jobs_retire(struct history_db *d, uint64_t now_ns);
/* Add the job's interval and alerts to the record of its latest run. */
void jobs_describe(struct history_db *d, uint64_t now_ns, Hf__HoldRecord *m);
/* Set the jobs of task->status. */
void jobs_report(struct history_db *d, struct history_task *task);

/* job_series.c */

/* Return the login of a job, as "http/alice", or else the name of its Unix user. */
struct bytes job_user(const struct lock_record *r);
/* Note a run of a job that has a row in `jobs`. */
void job_series_add(struct history_db *d, const struct lock_record *r);
/* Return true if the record is a run of a job that has metrics. */
bool job_series_exist(struct history_db *d, const struct lock_record *r);
/* Give metrics to the jobs that have changed, as far as their users have room. */
void job_series_assign(struct history_db *d);
/* Remove the jobs without metrics beyond HISTORY_JOBS_MAX. */
void jobs_trim(struct history_db *d);

/* outages.c */

/* Create the table if the file lacks it.  @is_upgrade: an earlier version may have written the file. */
void outages_create(struct history_db *d, bool is_upgrade);
void outages_add(struct history_db *d, uint64_t stop_ns, uint64_t duration_ns);
void outages_import(struct history_db *d, const Hf__History *page);
/* Set `spans_outage` and `may_be_lost` of a record that has cluster times. */
void outages_mark(struct history_db *d, Hf__HoldRecord *m);

/* wall_clock.c */

void wall_clock_add(struct history_db *d, uint64_t stamp_ns, uint64_t wall_ns);

/* Prepare the history of an old cluster for one from a backup, which starts now at `stamp_ns`. */
void wall_clock_restart(struct history_db *d, uint64_t stamp_ns);

/* Return the wall-clock start of a hold whose cluster time a restore has used again, or else 0. */
uint64_t wall_clock_undone_start(struct history_db *d, const Hf__HoldRecord *m);
uint64_t wall_clock_at(struct history_db *d, uint64_t stamp_ns);
/* Return the first cluster time at or after a wall-clock time, and the last one at or before it. */
uint64_t wall_clock_first_stamp(struct history_db *d, uint64_t wall_ns);
uint64_t wall_clock_last_stamp(struct history_db *d, uint64_t wall_ns);
/* Set page->clocks for the period of the query. */
void wall_clock_export(struct history_db *d, struct history_task *task);

#endif
