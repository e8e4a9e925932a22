#include "raftstore/store/snapshot_file.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <zlib.h>

#include "raftstore/base/buf.h"
#include "raftstore/store/snapshot_file_internal.h"
#include "raftstore/store/store_files.h"

static void value(struct snapshot_meta_value **next, uint64_t *number, const char *key)
{
    (void)snprintf((*next)->key, sizeof(*next)->key, "%s", key);
    (*next)->value = number;
    (*next)++;
}

unsigned snapshot_meta_values(struct snapshot_meta *m,
                              int version,
                              struct snapshot_meta_value ret[SNAPSHOT_META_VALUES_MAX])
{
    struct snapshot_meta_value *at = ret;
    value(&at, &m->image.index, "raft_index");
    value(&at, &m->image.term, "raft_term");
    value(&at, &m->image.conf_index, "raft_conf_index");
    value(&at, &m->row.meta.index, "index");
    value(&at, &m->row.meta.term, "term");
    value(&at, &m->row.meta.stamp_ns, "stamp_ns");
    value(&at, &m->row.meta.next_token, "next_token");
    value(&at, &m->row.meta.next_session_id, "next_session_id");
    value(&at, &m->row.meta.next_directory_id, "next_directory_id");
    value(&at, &m->row.meta.next_queue_number, "next_queue_number");
    value(&at, &m->row.meta.limits.holds_max, "holds_max");
    value(&at, &m->row.meta.limits.holds_per_session_max, "holds_per_session_max");
    value(&at, &m->row.meta.limits.waiters_max, "waiters_max");
    value(&at, &m->row.meta.limits.sessions_max, "sessions_max");
    value(&at, &m->row.meta.limits.directories_max, "directories_max");
    value(&at, &m->row.meta.digest.lo, "digest_lo");
    value(&at, &m->row.meta.digest.hi, "digest_hi");
    for (unsigned i = 0; i < snapshot_n_tables(version); i++) {
        char key[32];
        (void)snprintf(key, sizeof key, "%s_rows", snapshot_tables[i].name);
        value(&at, &m->tables[i].n_rows, key);
        (void)snprintf(key, sizeof key, "%s_checksum", snapshot_tables[i].name);
        value(&at, &m->tables[i].sum, key);
    }
    if (version >= 4)
        value(&at, &m->row.meta.level, "level");
    if (version >= 7) {
        value(&at, &m->row.meta.limits.files_max, "files_max");
        value(&at, &m->row.meta.limits.file_bytes_max, "file_bytes_max");
        value(&at, &m->row.meta.review_ns, "review_ns");
    }
    if (version >= 9)
        value(&at, &m->row.meta.limits.user_sessions_max, "user_sessions_max");
    if (version >= 12)
        value(&at, &m->row.meta.limits.budget_bytes, "budget_bytes");
    return (unsigned)(at - ret);
}

uint64_t snapshot_meta_sum(struct snapshot_meta *m, int version)
{
    struct snapshot_meta_value values[SNAPSHOT_META_VALUES_MAX];
    unsigned n_values = snapshot_meta_values(m, version, values);
    uint32_t sum = 0;
    for (unsigned i = 0; i < n_values; i++) {
        uint8_t le[8];
        for (int j = 0; j < 8; j++)
            le[j] = (uint8_t)(*values[i].value >> (8 * j));
        sum = (uint32_t)crc32(sum, le, sizeof le);
    }
    if (m->image.conf.size > 0) /* crc32() resets the checksum when passed NULL. */
        sum = (uint32_t)crc32_z(sum, m->image.conf.data, m->image.conf.size);
    return sum;
}

struct writer {
    sqlite3 *db;
    const char *path;
    const atomic_bool *stop;
    int version; /* Format version being written. */
    struct snapshot_meta meta;
    struct snapshot_cursor cursors[SNAPSHOT_TABLES];
    char *message;
};

static int write_row(void *arg, const struct lock_row *row)
{
    struct writer *w = arg;
    if (row->type == LOCK_ROW_META) {
        w->meta.row = *row;
        return 0;
    }
    if (w->stop != NULL && atomic_load_explicit(w->stop, memory_order_relaxed))
        return fail_with(-ECANCELED, w->path, "snapshot canceled", &w->message);
    unsigned i = 0;
    while (snapshot_tables[i].type != row->type)
        i++;
    /* The cast is safe: a writing cursor does not modify the row. */
    snapshot_row(&w->cursors[i], &snapshot_tables[i], (struct lock_row *)(uintptr_t)row);
    return sql_run(w->cursors[i].stmt, w->path, "cannot write", &w->message);
}

[[nodiscard]] static int write_meta(struct writer *w)
{
    SQL_STMT *stmt = NULL;
    int error =
        sql_prepare(w->db, w->path, "INSERT INTO meta(key, value) VALUES(?,?)", &stmt, &w->message);
    if (error != 0)
        return error;
    struct snapshot_meta_value values[SNAPSHOT_META_VALUES_MAX];
    unsigned n_values = snapshot_meta_values(&w->meta, w->version, values);
    for (unsigned i = 0; i < n_values && error == 0; i++) {
        (void)sqlite3_bind_text(stmt, 1, values[i].key, -1, SQLITE_STATIC);
        (void)sql_bind_u64(stmt, 2, *values[i].value);
        error = sql_run(stmt, w->path, "cannot write", &w->message);
    }
    if (error == 0) {
        const struct bytes *conf = &w->meta.image.conf;
        (void)sqlite3_bind_text(stmt, 1, "raft_conf", -1, SQLITE_STATIC);
        (void)sqlite3_bind_blob64(stmt, 2, conf->size > 0 ? conf->data : "", conf->size,
                                  SQLITE_STATIC);
        error = sql_run(stmt, w->path, "cannot write", &w->message);
    }
    if (error == 0) {
        (void)sqlite3_bind_text(stmt, 1, "checksum", -1, SQLITE_STATIC);
        (void)sql_bind_u64(stmt, 2, snapshot_meta_sum(&w->meta, w->version));
        error = sql_run(stmt, w->path, "cannot write", &w->message);
    }
    return error;
}

static int make_tables(struct writer *w)
{
    struct buf sql = BUF_INIT;
    buf_printf(&sql,
               "PRAGMA journal_mode=OFF; PRAGMA synchronous=OFF; PRAGMA locking_mode=EXCLUSIVE;"
               "PRAGMA cache_size=-4096; PRAGMA temp_store=MEMORY; PRAGMA application_id=%d;"
               "PRAGMA user_version=%d; BEGIN; CREATE TABLE meta(key TEXT, value);",
               SNAPSHOT_APPLICATION_ID, w->version);
    int n_columns[SNAPSHOT_TABLES] = {0};
    for (unsigned i = 0; i < snapshot_n_tables(w->version); i++) {
        buf_printf(&sql, "CREATE TABLE %s(", snapshot_tables[i].name);
        n_columns[i] = snapshot_columns(&snapshot_tables[i], w->version, &sql);
        buf_printf(&sql, ");");
    }
    buf_add(&sql, "", 1);
    int error = sql_exec(w->db, w->path, (const char *)sql.data, &w->message);
    for (unsigned i = 0; i < snapshot_n_tables(w->version) && error == 0; i++) {
        sql.size = 0;
        buf_printf(&sql, "INSERT INTO %s VALUES(?", snapshot_tables[i].name);
        for (int j = 1; j < n_columns[i]; j++)
            buf_printf(&sql, ",?");
        buf_add(&sql, ")", 2);
        error =
            sql_prepare(w->db, w->path, (const char *)sql.data, &w->cursors[i].stmt, &w->message);
    }
    buf_deinit(&sql);
    return error;
}

/* Write the schema, rows and metadata to an open database. */
[[nodiscard]] static int
write_database(struct writer *w, const struct lock_table *table, int64_t wall_offset_ns)
{
    w->version = snapshot_version(lock_level(table));
    for (unsigned i = 0; i < SNAPSHOT_TABLES; i++)
        w->cursors[i] = (struct snapshot_cursor){
            .writing = true, .version = w->version, .wall_offset_ns = wall_offset_ns};
    int error = make_tables(w);
    if (error == 0)
        error = lock_export(table, write_row, w);
    for (unsigned i = 0; i < SNAPSHOT_TABLES; i++) {
        struct snapshot_cursor *c = &w->cursors[i];
        w->meta.tables[i].n_rows = c->n_rows;
        w->meta.tables[i].sum = c->sum;
        (void)sqlite3_finalize(c->stmt); /* Any error was already reported. */
        buf_deinit(&c->values);
        buf_deinit(&c->paths);
    }
    if (error == 0)
        error = write_meta(w);
    if (error == 0)
        error = sql_exec(w->db, w->path,
                         "CREATE INDEX lock_expires_at ON lock(expires_at); COMMIT;", &w->message);
    return error;
}

int snapshot_file_write_until(const char *path,
                              const struct lock_table *table,
                              const struct replica_snapshot_info *snapshot,
                              int64_t wall_offset_ns,
                              const atomic_bool *stop,
                              char **ret_message)
{
    struct writer w = {.path = path, .stop = stop, .meta.image = *snapshot};
    int error = files_remove_database(path, &w.message);
    if (error == 0)
        error = sql_open(path, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE, &w.db, &w.message);
    if (error == 0)
        error = write_database(&w, table, wall_offset_ns);
    int rc = sqlite3_close(w.db);
    if (error == 0 && rc != SQLITE_OK)
        error = sql_fail(NULL, rc, path, "cannot close", &w.message);
    if (error == 0)
        error = files_sync(path, &w.message);
    if (error != 0) {
        char *ignored = NULL; /* Report only the first error. */
        (void)files_remove_database(path, &ignored);
        free(ignored);
        *ret_message = w.message;
    }
    return error;
}

int snapshot_file_write(const char *path,
                        const struct lock_table *table,
                        const struct replica_snapshot_info *snapshot,
                        int64_t wall_offset_ns,
                        char **ret_message)
{
    return snapshot_file_write_until(path, table, snapshot, wall_offset_ns, NULL, ret_message);
}

int snapshot_file_write_bytes(const struct lock_table *table,
                              const struct replica_snapshot_info *snapshot,
                              struct bytes *ret_bytes)
{
    struct writer w = {.path = ":memory:", .meta.image = *snapshot};
    int error = sql_open(w.path, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE, &w.db, &w.message);
    if (error == 0)
        error = write_database(&w, table, 0);
    sqlite3_int64 size = 0;
    unsigned char *data = error == 0 ? sqlite3_serialize(w.db, "main", &size, 0) : NULL;
    if (error == 0 && data == NULL)
        error = -ENOMEM;
    if (error == 0)
        *ret_bytes = bytes_of(xmemdup(data, (size_t)size), (size_t)size);
    sqlite3_free(data);
    (void)sqlite3_close(w.db); /* The contents have been copied. */
    free(w.message);
    return error;
}
