/* Stores the periods without a leader (node/node_outage.c), and finds the holds that span them.
 *
 * Cluster time pauses in an outage, so a row has one stamp.  Its wall-clock times follow from the
 * clock that the next leader has logged at that stamp. */
#include "raftstore/history/search.h"

#define OUTAGES_MAX 1000u

void outages_add(struct history_db *d, uint64_t stamp_ns, uint64_t duration_ns)
{
    (void)DB_RUN(d, "REPLACE INTO outages VALUES (?, ?)", {stamp_ns}, {duration_ns});
    (void)DB_RUN(d,
                 "DELETE FROM outages WHERE stamp <="
                 " (SELECT stamp FROM outages ORDER BY stamp DESC LIMIT 1 OFFSET ?)",
                 {OUTAGES_MAX});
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
    page->has_outages = true;
    page->outages = arena_alloc(&s->task->arena, sizeof *page->outages * 2 * OUTAGES_MAX);
    sqlite3_stmt *rows = DB_QUERY(
        s->db, "SELECT stamp, duration FROM outages ORDER BY stamp DESC LIMIT ?", {OUTAGES_MAX});
    while (db_row(s->db, rows)) {
        uint64_t stamp_ns = sql_u64(rows, 0), duration_ns = sql_u64(rows, 1);
        uint64_t to_ns = wall_clock_at(s->db, stamp_ns + 1);
        uint64_t from_ns = to_ns - MIN(to_ns, duration_ns);
        if (is_client &&
            (to_ns < s->q->since_ns || (s->q->until_ns != 0 && from_ns > s->q->until_ns)))
            continue;
        page->outages[page->n_outages++] = is_client ? from_ns : stamp_ns;
        page->outages[page->n_outages++] = is_client ? to_ns : duration_ns;
    }
}
