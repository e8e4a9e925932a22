/* A node's history of holds, derived from the log and stored in history.db.
 *
 * The event loop only appends the lock table's records to a batch.  One thread does everything else,
 * in order, so a search sees all batches before it.  The loop never waits for that thread.
 *
 * Each batch covers a range of the log, and the database stores the last position that it contains.
 * A range that is replayed after a restart is skipped.  A range that never arrives becomes a gap,
 * whether the cause is a full queue, a failed write, a new file or a snapshot.
 *
 * The database has cluster times and is ordered by fencing token.  Both are the same on all nodes,
 * so one node can fill its gaps from another, and a cursor is valid on every node. */
#ifndef HOLDFAST_HISTORY_HISTORY_H
#define HOLDFAST_HISTORY_HISTORY_H

#include "raftstore/lock/record.h"
#include "raftstore/wire/pack.h"

#include <stdatomic.h>
#include <sys/queue.h>
#include <uv.h>

#define HISTORY_JOBS_MAX 1000u /* Most jobs that are remembered although they have no metrics. */

struct history;

struct history_position {
    uint64_t index;
    uint64_t stamp_ns;
};

struct history_config {
    const char *directory;
    uint64_t incarnation; /* A file from another data directory is discarded. */
    uint64_t age_ms;
    uint64_t size_bytes;
    uint64_t memory_bytes; /* The node's memory, which can shorten the queue; 0 = unknown. */
};

/* The latest runs of one job.  Times are wall-clock times; 0 = never.
 * A path that starts with a slash stands for a user's failed jobs that have no metrics of their own. */
struct history_job {
    struct bytes path;
    struct bytes label; /* From history_add_label(), so that the loop need not escape the path. */
    uint64_t unfinished_token; /* The latest run, if it has neither a result nor an end. */
    uint64_t start_ns, success_ns, failure_ns;
    uint64_t interval_ns; /* See jobs.c; 0 = unknown. */
};

/* The state of the history after the last completed task. */
struct history_status {
    bool is_failing; /* Records are being dropped. */
    uint64_t n_gaps; /* Ranges of the log that were missed since startup. */
    uint64_t size_bytes;
    const struct history_job *jobs;
    size_t n_jobs;
};

enum history_task_type {
    HISTORY_WRITE,    /* Internal: store a batch. */
    HISTORY_SEARCH,   /* Set `page` to the response to a client's `query`. */
    HISTORY_EXPORT,   /* The same for another node. */
    HISTORY_NEXT_GAP, /* Set the period of `query` to the last missed one before it; 0 = none. */
    HISTORY_IMPORT,   /* Store `page`, which another node has exported for `query`. */
};

/* Work for the thread.  Pointers refer to `arena`. */
struct history_task {
    STAILQ_ENTRY(history_task) link;
    enum history_task_type type;
    struct arena arena;
    Hf__Query query;
    Hf__History *page;
    struct buf records; /* SEARCH: present holds and waits, from history_append(). */
    bool is_truncated;  /* SEARCH: `records` lacks some present holds. */
    struct history_position after, last; /* The range of the log that the task follows or stores. */
    uint64_t now_ns;                     /* Cluster time. */
    struct history_status status;
    atomic_bool is_canceled; /* SEARCH: the loop sets this to stop the search. */
    /* SEARCH: it was canceled, or gave way to a backlog of batches.  `page` is not valid. */
    bool is_interrupted;
    uint64_t n_steps; /* SEARCH: SQLite instructions that it has executed, in thousands. */
    /* Called on the loop.  The task is freed afterwards. */
    void (*done)(void *arg, struct history_task *task);
    void *arg;
    uint64_t id, peer; /* For the caller. */
};

/* Start the thread.  This does no I/O.  Return: 0 or a negative errno. */
[[nodiscard]] int
history_start(uv_loop_t *loop, const struct history_config *config, struct history **ret);

/* Copy the history of the data directory `from` into a new one that continues its log after `index`.
 * A failure is only logged.
 *
 * @stamp_ns: the cluster time at which a cluster from a backup starts now, or else 0. */
void history_inherit(
    const char *from, const char *to, uint64_t incarnation, uint64_t index, uint64_t stamp_ns);

/* Store what is queued and free the history, without further callbacks.  A thread that hangs on its
 * disk is abandoned after two seconds.  NULL is accepted. */
void history_stop(struct history *h);

/* Add a record of log entry `index`, or the wall-clock time that the entry announces. */
void history_add(struct history *h, uint64_t index, const struct lock_record *record);
void history_add_clock(struct history *h, uint64_t index, uint64_t stamp_ns, uint64_t wall_ns);
/* Add an outage that ended at the cluster time `stamp_ns`. */
void history_add_outage(struct history *h, uint64_t index, uint64_t stamp_ns, uint64_t duration_ms);

/* Report that all records up to this position have been added. */
void history_advance(struct history *h, struct history_position to);

/* Continue after a snapshot at this position. */
void history_skip(struct history *h, struct history_position to);

/* Pass the current batch to the thread.  Unless `always` is set, an empty batch is passed only once a
 * minute, to store the position and remove old records. */
void history_flush(struct history *h, uint64_t now_ns, bool always);

/* Create a task with a copy of `query`, for history_submit(). */
struct history_task *history_task_new(enum history_task_type type, const Hf__Query *query);

/* Free a task that was not submitted.  NULL is accepted. */
void history_task_free(struct history_task *t);

/* Append a copy of a record to history_task.records. */
void history_append(struct buf *records, uint64_t index, const struct lock_record *record);

/* Return how many present holds fill a query's page and show that another page follows.  The caller
 * counts the newest holds before the cursor whose modes allow the query, and may omit older holds.
 * Return: SIZE_MAX if the query has a further condition, so that it may need every hold. */
size_t history_present_holds_needed(const Hf__Query *q);

/* Return true if so many tasks are pending that the caller must not submit another. */
bool history_is_busy(const struct history *h);

/* Queue a task behind the current batch, and take ownership of it. */
void history_submit(struct history *h, uint64_t now_ns, struct history_task *task);

struct history_status history_status(const struct history *h);

/* Append `path` as the first label of a Prometheus sample, without the closing brace. */
void history_add_label(struct buf *out, struct bytes path);

/* Return true if the record's texts contain each blank-separated word, ignoring the case of ASCII letters. */
bool history_record_has_words(const Hf__HoldRecord *m, struct bytes words);

#endif
