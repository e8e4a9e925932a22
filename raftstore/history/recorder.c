/* Stores batches, and the records of other nodes.
 *
 * Only the record of a grant has the time waited, and a job can report its outcome long before its
 * hold ends.  Such an open hold is kept in memory.  If it outlives its batch, it also gets a row, so
 * that searches and a restarted node find it. */
#include "raftstore/history/internal.h"

#include <uthash.h>

#define OPEN_MAX        65536u
#define IMPORT_PAUSE_NS (10 * NS_PER_S) /* An import without a page for this long has failed. */

struct open_hold {
    uint64_t token;
    struct buf item; /* The latest record, from history_append(). */
    bool has_row;
    bool is_unwritten;
    LIST_ENTRY(open_hold) link; /* In history_db.unwritten. */
    UT_hash_handle hh;
};

static struct open_hold *open_find(const struct history_db *d, uint64_t token)
{
    struct open_hold *o;
    HASH_FIND(hh, d->open, &token, sizeof token, o);
    return o;
}

static const struct lock_record *open_record(const struct open_hold *o)
{
    return &item_next(&o->item, &(size_t){0})->record;
}

static void open_remove(struct history_db *d, struct open_hold *o)
{
    if (o == NULL)
        return;
    if (o->is_unwritten)
        LIST_REMOVE(o, link);
    HASH_DEL(d->open, o);
    buf_deinit(&o->item);
    free(o);
}

/* Remember an open hold, instead of any earlier record of it.  Return: NULL if the table is full. */
static struct open_hold *open_add(struct history_db *d, const struct lock_record *r, bool has_row)
{
    struct open_hold *earlier = open_find(d, r->token);
    /* Other holds cannot take the room of jobs. */
    if (earlier == NULL && HASH_COUNT(d->open) >= (r->job != LOCK_JOB_NONE ? 2 : 1) * OPEN_MAX)
        return NULL;
    struct open_hold *o = xcalloc(1, sizeof *o);
    o->token = r->token;
    o->has_row = has_row;
    history_append(&o->item, 0, r);
    open_remove(d, earlier);
    HASH_ADD(hh, d->open, token, sizeof o->token, o);
    return o;
}

void recorder_clear(struct history_db *d)
{
    struct open_hold *o, *next;
    HASH_ITER(hh, d->open, o, next)
    open_remove(d, o);
}

void recorder_load(struct history_db *d)
{
    struct arena arena;
    arena_init(&arena);
    recorder_clear(d);
    sqlite3_stmt *s = DB_QUERY(d, "SELECT token FROM holds WHERE is_open ORDER BY token DESC", {0});
    while (db_row(d, s)) {
        const Hf__HoldRecord *m = record_load(d, &arena, sql_u64(s, 0));
        if (m != NULL) {
            struct lock_record r = record_of_message(m);
            (void)open_add(d, &r, true);
        }
        arena_reset(&arena);
    }
    arena_deinit(&arena);
}

static void add_record(struct history_db *d, struct lock_record *r)
{
    struct open_hold *o = open_find(d, r->token);
    bool has_row = o != NULL && o->has_row;
    if (o != NULL)
        record_inherit(r, open_record(o));
    if (r->ending == LOCK_ENDING_NONE) {
        o = open_add(d, r, has_row);
        if (o != NULL) {
            o->is_unwritten = true;
            LIST_INSERT_HEAD(&d->unwritten, o, link);
        }
        return;
    }
    bool has_series = job_series_exist(d, r);
    Hf__Share share = admit_share(&d->rates, r, has_series);
    /* A flood of other names must not hide a run, which would make its job appear overdue. */
    bool is_needed = has_series && share == HF__SHARE__SHARE_JOBS;
    if (has_row || is_needed || admit_record(&d->rates, r, share))
        record_store(d, r, share);
    else
        counts_add(d, r, share);
    open_remove(d, o);
}

static void write_open_holds(struct history_db *d)
{
    struct open_hold *o;
    LIST_FOREACH(o, &d->unwritten, link) {
        const struct lock_record *r = open_record(o);
        Hf__Share share = r->job != LOCK_JOB_NONE ? HF__SHARE__SHARE_JOBS : HF__SHARE__SHARE_LONG;
        o->is_unwritten = false;
        o->has_row = o->has_row || job_series_exist(d, r) || admit_record(&d->rates, r, share);
        if (o->has_row)
            record_store(d, r, share);
    }
    LIST_INIT(&d->unwritten);
}

void recorder_write(struct history_db *d, const struct history_task *task)
{
    struct history_item *item;
    if (task->last.index <= d->stored.index)
        return;
    if (task->after.index > d->stored.index) {
        gap_add(d, HF__GAP__REASON__MISSED, HF__SHARE__SHARE_ALL, d->stored.stamp_ns,
                task->after.stamp_ns);
        d->n_gaps++;
        recorder_load(d); /* Holds without a row may have ended, and would stay in memory. */
    }
    for (size_t at = 0; (item = item_next(&task->records, &at)) != NULL;) {
        if (item->index <= d->stored.index)
            continue;
        if (item->record.token == 0 && item->record.run_ms != 0)
            outages_add(d, item->record.end_ns, item->record.run_ms * NS_PER_MS);
        else if (item->record.token == 0)
            wall_clock_add(d, item->record.start_ns, item->record.end_ns);
        else if (item->record.token == RECORD_TOKEN_WAIT)
            counts_add(d, &item->record, HF__SHARE__SHARE_ALL);
        else
            add_record(d, &item->record);
    }
    write_open_holds(d);
    counts_write(d);
    d->stored = task->last;
    (void)DB_RUN(d, "UPDATE position SET log_index = ?, stamp = ?", {d->stored.index},
                 {d->stored.stamp_ns});
}

static void import_record(struct history_db *d, struct arena *arena, const Hf__HoldRecord *theirs)
{
    const Hf__HoldRecord *ours = record_load(d, arena, theirs->token);
    const Hf__HoldRecord *later = ours != NULL && ours->end_ns >= theirs->end_ns ? ours : theirs;
    struct lock_record r = record_of_message(later);
    if (ours != NULL) {
        struct lock_record earlier = record_of_message(later == ours ? theirs : ours);
        record_inherit(&r, &earlier);
    }
    bool is_known = later->share > HF__SHARE__SHARE_ALL && later->share < SHARES;
    record_store(d, &r, is_known ? later->share : HF__SHARE__SHARE_SHORT);
    /* The other node may be ahead, and then this node has yet to record the end. */
    if (r.ending == LOCK_ENDING_NONE || r.end_ns > d->stored.stamp_ns)
        (void)open_add(d, &r, true);
    else
        open_remove(d, open_find(d, r.token));
}

void recorder_import(struct history_db *d, struct history_task *task)
{
    const Hf__History *page = task->page;
    const Hf__Query *q = &task->query;
    for (size_t i = 0; i + 1 < page->n_clocks; i += 2)
        wall_clock_add(d, page->clocks[i], page->clocks[i + 1]);
    outages_import(d, page);
    for (size_t i = 0; i < page->n_records; i++)
        import_record(d, &task->arena, page->records[i]);
    if (page->n_records > 0 || q->token != 0)
        jobs_invalidate(d);
    d->import_end_ns = page->cursor != 0 ? task->now_ns + IMPORT_PAUSE_NS : 0;
    if (page->cursor != 0)
        return;
    /* Only what the other node lacks as well remains a gap. */
    (void)DB_RUN(d, "DELETE FROM gaps WHERE path = x'' AND reason = ? AND start = ? AND stop = ?",
                 {HF__GAP__REASON__MISSED}, {q->since_ns}, {q->until_ns});
    for (size_t i = 0; i < page->n_gaps; i++) {
        const Hf__Gap *g = page->gaps[i];
        gap_add(d, g->reason, g->share, MAX(g->from_ns, q->since_ns), MIN(g->to_ns, q->until_ns));
    }
}
