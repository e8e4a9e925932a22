/* Internal definitions shared by the snapshot file writer and reader. */
#ifndef HOLDFAST_STORE_SNAPSHOT_FILE_INTERNAL_H
#define HOLDFAST_STORE_SNAPSHOT_FILE_INTERNAL_H

#include "raftstore/store/image.h"
#include "raftstore/store/image_rows.h"

#include <stdatomic.h>

#define SNAPSHOT_APPLICATION_ID 0x4866496d /* "HfIm". */

/* Maximum number of numeric key-value rows in the meta table; image_meta_values() defines their
 * order. */
#define IMAGE_META_VALUES_MAX (21 + 2 * IMAGE_TABLES)

struct image_meta {
    struct replica_image image;
    struct lock_row row; /* LOCK_ROW_META. */
    struct {
        uint64_t n_rows, sum;
    } tables[IMAGE_TABLES];
};

struct image_meta_value {
    char key[32];
    uint64_t *value;
};

/* List the numeric meta rows of a format version. Return: their number. */
unsigned image_meta_values(struct image_meta *m,
                           int version,
                           struct image_meta_value ret[IMAGE_META_VALUES_MAX]);

/* Checksum over all values and the configuration. */
uint64_t image_meta_sum(struct image_meta *m, int version);

/* Like image_write(), but fails with -ECANCELED once *stop is true. `stop` may be NULL. */
int snapshot_file_write_until(const char *path,
                              const struct lock_table *table,
                              const struct replica_image *snapshot,
                              int64_t wall_offset_ns,
                              const atomic_bool *stop,
                              char **ret_message);

/* image_read_bytes() that fails with -ECANCELED when *stop becomes true; NULL = never. */
int snapshot_file_read_bytes_until(struct bytes in,
                                   const atomic_bool *stop,
                                   struct lock_table **ret_table,
                                   struct replica_image *ret_snapshot);

#endif
