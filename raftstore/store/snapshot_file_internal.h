/* Internal definitions shared by the snapshot file writer and reader. */
#ifndef HOLDFAST_STORE_SNAPSHOT_FILE_INTERNAL_H
#define HOLDFAST_STORE_SNAPSHOT_FILE_INTERNAL_H

#include "raftstore/store/snapshot_file.h"
#include "raftstore/store/snapshot_rows.h"

#include <stdatomic.h>

#define SNAPSHOT_APPLICATION_ID 0x4866496d /* SQLite application_id: "HfIm" in ASCII. */

/* Maximum number of numeric key-value rows in the meta table; snapshot_meta_values() defines their
 * order. */
#define SNAPSHOT_META_VALUES_MAX (23 + 2 * SNAPSHOT_TABLES)

struct snapshot_meta {
    struct replica_snapshot_info image;
    struct lock_row row; /* The lock table's own metadata; type LOCK_ROW_META. */
    struct {
        uint64_t n_rows, sum;
    } tables[SNAPSHOT_TABLES];
};

struct snapshot_meta_value {
    char key[32];
    uint64_t *value;
};

/* List the keys and value pointers of the numeric rows that the meta table has in this snapshot
 * format version. Return: the number of rows. */
unsigned snapshot_meta_values(struct snapshot_meta *m,
                              int version,
                              struct snapshot_meta_value ret[SNAPSHOT_META_VALUES_MAX]);

/* Return the checksum of the meta table's values and the Raft configuration. */
uint64_t snapshot_meta_sum(struct snapshot_meta *m, int version);

/* Write a snapshot file as snapshot_file_write() does, but fail with -ECANCELED once *stop is true.
 * `stop` may be NULL. */
[[nodiscard]] int snapshot_file_write_until(const char *path,
                                            const struct lock_table *table,
                                            const struct replica_snapshot_info *snapshot,
                                            int64_t wall_offset_ns,
                                            const atomic_bool *stop,
                                            char **ret_message);

/* Parse a snapshot from memory as snapshot_file_read_bytes() does, but fail with -ECANCELED once
 * *stop is true. `stop` may be NULL. */
[[nodiscard]] int snapshot_file_read_bytes_until(struct bytes in,
                                                 const atomic_bool *stop,
                                                 struct lock_table **ret_table,
                                                 struct replica_snapshot_info *ret_snapshot);

#endif
