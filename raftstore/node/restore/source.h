/* Reads the state of an old cluster from a snapshot file or a node's data directory.
 *
 * The functions that read return 0, or a negative errno and a malloc()ed message. In both cases the
 * caller calls restore_source_deinit(). */
#ifndef HOLDFAST_NODE_RESTORE_SOURCE_H
#define HOLDFAST_NODE_RESTORE_SOURCE_H

#include "raftstore/base/buf.h"
#include "raftstore/store/store.h"

struct restore_source {
    struct lock_table *table;
    uint64_t index, term; /* Of the last entry. */
    struct buf members;   /* The last encoded Raft configuration. */
};

/* Read a snapshot file, or a data directory that no process has open. */
[[nodiscard]] int restore_source_read(uv_loop_t *loop,
                                      const char *path,
                                      struct restore_source *ret,
                                      char **ret_message);

/* Like restore_source_read(), but read a temporary copy of a directory, because opening a store
 * writes to it.  @scratch: the directory for that copy. */
int restore_source_peek(uv_loop_t *loop,
                        const char *path,
                        const char *scratch,
                        struct restore_source *ret,
                        char **ret_message);

void restore_source_deinit(struct restore_source *r);

/* Call store_open() for a store that gets no asynchronous writes. */
[[nodiscard]] int restore_open_store(uv_loop_t *loop,
                                     const char *directory,
                                     struct store **ret_store,
                                     const struct store_loaded **ret_loaded,
                                     char **ret_message);

#endif
