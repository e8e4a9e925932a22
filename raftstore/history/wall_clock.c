/* Converts between cluster time and wall-clock time.
 *
 * Cluster time pauses without a leader, and a node may apply an entry hours late, so the node's own
 * clock cannot date an entry.  Each leader logs its wall-clock time instead: at the start of its term,
 * and after its clock has jumped. */
#include "raftstore/history/internal.h"

#define CLOCKS_MAX 4096u

void wall_clock_add(struct history_db *d, uint64_t stamp_ns, uint64_t wall_ns)
{
    (void)DB_RUN(d, "REPLACE INTO clocks VALUES (?, ?)", {stamp_ns}, {wall_ns});
    (void)DB_RUN(d,
                 "DELETE FROM clocks WHERE stamp <="
                 " (SELECT stamp FROM clocks ORDER BY stamp DESC LIMIT 1 OFFSET ?)",
                 {CLOCKS_MAX});
    d->jobs_changed = true;
}

uint64_t wall_clock_at(struct history_db *d, uint64_t stamp_ns)
{
    /* A term can start at the stamp of the previous term's last command, which keeps its time. */
    uint64_t offset = DB_RUN(d,
                             "SELECT coalesce((SELECT wall - stamp FROM clocks WHERE stamp < ? "
                             "ORDER BY stamp DESC LIMIT 1),"
                             " (SELECT wall - stamp FROM clocks ORDER BY stamp LIMIT 1))",
                             {stamp_ns});
    return stamp_ns + (offset != 0 ? offset : (uint64_t)d->wall_offset_ns);
}

uint64_t wall_clock_stamp(struct history_db *d, uint64_t wall_ns)
{
    sqlite3_stmt *s = DB_QUERY(d, "SELECT stamp, wall FROM clocks ORDER BY stamp DESC", {0});
    uint64_t next_ns = UINT64_MAX;
    while (db_row(d, s)) {
        if (sql_u64(s, 1) <= wall_ns) /* An outage maps to the time at which the cluster resumed. */
            return MIN(sql_u64(s, 0) + (wall_ns - sql_u64(s, 1)), next_ns);
        next_ns = sql_u64(s, 0) + 1;
    }
    uint64_t origin_ns = wall_clock_at(d, 0);
    return wall_ns - MIN(wall_ns, origin_ns);
}

void wall_clock_export(struct history_db *d, struct history_task *task)
{
    Hf__History *page = task->page;
    page->clocks = arena_alloc(&task->arena, sizeof *page->clocks * 2 * CLOCKS_MAX);
    sqlite3_stmt *s =
        DB_QUERY(d, "SELECT stamp, wall FROM clocks WHERE stamp BETWEEN ? AND ? LIMIT ?",
                 {task->query.since_ns}, {task->query.until_ns}, {CLOCKS_MAX});
    while (db_row(d, s)) {
        page->clocks[page->n_clocks++] = sql_u64(s, 0);
        page->clocks[page->n_clocks++] = sql_u64(s, 1);
    }
}
