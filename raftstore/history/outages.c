/* Stores the periods without a leader (node/node_outage.c), and finds the holds that span them.
 *
 * An outage affects the holds that exist at the cluster time `stamp`, and ends at the cluster time
 * `resumed`.  Its `duration` is by the wall clock, because cluster time pauses between terms.
 *
 * The row with stamp 0 covers the period from 1970 until the upgrade from a version that recorded no
 * outages.  Clients receive it as a period that starts at 0. */
#include "raftstore/history/search.h"

#define OUTAGES_MAX 1000u

static void
store(struct history_db *d, uint64_t stamp_ns, uint64_t resumed_ns, uint64_t duration_ns)
{
    (void)DB_RUN(d, "REPLACE INTO outages VALUES (?, ?, ?)", {stamp_ns}, {resumed_ns},
                 {duration_ns});
    (void)DB_RUN(d,
                 "DELETE FROM outages WHERE stamp <="
                 " (SELECT stamp FROM outages ORDER BY stamp DESC LIMIT 1 OFFSET ?)",
                 {OUTAGES_MAX});
}

void outages_create(struct history_db *d, bool is_upgrade)
{
    if (DB_RUN(d, "SELECT 1 FROM sqlite_master WHERE name = 'outages'", {0}) != 0)
        return;
    (void)DB_RUN(d, "CREATE TABLE outages(stamp INTEGER PRIMARY KEY, resumed, duration)", {0});
    if (is_upgrade)
        store(d, 0, 0, clock_wall_ns(clock_system()));
}

void outages_add(struct history_db *d, uint64_t stop_ns, uint64_t duration_ns)
{
    /* Cluster time runs through a stall within a term, but otherwise pauses until the next term. */
    uint64_t term_ns = DB_RUN(d, "SELECT max(stamp) FROM clocks WHERE stamp <= ?", {stop_ns});
    uint64_t start_ns = stop_ns > duration_ns ? stop_ns - duration_ns : 1;
    store(d, MAX(term_ns, start_ns), stop_ns, duration_ns);
}

void outages_import(struct history_db *d, const Hf__History *page)
{
    for (size_t i = 0; i + 2 < page->n_outages; i += 3)
        store(d, page->outages[i], page->outages[i + 1], page->outages[i + 2]);
}

void outages_mark(struct history_db *d, Hf__HoldRecord *m)
{
    m->spans_outage = DB_RUN(d, "SELECT 1 FROM outages WHERE stamp >= ? AND stamp < ? LIMIT 1",
                             {m->start_ns}, {m->end_ns}) != 0;
    /* A client releases a lock that it has given up like any other.  Only a job reports a result. */
    m->may_be_lost =
        m->spans_outage && m->ending != LOCK_ENDING_NONE && m->outcome == LOCK_OUTCOME_UNKNOWN;
}

void outages_list(const struct history_search *s)
{
    Hf__History *page = s->page;
    bool is_client = s->task->type == HISTORY_SEARCH;
    /* Older rows stay in the table, because they mark the long holds that are still in the history. */
    uint64_t now_ns = wall_clock_at(s->db, s->task->now_ns);
    uint64_t oldest_ns = now_ns - MIN(now_ns, s->db->config.age_ms * NS_PER_MS);
    uint64_t since_ns = MAX(s->q->since_ns, oldest_ns);
    page->has_outages = true;
    page->outages = arena_alloc(&s->task->arena, sizeof *page->outages * 3 * OUTAGES_MAX);
    sqlite3_stmt *rows =
        DB_QUERY(s->db, "SELECT stamp, resumed, duration FROM outages ORDER BY stamp DESC LIMIT ?",
                 {OUTAGES_MAX});
    while (db_row(s->db, rows)) {
        uint64_t stamp_ns = sql_u64(rows, 0), resumed_ns = sql_u64(rows, 1);
        uint64_t duration_ns = sql_u64(rows, 2);
        uint64_t to_ns = stamp_ns != 0 ? wall_clock_at(s->db, resumed_ns) : duration_ns;
        uint64_t from_ns = to_ns - MIN(to_ns, duration_ns);
        if (is_client && (to_ns < since_ns || (s->q->until_ns != 0 && from_ns > s->q->until_ns)))
            continue;
        page->outages[page->n_outages++] = is_client ? from_ns : stamp_ns;
        page->outages[page->n_outages++] = is_client ? to_ns : resumed_ns;
        if (!is_client)
            page->outages[page->n_outages++] = duration_ns;
    }
}
