/* Keeps the history within its age and size, and records what was removed as a gap.
 *
 * The largest share loses its oldest rows.  Each share can therefore use the whole file, but never at
 * the expense of a smaller one. */
#include "raftstore/history/internal.h"

#include "raftstore/base/log.h"

#include <sys/statvfs.h>

#define RESERVE_BYTES    (UINT64_C(256) << 20) /* Left free for the Raft log and snapshots. */
#define WRITES_PER_CHECK 64u
#define EVICTED_ROWS     64u

void gap_add(
    struct history_db *d, Hf__Gap__Reason reason, Hf__Share share, uint64_t from_ns, uint64_t to_ns)
{
    (void)DB_RUN(d,
                 "INSERT INTO gaps VALUES (x'', ?1, ?2, ?3, ?3, ?4, 0, 0, 0, 0, x'')"
                 " ON CONFLICT(path, reason, share, period) DO UPDATE SET stop = max(stop, ?4)",
                 {reason}, {share}, {from_ns}, {to_ns});
}

/* Remove the oldest rows of a share that end before `before_ns`.  Return: false if there are none. */
static bool evict_rows(struct history_db *d, Hf__Share share, uint64_t before_ns)
{
    uint64_t ids[EVICTED_ROWS], last_ns[SHARES] = {0};
    unsigned n = 0;
    bool is_gaps = share == HF__SHARE__SHARE_ALL;
    sqlite3_stmt *s =
        DB_QUERY(d,
                 is_gaps ? "SELECT rowid, stop, share," IS_REAL_GAP " FROM gaps WHERE stop < ?1"
                           " AND NOT (reason = ?3 AND period = 0) ORDER BY stop"
                         : "SELECT token, stop, share, share != 6 FROM holds WHERE stop < ?1 AND "
                           "share = ?2 ORDER BY stop",
                 {before_ns}, {share}, {HF__GAP__REASON__EVICTED});
    while (n < EVICTED_ROWS && db_row(d, s)) {
        ids[n++] = sql_u64(s, 0);
        if (sql_u64(s, 3) != 0)
            last_ns[sql_u64(s, 2) % SHARES] = sql_u64(s, 1);
    }
    (void)sqlite3_reset(s);
    for (unsigned i = 0; i < n; i++) {
        if (share == HF__SHARE__SHARE_JOBS && jobs_keep_run(d, ids[i]))
            continue;
        (void)DB_RUN(
            d, is_gaps ? "DELETE FROM gaps WHERE rowid = ?" : "DELETE FROM holds WHERE token = ?",
            {ids[i]});
        if (d->error == SQLITE_OK && sqlite3_changes(d->sqlite) == 0)
            d->error = SQLITE_CORRUPT; /* The index lists a row that the table lacks. */
    }
    for (Hf__Share k = 0; k < SHARES; k++) {
        if (last_ns[k] != 0)
            gap_add(d, HF__GAP__REASON__EVICTED, k, 0, last_ns[k]);
    }
    return n > 0;
}

/* The rest of the limit is for the write-ahead log. */
static uint64_t pages_bytes_max(const struct history_db *d)
{
    return d->config.size_bytes - MIN(d->config.size_bytes / 2, 32u << 20);
}

static void make_room(struct history_db *d)
{
    /* One batch can add thousands of jobs, which belong to no share and would displace every record. */
    if (d->jobs_changed && db_used_bytes(d) > pages_bytes_max(d))
        jobs_trim(d);
    while (db_used_bytes(d) > pages_bytes_max(d)) {
        uint64_t share = DB_RUN(d, "SELECT share FROM usage ORDER BY bytes DESC LIMIT 1", {0});
        if (!evict_rows(d, (Hf__Share)share, UINT64_MAX))
            return;
    }
}

void retention_on_write(struct history_db *d)
{
    if (++d->n_writes % WRITES_PER_CHECK == 0)
        make_room(d);
}

void retention_enforce(struct history_db *d, uint64_t now_ns)
{
    uint64_t before_ns = now_ns - MIN(now_ns, d->config.age_ms * NS_PER_MS);
    for (Hf__Share share = 0; share < SHARES && before_ns > 0; share++) {
        while (evict_rows(d, share, before_ns))
            continue;
    }
    if (now_ns >= d->import_end_ns)
        jobs_retire(d, now_ns);
    make_room(d);
    /* Shrink the file after the limit was lowered. */
    if (DB_RUN(d, "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size", {0}) >
        pages_bytes_max(d) + d->config.size_bytes / 32)
        (void)DB_RUN(d, "PRAGMA incremental_vacuum", {0});
}

bool retention_has_room(const struct history_db *d)
{
    struct statvfs fs;
    if (statvfs(d->config.directory, &fs) < 0 || fs.f_blocks == 0)
        return true;
    uint64_t reserve = MIN(RESERVE_BYTES, (uint64_t)fs.f_blocks * fs.f_frsize / 4 * 3);
    if ((uint64_t)fs.f_bavail * fs.f_frsize >= reserve)
        return true;
    LOG_WARN_LIMITED("history records dropped", "why=\"less than %llu MiB are free\" directory=%s",
                     (unsigned long long)reserve >> 20, log_quote(bytes_str(d->config.directory)));
    return false;
}
