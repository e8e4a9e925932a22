/* Opens history.db, runs its statements, and recovers from its errors. */
#include "raftstore/history/internal.h"

#include "raftstore/base/log.h"
#include "raftstore/store/store_files.h"

#include <assert.h>
#include <stdlib.h>
#include <unistd.h>

#define FORMAT     1u
#define PAGE_BYTES 4096u
#define RETRY_NS   (5 * NS_PER_S)

/* `usage` has the approximate bytes of each share.  Share 0 stands for the table `gaps`, in which a
 * path that is empty or ends in a slash covers several names. */
static const char schema[] =
    "CREATE TABLE position(incarnation, log_index, stamp);"
    "CREATE TABLE clocks(stamp INTEGER PRIMARY KEY, wall);"
    "CREATE TABLE holds(token INTEGER PRIMARY KEY, share, start, stop, is_open, failed, waited,"
    "  path, modes, record);"
    "CREATE INDEX holds_by_path ON holds(path, token, start, stop, is_open, failed);"
    "CREATE INDEX holds_by_age ON holds(share, stop);"
    "CREATE INDEX holds_open ON holds(token) WHERE is_open;"
    "CREATE TABLE gaps(path, reason, share, period, start, stop, holds, failed, waited, held, "
    "modes,"
    "  UNIQUE(path, reason, share, period));"
    "CREATE INDEX gaps_by_age ON gaps(stop);"
    "CREATE TABLE jobs(path PRIMARY KEY, token, finished, start, success, failure, runs, interval,"
    "  scheduled);"
    "CREATE TABLE usage(share INTEGER PRIMARY KEY, bytes);"
    "INSERT INTO usage VALUES (0, 0), (1, 0), (2, 0), (3, 0), (4, 0), (5, 0);"
    "CREATE TRIGGER hold_added AFTER INSERT ON holds BEGIN UPDATE usage SET bytes ="
    "  bytes + 140 + 2 * length(new.path) + length(new.record) WHERE share = new.share; END;"
    "CREATE TRIGGER hold_removed AFTER DELETE ON holds BEGIN UPDATE usage SET bytes ="
    "  bytes - 140 - 2 * length(old.path) - length(old.record) WHERE share = old.share; END;"
    "CREATE TRIGGER gap_added AFTER INSERT ON gaps BEGIN UPDATE usage SET bytes ="
    "  bytes + 100 + 2 * length(new.path) WHERE share = 0; END;"
    "CREATE TRIGGER gap_removed AFTER DELETE ON gaps BEGIN UPDATE usage SET bytes ="
    "  bytes - 100 - 2 * length(old.path) WHERE share = 0; END;"
    "PRAGMA user_version = 1;";

/* These additions keep the file usable for version 0.6.0.  jobs.c, job_series.c and wall_clock.c
 * describe the tables.  An earlier version removes jobs without their rows in `job_series`. */
static const char additions[] =
    "INSERT OR IGNORE INTO usage VALUES (6, 0);"
    "CREATE TABLE IF NOT EXISTS job_series(path PRIMARY KEY, user, first_start, tier)"
    "  WITHOUT ROWID;"
    "CREATE INDEX IF NOT EXISTS job_series_by_tier ON job_series(tier, user) WHERE tier > 0;"
    "DELETE FROM job_series WHERE path NOT IN (SELECT path FROM jobs);"
    "CREATE TABLE IF NOT EXISTS undone_clocks(token, since, stamp, wall);"
    "CREATE TEMP TABLE stale_jobs(path PRIMARY KEY);"
    "CREATE TEMP TABLE changed_jobs(path PRIMARY KEY);"
    "CREATE TEMP TRIGGER job_removed AFTER DELETE ON jobs BEGIN"
    "  DELETE FROM stale_jobs WHERE path = old.path;"
    "  DELETE FROM job_series WHERE path = old.path;"
    "  DELETE FROM holds WHERE path = old.path AND +share = 6; END;";
static_assert(SHARE_KEPT == 6, "statements have this number");

static void check(struct history_db *d, int rc)
{
    if (d->error == SQLITE_OK && rc != SQLITE_ROW && rc != SQLITE_DONE)
        d->error = rc;
}

static void exec(struct history_db *d, const char *sql)
{
    if (d->error == SQLITE_OK)
        check(d, sqlite3_exec(d->sqlite, sql, NULL, NULL, NULL));
}

sqlite3_stmt *db_query(struct history_db *d, const char *sql, const struct db_value *values, int n)
{
    unsigned at = 0;
    while (at < STATEMENTS_MAX && d->statements[at].sql != sql && d->statements[at].sql != NULL)
        at++;
    assert(at < STATEMENTS_MAX);
    sqlite3_stmt **stmt = &d->statements[at].stmt;
    if (d->error == SQLITE_OK && *stmt == NULL)
        check(d, sqlite3_prepare_v3(d->sqlite, sql, -1, SQLITE_PREPARE_PERSISTENT, stmt, NULL));
    if (d->error != SQLITE_OK)
        return NULL;
    d->statements[at].sql = sql;
    (void)sqlite3_reset(*stmt); /* db_row() has reported any error. */
    int n_parameters = sqlite3_bind_parameter_count(*stmt);
    assert(n_parameters <= n);
    for (int i = 0; i < n_parameters; i++) {
        const struct bytes *b = values[i].blob;
        check(d, b == NULL ? sql_bind_u64(*stmt, i + 1, MIN(values[i].number, INT64_MAX))
                           : sqlite3_bind_blob64(*stmt, i + 1, b->size > 0 ? b->data : "", b->size,
                                                 SQLITE_STATIC));
    }
    return *stmt;
}

bool db_row(struct history_db *d, sqlite3_stmt *stmt)
{
    int rc = d->error == SQLITE_OK ? sqlite3_step(stmt) : SQLITE_DONE;
    check(d, rc);
    return rc == SQLITE_ROW;
}

uint64_t db_run(struct history_db *d, sqlite3_stmt *stmt)
{
    if (!db_row(d, stmt))
        return 0;
    uint64_t value = sql_u64(stmt, 0);
    while (db_row(d, stmt))
        continue;
    return value;
}

uint64_t db_used_bytes(struct history_db *d)
{
    uint64_t n_pages = DB_RUN(d, "PRAGMA page_count", {0});
    return (n_pages - DB_RUN(d, "PRAGMA freelist_count", {0})) * PAGE_BYTES;
}

/* The SQL function readable(modes, credentials, path). */
static void call_readable(sqlite3_context *context, int n, sqlite3_value **values)
{
    struct bytes b[3] = {0};
    for (int i = 0; i < n && i < 3; i++) {
        b[i].data = sqlite3_value_blob(values[i]);
        b[i].size = (size_t)sqlite3_value_bytes(values[i]);
    }
    sqlite3_result_int(context, modes_allow(b[0], b[1], b[2]));
}

/* Commits are not synced, so that they do not compete with the Raft log.  A power failure loses the
 * last batches together with their position. */
static void configure(struct history_db *d)
{
    unsigned long long wal_bytes = MIN(d->config.size_bytes / 16, 8u << 20);
    char *sql = xasprintf("PRAGMA locking_mode = EXCLUSIVE; PRAGMA page_size = %u;"
                          "PRAGMA synchronous = OFF; PRAGMA auto_vacuum = INCREMENTAL;"
                          "PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL;"
                          "PRAGMA recursive_triggers = ON; PRAGMA temp_store = MEMORY;"
                          "PRAGMA cell_size_check = ON; PRAGMA wal_autocheckpoint = %llu;"
                          "PRAGMA journal_size_limit = %llu",
                          PAGE_BYTES, wal_bytes / PAGE_BYTES, wal_bytes);
    exec(d, sql);
    free(sql);
    if (d->error == SQLITE_OK)
        check(d, sqlite3_create_function(d->sqlite, "readable", 3, SQLITE_UTF8, NULL, call_readable,
                                         NULL, NULL));
}

static bool open_file(struct history_db *d)
{
    uint64_t incarnation = d->config.incarnation & INT64_MAX;
    sql_configure();
    check(d,
          sqlite3_open_v2(d->path, &d->sqlite,
                          SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX, NULL));
    configure(d);
    exec(d, "BEGIN");
    uint64_t format = DB_RUN(d, "PRAGMA user_version", {0});
    if (format == 0) {
        exec(d, schema);
        (void)DB_RUN(d, "INSERT INTO position VALUES (?, 0, 0)", {incarnation});
    }
    if (format > FORMAT) /* Keep the file for the version that wrote it. */
        check(d, SQLITE_CANTOPEN);
    exec(d, additions);
    outages_create(d, format != 0);
    sqlite3_stmt *s =
        DB_QUERY(d, "SELECT log_index, stamp FROM position WHERE incarnation = ?", {incarnation});
    if (db_row(d, s))
        d->stored = (struct history_position){sql_u64(s, 0), sql_u64(s, 1)};
    else
        check(d, SQLITE_CORRUPT);
    recorder_load(d);
    jobs_invalidate(d);
    return db_end(d);
}

bool db_begin(struct history_db *d)
{
    /* The second attempt replaces a corrupt file. */
    for (int i = 0; i < 2 && d->sqlite == NULL; i++) {
        if (clock_mono_ns(clock_system()) >= d->retry_mono_ns)
            (void)open_file(d);
    }
    if (d->sqlite != NULL)
        (void)DB_RUN(d, "BEGIN", {0});
    return d->sqlite != NULL;
}

bool db_end(struct history_db *d)
{
    for (unsigned i = 0; i < STATEMENTS_MAX; i++)
        (void)sqlite3_reset(d->statements[i].stmt);
    (void)DB_RUN(d, "COMMIT", {0});
    int rc = d->error;
    if (rc == SQLITE_OK)
        return true;
    /* The statements are fixed, so a generic error means that the schema is wrong. */
    bool is_corrupt = rc == SQLITE_CORRUPT || rc == SQLITE_NOTADB || rc == SQLITE_ERROR ||
                      rc == SQLITE_CONSTRAINT || rc == SQLITE_MISMATCH;
    LOG_WARN_LIMITED("cannot use the history; locks are not affected",
                     "file=%s why=%s remedy=\"%s\"", log_quote(bytes_str(d->path)),
                     log_quote(bytes_str(sqlite3_errstr(rc))),
                     is_corrupt ? "none: the file is rebuilt from the other nodes"
                                : "check the disk, or remove the file");
    db_close(d);
    if (is_corrupt) {
        char *wal = xasprintf("%s-wal", d->path);
        (void)unlink(wal); /* The file need not exist. */
        free(wal);
    }
    if (!is_corrupt || unlink(d->path) < 0)
        d->retry_mono_ns = clock_mono_ns(clock_system()) + RETRY_NS;
    return false;
}

void db_close(struct history_db *d)
{
    for (unsigned i = 0; i < STATEMENTS_MAX; i++)
        (void)sqlite3_finalize(d->statements[i].stmt);
    memset(d->statements, 0, sizeof d->statements);
    (void)sqlite3_close(d->sqlite);
    d->sqlite = NULL;
    d->error = SQLITE_OK;
    recorder_clear(d);
    counts_clear(d);
    buf_deinit(&d->segments);
}

[[nodiscard]] static int copy_file(const char *from, const char *to, const char *name)
{
    uv_fs_t request;
    char *source = files_path(from, name), *target = files_path(to, name);
    int error = uv_fs_copyfile(NULL, &request, source, target, UV_FS_COPYFILE_FICLONE, NULL);
    uv_fs_req_cleanup(&request);
    free(source);
    free(target);
    return error;
}

void history_inherit(
    const char *from, const char *to, uint64_t incarnation, uint64_t index, uint64_t stamp_ns)
{
    int error = copy_file(from, to, "history.db");
    if (error == UV_ENOENT || error == UV_ENOTDIR)
        return;
    struct history_db *d = xcalloc(1, sizeof *d);
    d->config.directory = to;
    d->path = files_path(to, "history.db");
    if (error == 0)
        error = copy_file(from, to, "history.db-wal");
    bool is_copied = (error == 0 || error == UV_ENOENT) && retention_has_room(d);
    sql_configure();
    check(d, is_copied ? sqlite3_open_v2(d->path, &d->sqlite, SQLITE_OPEN_READWRITE, NULL)
                       : SQLITE_IOERR);
    configure(d);
    /* A file that is ahead of the log keeps its incarnation, and the node discards it. */
    (void)DB_RUN(d, "UPDATE position SET incarnation = ? WHERE log_index <= ?",
                 {incarnation & INT64_MAX}, {index});
    if (stamp_ns != 0) {
        exec(d, additions);
        wall_clock_restart(d, stamp_ns);
    }
    int rc = d->error;
    char *message = NULL;
    db_close(d);
    if (rc != SQLITE_OK) {
        LOG_WARN("cannot copy the history, so the new cluster starts without one",
                 "directory=%s why=%s", log_quote(bytes_str(from)),
                 log_quote(bytes_str(sqlite3_errstr(rc))));
        (void)files_remove_database(d->path, &message); /* Otherwise, the node removes it. */
    }
    free(message);
    free(d->path);
    free(d);
}
