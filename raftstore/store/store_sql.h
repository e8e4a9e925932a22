/* SQLite helpers and error messages shared by the store and the snapshot files.
 *
 * On failure, a function returns a negative errno and sets *ret_message to a malloc()ed message
 * with the file, the cause and the remedy. Only one thread at a time may use a connection. */
#ifndef HOLDFAST_STORE_STORE_SQL_H
#define HOLDFAST_STORE_STORE_SQL_H

#include "raftstore/base/bytes.h"

#include <sqlite3.h>
#include <stdint.h>

/* Return the malloc()ed message "PATH: WHAT: error text; remedy". */
char *store_error_message(int error, const char *path, const char *what);

/* Set *ret_message and return `error` (negative errno). */
int fail_with(int error, const char *path, const char *what, char **ret_message);

/* Report a corrupt file: set *ret_message from the path and a printf format, and return -EBADMSG.
 */
[[gnu::format(printf, 3, 4)]] int
fail_corrupt(char **ret_message, const char *path, const char *format, ...);

/* Set *ret_message for a SQLite call that failed with `rc`, and return a negative errno. */
int sql_fail(sqlite3 *db, int rc, const char *path, const char *what, char **ret_message);

/* Turn off SQLite's global memory statistics, which take a mutex on every allocation. Call this
 * before any connection is opened. */
void sql_configure(void);

/* Open a database with SQLITE_OPEN_* flags. SQLite's mutex is disabled, so the caller must
 * serialize use of the connection. */
[[nodiscard]] int sql_open(const char *path, int flags, sqlite3 **ret_db, char **ret_message);

/* Open an immutable database read-only, without locking and ignoring any WAL. */
[[nodiscard]] int sql_open_immutable(const char *path, sqlite3 **ret_db, char **ret_message);

[[nodiscard]] int sql_exec(sqlite3 *db, const char *path, const char *sql, char **ret_message);
[[nodiscard]] int sql_prepare(
    sqlite3 *db, const char *path, const char *sql, sqlite3_stmt **ret_stmt, char **ret_message);

/* Run a statement that returns no rows (rows are skipped), and reset it. */
[[nodiscard]] int
sql_run(sqlite3_stmt *stmt, const char *path, const char *what, char **ret_message);

/* Run a query and store the first column of its first row in *ret_value. */
[[nodiscard]] int sql_query_int(
    sqlite3 *db, const char *path, const char *sql, int64_t *ret_value, char **ret_message);

/* Bind and read unsigned 64-bit values (kept as signed, two's complement) and bytes. */
static inline int sql_bind_u64(sqlite3_stmt *stmt, int position, uint64_t value)
{
    return sqlite3_bind_int64(stmt, position, (sqlite3_int64)value);
}

static inline uint64_t sql_u64(sqlite3_stmt *stmt, int column)
{
    return (uint64_t)sqlite3_column_int64(stmt, column);
}

static inline struct bytes sql_bytes(sqlite3_stmt *stmt, int column)
{
    const void *data = sqlite3_column_blob(stmt, column);
    return bytes_of(data, (size_t)sqlite3_column_bytes(stmt, column));
}

/* Cleanup handlers for SQL_STMT and SQL_DB variables. */
static inline void sql_finalize_p(sqlite3_stmt **stmt)
{
    (void)sqlite3_finalize(*stmt); /* Any error was already reported by the last step. */
}

static inline void sql_close_p(sqlite3 **db)
{
    (void)sqlite3_close(*db);
}

#define SQL_STMT [[gnu::cleanup(sql_finalize_p)]] sqlite3_stmt
#define SQL_DB   [[gnu::cleanup(sql_close_p)]] sqlite3

#endif
