/* Access to meta.db, which holds the node's identity, the current snapshot's metadata, the list of
 * log files and the peers' incarnations (the random ids of their data directories).
 *
 * Saves are rare, so each rewrites all rows in one transaction, with a checksum that detects
 * flipped bits and lost rows at load. Uses journal_mode=PERSIST and synchronous=FULL. Not
 * thread-safe. */
#ifndef HOLDFAST_STORE_STORE_META_H
#define HOLDFAST_STORE_STORE_META_H

#include "raftstore/base/buf.h"
#include "raftstore/replica/replica.h"
#include "raftstore/store/store_sql.h"

#define STORE_FORMAT_VERSION 1
#define STORE_APPLICATION_ID 0x48664c67 /* SQLite application_id: "HfLg" in ASCII. */

/* Record of one log file. Records are sorted by ascending seq. */
struct meta_file {
    uint64_t seq;
    bool sealed; /* Fully checkpointed; the WAL is obsolete. */
    /* Valid if `sealed`: the file has been used for the log, so its header has a first index. */
    bool begun;
    uint64_t first_index; /* Index of the first entry; valid if `sealed` and `begun`. */
    /* Index of the last entry, or first_index - 1 if the file has none; valid if `sealed` and
     * `begun`. */
    uint64_t last_index;
    uint64_t wal_bytes; /* If not sealed: minimum size of the WAL. */
};

struct meta_peer {
    uint64_t node_id;
    uint64_t incarnation;
};

struct meta {
    uint64_t incarnation;
    uint64_t cluster_id;
    uint64_t node_id;
    uint64_t base_term; /* Term and vote to use if no log file holds them. */
    uint64_t base_voted_for;
    /* Number of the next log file; no file at or above it was ever used for the log. */
    uint64_t next_seq;
    struct replica_snapshot_info image; /* Current snapshot; index 0 = none. conf.data is owned. */
    struct meta_file *files;            /* Owned. */
    unsigned n_files, n_files_alloc;
    struct meta_peer *peers; /* Owned. */
    unsigned n_peers, n_peers_alloc;
};

void meta_deinit(struct meta *m);
void meta_add_file(struct meta *m, struct meta_file f);
void meta_remove_files(struct meta *m, unsigned from, unsigned n);
struct meta_file *meta_file(struct meta *m, uint64_t seq);
void meta_set_snapshot(struct meta *m, const struct replica_snapshot_info *snapshot);
void meta_set_peer(struct meta *m, uint64_t node_id, uint64_t incarnation);

struct meta_db {
    sqlite3 *db;
    char *path; /* Owned. */
};

/* Atomically create DIRECTORY/meta.db with the contents of `m`. */
[[nodiscard]] int meta_create(const char *directory, const struct meta *m, char **ret_message);

/* Open and verify meta.db. Return: 0; -EBADMSG if corrupt; -ENOTSUP for a newer format; another
 * negative errno. */
[[nodiscard]] int
meta_open(const char *directory, struct meta_db *ret_db, struct meta *ret_meta, char **ret_message);
[[nodiscard]] int meta_save(struct meta_db *db, const struct meta *m, char **ret_message);
void meta_close(struct meta_db *db);

#endif
