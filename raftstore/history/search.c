/* Responds to queries of the history. */
#include "raftstore/history/internal.h"

#include <stdlib.h>

#define GAPS_MAX     64u /* Beyond this number, older gaps are merged into similar ones. */
#define GAP_KINDS    (4u * SHARES)
#define GAP_MERGE_NS (60 * NS_PER_S) /* Counted periods that are closer are reported as one. */

#define SORTED_MAX 32768u /* Most rows that a summary sorts in memory. */
#define RANKED_MAX 16384u /* Most names that a summary ranks in one pass. */

/* All statements take these parameters. */
#define SEARCH(s, sql)                                                                             \
    DB_QUERY((s)->db, sql, BLOB((s)->path), BLOB((s)->below_min), BLOB((s)->below_max),            \
             {(s)->since_ns}, {(s)->until_ns}, {(s)->q->failed}, BLOB((s)->credentials),           \
             {(s)->cursor}, BLOB((s)->parent), {(s)->old_token}, {(s)->count_max})
#define IS_NAME  " path = ?1"
#define IS_BELOW " path >= ?2 AND path < ?3"
/* The plus signs keep SQLite from choosing an index by path. */
#define IN_SCOPE " AND (+path = ?1 OR +path >= ?2 AND +path < ?3)"
#define OVERLAPS " AND start <= ?5 AND stop >= ?4"
#define READABLE " AND (?7 = x'' OR readable(modes, ?7, ?1))"
#define MATCHES                                                                                    \
    " AND token < ?8 AND start <= ?5 AND (stop >= ?4 OR is_open) AND failed >= ?6" READABLE

/* A plus sign removes the affinity of usage.share, which would prevent a search of the index. */
#define HOLDS_BY_PATH " FROM holds INDEXED BY holds_by_path WHERE"
#define HOLDS_SINCE                                                                                \
    " FROM holds INDEXED BY holds_by_age WHERE share IN (SELECT +share FROM usage) AND stop >= ?4"
#define GAPS_BY_PATH " FROM gaps INDEXED BY sqlite_autoindex_gaps_1 WHERE"
#define GAPS_SINCE   " FROM gaps INDEXED BY gaps_by_age WHERE stop >= ?4"
#define COUNT(rows)  "SELECT count(*) FROM (" rows " LIMIT ?11)"

#define HOLD_TOTALS(rows)                                                                          \
    "SELECT path, 1, failed, waited, (stop - start) / 1000" rows OVERLAPS READABLE
#define GAP_TOTALS(rows)                                                                           \
    "SELECT path, holds, failed, waited, held" rows OVERLAPS READABLE " AND holds > 0"

struct history_search {
    struct history_db *db;
    struct history_task *task;
    const Hf__Query *q;
    Hf__History *page;
    struct bytes path, credentials;
    struct bytes below_min, below_max; /* The range of the paths below `path`. */
    struct bytes parent;               /* The directory of `path`, with its final slash. */
    uint64_t since_ns, until_ns;       /* Cluster times. */
    uint64_t cursor;
    uint64_t old_token; /* Of a hold that ended shortly before the period; 0 = none. */
    uint64_t count_max; /* Where COUNT() stops. */
    size_t limit;
};

static struct bytes with_suffix(struct arena *arena, struct bytes path, char suffix)
{
    char *text = memcpy(arena_alloc(arena, path.size + 1), path.data, path.size);
    text[path.size] = suffix;
    return bytes_of(text, path.size + 1);
}

static int newest_first(const void *a, const void *b)
{
    uint64_t x = (*(struct lock_record *const *)a)->token,
             y = (*(struct lock_record *const *)b)->token;
    return (x < y) - (x > y);
}

/* Return the present holds that the query selects, newest first and followed by NULL. */
static struct lock_record **present_holds(const struct history_search *s)
{
    const struct buf *records = &s->task->records;
    struct history_item *item;
    struct lock_record **list = arena_alloc(&s->task->arena, (records->size / sizeof *item + 1) *
                                                                 sizeof(struct lock_record *));
    size_t n = 0;
    for (size_t at = 0; (item = item_next(records, &at)) != NULL;) {
        if (item->record.token < s->cursor)
            list[n++] = &item->record;
    }
    qsort(list, n, sizeof(struct lock_record *), newest_first);
    list[n] = NULL;
    return list;
}

/* Combine a hold's row and its present state, of which one may be NULL.
 * Return: NULL if the result does not match the query. */
static Hf__HoldRecord *
combine(const struct history_search *s, Hf__HoldRecord *row, struct lock_record *present)
{
    if (present == NULL) {
        if (row != NULL && row->ending == LOCK_ENDING_NONE && s->task->type == HISTORY_SEARCH)
            row->ending = LOCK_ENDING_UNKNOWN;
        return row;
    }
    if (row != NULL) {
        struct lock_record earlier = record_of_message(row);
        record_inherit(present, &earlier);
    }
    present->end_ns = s->task->now_ns;
    if (present->start_ns > s->until_ns || present->end_ns < s->since_ns ||
        (s->q->failed && !lock_hold_failed(present->ending, present->outcome)) ||
        !history_modes_allow(present->texts[RECORD_MODES], s->credentials, s->path))
        return NULL;
    row = arena_alloc(&s->task->arena, sizeof *row);
    record_to_message(present, row);
    return row;
}

/* Return true if fewer rows end after the start of the period than the path has, and fewer than
 * `n_max`.  The counts grow in turns, so the cost is proportional to the smaller one. */
static bool period_has_fewer_rows(struct history_search *s, uint64_t n_max)
{
    for (s->count_max = 512; s->since_ns > 0 && s->count_max <= n_max; s->count_max *= 4) {
        uint64_t n_path =
            db_run(s->db, SEARCH(s, COUNT("SELECT 1" HOLDS_BY_PATH IS_NAME " UNION ALL "
                                          "SELECT 1" HOLDS_BY_PATH IS_BELOW " UNION ALL "
                                          "SELECT 1" GAPS_BY_PATH IS_BELOW)));
        uint64_t n_period = db_run(
            s->db, SEARCH(s, COUNT("SELECT 1" HOLDS_SINCE " UNION ALL SELECT 1" GAPS_SINCE)));
        if (MIN(n_path, n_period) < s->count_max)
            return n_period < n_path;
    }
    return false;
}

/* Start to list the tokens of the matching rows, newest first.
 *
 * Tokens are issued in the order of time, so few holds up to `old_token` reach into the period.  A
 * scan by token stops there, and next_token() finds those holds by their end. */
static sqlite3_stmt *select_tokens(struct history_search *s)
{
    if (s->path.size > 0 && !period_has_fewer_rows(s, UINT32_MAX))
        return SEARCH(s, "SELECT token" HOLDS_BY_PATH IS_NAME MATCHES " UNION ALL "
                         "SELECT token" HOLDS_BY_PATH IS_BELOW MATCHES " ORDER BY 1 DESC");
    s->old_token = db_run(s->db, SEARCH(s, "SELECT max((SELECT token FROM holds"
                                           " WHERE share = +usage.share AND stop < ?4"
                                           " ORDER BY stop DESC LIMIT 1)) FROM usage"));
    return SEARCH(s, "SELECT token FROM holds NOT INDEXED WHERE token > ?10" IN_SCOPE MATCHES
                     " ORDER BY 1 DESC");
}

/* Return the next token of select_tokens(), or 0 at the end. */
static uint64_t next_token(struct history_search *s, sqlite3_stmt **rows)
{
    if (db_row(s->db, *rows))
        return sql_u64(*rows, 0);
    if (s->old_token == 0)
        return 0;
    *rows = SEARCH(s, "SELECT token" HOLDS_SINCE " AND token <= ?10" IN_SCOPE MATCHES " UNION "
                      "SELECT token FROM holds INDEXED BY holds_open"
                      " WHERE is_open AND token <= ?10" IN_SCOPE MATCHES " ORDER BY 1 DESC");
    s->old_token = 0;
    return db_row(s->db, *rows) ? sql_u64(*rows, 0) : 0;
}

static void list_records(struct history_search *s)
{
    Hf__History *page = s->page;
    struct lock_record **present = present_holds(s);
    page->records = arena_alloc(&s->task->arena, s->limit * sizeof(Hf__HoldRecord *));
    sqlite3_stmt *rows = select_tokens(s);
    uint64_t stored = next_token(s, &rows);
    while ((stored != 0 || *present != NULL) && page->cursor == 0) {
        uint64_t token = MAX(stored, *present != NULL ? (*present)->token : 0);
        struct lock_record *live = NULL;
        /* A hold appears once for each byte range and hard link. */
        while (*present != NULL && (*present)->token == token)
            live = *present++;
        Hf__HoldRecord *m = combine(s, record_load(s->db, &s->task->arena, token), live);
        if (m != NULL && page->n_records == s->limit)
            page->cursor = page->records[s->limit - 1]->token;
        else if (m != NULL)
            page->records[page->n_records++] = m;
        if (stored == token && page->cursor == 0)
            stored = next_token(s, &rows);
    }
}

/* Return the rows of a summary, ordered by path.  SQLite sorts those of a short period, and otherwise
 * merges the indexes, which needs no memory. */
static sqlite3_stmt *select_totals(struct history_search *s)
{
    if (period_has_fewer_rows(s, SORTED_MAX))
        return SEARCH(s, HOLD_TOTALS(HOLDS_SINCE IN_SCOPE) " UNION ALL " GAP_TOTALS(
                             GAPS_SINCE IN_SCOPE) " ORDER BY 1");
    return SEARCH(
        s,
        HOLD_TOTALS(HOLDS_BY_PATH IS_NAME) " UNION ALL " HOLD_TOTALS(
            HOLDS_BY_PATH
                IS_BELOW) " UNION ALL " GAP_TOTALS(GAPS_BY_PATH
                                                       IS_NAME) " UNION ALL " GAP_TOTALS(GAPS_BY_PATH
                                                                                             IS_BELOW) " ORDER BY 1");
}

static void rank_names(struct history_search *s, struct ranking *ranking)
{
    struct buf path = BUF_INIT;
    sqlite3_stmt *rows = select_totals(s);
    for (bool has_row = db_row(s->db, rows); has_row;) {
        struct name_totals t = {.path = sql_bytes(rows, 0)};
        path.size = 0;
        buf_add(&path, t.path.data, t.path.size);
        t.path.data = path.data;
        do {
            t.holds += sql_u64(rows, 1);
            t.failed += sql_u64(rows, 2);
            t.waited_us += sql_u64(rows, 3);
            t.held_us += sql_u64(rows, 4);
            has_row = db_row(s->db, rows);
        } while (has_row && bytes_equal(sql_bytes(rows, 0), t.path));
        if (t.failed > 0 || !s->q->failed)
            ranking_add(ranking, &t);
    }
    ranking_sort(ranking);
    buf_deinit(&path);
}

/* The cursor is the number of names to skip.  A large one takes several passes. */
static void list_totals(struct history_search *s)
{
    Hf__History *page = s->page;
    struct arena *arena = &s->task->arena;
    struct ranking ranking = {.n_max = MIN(MIN(s->cursor, RANKED_MAX) + s->limit + 1, RANKED_MAX)};
    uint64_t n_ranked = 0;
    page->totals = arena_alloc(arena, s->limit * sizeof(Hf__HoldTotals *));
    for (;; ranking_continue(&ranking)) {
        rank_names(s, &ranking);
        for (size_t i = 0; i < ranking.n && page->cursor == 0; i++) {
            const struct name_totals *name = &ranking.names[i];
            if (n_ranked++ < s->cursor)
                continue;
            if (page->n_totals == s->limit) {
                page->cursor = s->cursor + s->limit;
                break;
            }
            Hf__HoldTotals *t = page->totals[page->n_totals++] = arena_alloc(arena, sizeof *t);
            hf__hold_totals__init(t);
            t->path = pack_binary(arena_copy(arena, name->path));
            t->holds = name->holds;
            t->failed = name->failed;
            t->waited_ms = name->waited_us / 1000;
            t->held_ms = name->held_us / 1000;
        }
        if (page->cursor != 0 || !ranking.is_full)
            break;
    }
    ranking_deinit(&ranking);
}

/* Report a gap that ends no later than those before it. */
static void add_gap(const struct history_search *s,
                    uint64_t reason,
                    uint64_t share,
                    uint64_t from_ns,
                    uint64_t to_ns)
{
    Hf__History *page = s->page;
    Hf__Gap *g = NULL;
    page->complete_since_ns = MAX(page->complete_since_ns, to_ns);
    if (from_ns > s->until_ns || to_ns < s->since_ns)
        return;
    for (size_t i = 0; i < page->n_gaps; i++) {
        if (page->gaps[i]->reason == reason && page->gaps[i]->share == share)
            g = page->gaps[i];
    }
    uint64_t slack_ns = reason == HF__GAP__REASON__COUNTED ? GAP_MERGE_NS : 0;
    if (g != NULL && (to_ns + slack_ns >= g->from_ns || page->n_gaps >= GAPS_MAX)) {
        g->from_ns = MIN(g->from_ns, from_ns);
    } else if (page->n_gaps < GAPS_MAX + GAP_KINDS) {
        g = page->gaps[page->n_gaps++] = arena_alloc(&s->task->arena, sizeof *g);
        hf__gap__init(g);
        g->reason = (Hf__Gap__Reason)reason;
        g->share = (Hf__Share)share;
        g->from_ns = from_ns;
        g->to_ns = to_ns;
    }
}

static void list_gaps(const struct history_search *s)
{
    const struct history_task *t = s->task;
    struct history_position stored = s->db->stored;
    s->page->gaps = arena_alloc(&s->task->arena, (GAPS_MAX + GAP_KINDS) * sizeof(Hf__Gap *));
    if (t->is_truncated)
        add_gap(s, HF__GAP__REASON__UNLISTED, HF__SHARE__SHARE_ALL, 0, t->now_ns);
    if (t->type == HISTORY_EXPORT ? stored.stamp_ns < s->until_ns : stored.index < t->last.index)
        add_gap(s, HF__GAP__REASON__MISSED, HF__SHARE__SHARE_ALL, stored.stamp_ns,
                t->type == HISTORY_EXPORT ? s->until_ns : t->now_ns);
    sqlite3_stmt *rows = SEARCH(
        s,
        s->path.size == 0
            ? "SELECT reason, share, start, stop FROM gaps WHERE 1" READABLE " ORDER BY stop DESC"
            : "SELECT reason, share, start, stop FROM gaps WHERE (path IN (x'', ?1, ?9) OR" IS_BELOW
              ")" READABLE " ORDER BY +stop DESC");
    /* The first gap before the period may still determine since when the history is complete. */
    for (uint64_t to_ns = UINT64_MAX; to_ns >= s->since_ns && db_row(s->db, rows);) {
        to_ns = sql_u64(rows, 3);
        add_gap(s, sql_u64(rows, 0), sql_u64(rows, 1), sql_u64(rows, 2), to_ns);
    }
}

static void show_wall_times(const struct history_search *s)
{
    Hf__History *page = s->page;
    for (size_t i = 0; i < page->n_records; i++) {
        Hf__HoldRecord *m = page->records[i];
        uint64_t end_ns = wall_clock_at(s->db, m->end_ns), held_ns = m->end_ns - m->start_ns;
        m->start_ns = wall_clock_at(s->db, m->start_ns);
        m->end_ns = MAX(end_ns, m->start_ns + held_ns); /* The clock may have been set back. */
    }
    for (size_t i = 0; i < page->n_gaps; i++) {
        Hf__Gap *g = page->gaps[i];
        g->from_ns = g->from_ns != 0 ? wall_clock_at(s->db, g->from_ns) : 0;
        g->to_ns = wall_clock_at(s->db, g->to_ns);
    }
    page->complete_since_ns = wall_clock_at(s->db, page->complete_since_ns);
    page->now_ns = wall_clock_at(s->db, s->task->now_ns);
}

void search_run(struct history_db *d, struct history_task *task)
{
    const Hf__Query *q = &task->query;
    bool is_client = task->type == HISTORY_SEARCH;
    struct history_search s = {
        .db = d,
        .task = task,
        .q = q,
        .page = task->page = arena_alloc(&task->arena, sizeof *task->page),
        .path = pack_bytes(q->path),
        .credentials = pack_bytes(q->credentials),
        .since_ns = is_client ? wall_clock_stamp(d, q->since_ns) : q->since_ns,
        .until_ns = q->until_ns == 0 ? UINT64_MAX
                    : is_client      ? wall_clock_stamp(d, q->until_ns)
                                     : q->until_ns,
        .cursor = q->token != 0 || q->summary ? q->token : UINT64_MAX,
        .limit = q->limit != 0 ? MIN(q->limit, LOCK_LIST_MAX) : LOCK_LIST_MAX,
    };
    hf__history__init(s.page);
    if (s.path.size > 0) {
        const char *slash = memrchr(s.path.data, '/', s.path.size);
        s.parent = bytes_of(s.path.data,
                            slash != NULL ? (size_t)(slash - (const char *)s.path.data) + 1 : 0);
        s.below_min = with_suffix(&task->arena, s.path, '/');
        s.below_max = with_suffix(&task->arena, s.path, '/' + 1);
    } else { /* No component is as long as this upper bound. */
        size_t size = LOCK_COMPONENT_BYTES_MAX + 1;
        s.below_min = bytes_of("\0", 1);
        s.below_max = bytes_of(memset(arena_alloc(&task->arena, size), 0xff, size), size);
    }
    if (q->summary)
        list_totals(&s);
    else
        list_records(&s);
    if (is_client || s.page->cursor == 0)
        list_gaps(&s);
    if (is_client)
        show_wall_times(&s);
    else if (q->token == 0)
        wall_clock_export(d, task);
}

void search_next_gap(struct history_db *d, Hf__Query *q)
{
    sqlite3_stmt *s = DB_QUERY(d,
                               "SELECT start, stop FROM gaps WHERE path = x'' AND reason = ?"
                               " AND start < ? ORDER BY start DESC",
                               {HF__GAP__REASON__MISSED}, {q->since_ns});
    bool found = db_row(d, s);
    q->since_ns = found ? sql_u64(s, 0) : 0;
    q->until_ns = found ? sql_u64(s, 1) : 0;
}
