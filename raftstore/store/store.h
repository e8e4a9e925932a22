/* Durable storage for a node's Raft log, term, vote and snapshots, in SQLite databases.
 *
 * The data directory (mode 0700) contains:
 *
 *   LOCK               flock()ed by the running node
 *   meta.db            incarnation, cluster id, list of log files, current snapshot's metadata,
 *                      peers' incarnations
 *   log-NNNNNNNN.db    log segments: one row per entry with a CRC-32, and a header with term and
 *                      vote, so that one commit covers them all (store_log.h)
 *   snapshot-INDEX.db  the newest snapshot (and the previous one while it is being replaced)
 *   spare-wal          a write-ahead log for the next segment to reuse
 *
 * A writer thread commits all queued writes in one transaction (WAL, synchronous=FULL). A
 * maintenance thread checkpoints, prepares and removes log files. Completion is reported on the
 * event loop. Every error is fatal: `on_failed` is called once with a message that names the file,
 * and nothing more is written or reported.
 *
 * store_open() detects flipped bits and truncated files and fails with -EBADMSG. It checks row
 * checksums, index contiguity and the WAL's frames, since SQLite silently ends a WAL at a corrupt
 * frame. Only multi-bit corruption in the last transaction before a crash is indistinguishable from
 * a torn write (store_wal.h).
 *
 * Callbacks must not close the store. Results still pending at close are not reported.
 *
 * Pitfalls of SQLite 3.40.1; (R) marks those that were reproduced:
 *
 * - SQLite silently ends a write-ahead log (WAL) at the first invalid frame, so `store/store_wal.h`
 *   checks the file first. (R)
 * - That check does not expect pages to be written twice, as large transactions do, so
 *   `cache_spill` is off.
 * - Syncing a file that has grown is much slower, so `files_make_wal()` preallocates and reuses
 *   WALs. (R) It durably zeroes the header before the rename, or old pages would be replayed into
 *   the new database.
 * - Automatic checkpoints slow a commit many times over.  `on_wal()` disables them, and the
 *   maintenance thread checkpoints finished files. (R)
 * - Deleting many rows is slow, so the log is split into files that can be unlinked. (R)
 * - A read-only WAL database still needs its WAL and locks, so finished files use
 *   `sql_open_immutable()`.
 * - Allocation statistics take a mutex, so `sql_configure()` disables them.
 * - A corrupt schema makes valid statements fail with `SQLITE_ERROR`, which `sql_errno()` treats as
 *   corruption. */
#ifndef HOLDFAST_STORE_STORE_H
#define HOLDFAST_STORE_STORE_H

#include "raftstore/replica/replica.h"

#include <uv.h>

struct store;

struct store_config {
    uv_loop_t *loop;
    const char *directory; /* Created with mode 0700 if missing. */
    /* Preallocated WAL size; a new log file starts when the WAL is full. 0 = 8 MiB. */
    size_t log_file_bytes;
    /* For tests: always treat the disk as fast enough for store_flush() to commit synchronously. */
    bool always_quick;
    void (*on_persisted)(void *arg, uint64_t ticket);
    void (*on_failed)(void *arg, const char *message);
    void *arg;
};

/* State loaded by store_open(). Owned by the store; valid until store_loaded_free() or the first
 * write. */
struct store_loaded {
    bool fresh;           /* An empty directory: bootstrap or join is needed. */
    uint64_t incarnation; /* Random id generated when the directory was created. */
    uint64_t cluster_id;  /* Id of the cluster; 0 = not known yet. */
    uint64_t node_id;     /* 0 = the directory is not initialized. */
    uint64_t term;
    uint64_t voted_for;
    struct replica_snapshot_info image; /* Stored snapshot; index 0 = none. */
    const char *snapshot_path;          /* Path of the snapshot file; NULL = none. */
    const struct replica_entry *entries;
    unsigned n_entries;
};

/* Open the store. Blocks; call it before running the loop. After a failure, as after store_close(),
 * run the loop once more to close a handle.
 *
 * @ret_message: on failure, a malloc()ed error message with a remedy; the caller frees it.
 * Return: 0; -EBUSY if another process uses the directory; -EBADMSG if it is corrupt; another
 * negative errno. */
[[nodiscard]] int store_open(const struct store_config *config,
                             struct store **ret_store,
                             const struct store_loaded **ret_loaded,
                             char **ret_message);
void store_loaded_free(struct store *s);

/* Initialize a fresh directory with its node and cluster ids and, optionally, the bootstrap entry.
 * Blocks. */
[[nodiscard]] int store_initialise(struct store *s,
                                   uint64_t node_id,
                                   uint64_t cluster_id,
                                   const struct replica_entry *entries,
                                   unsigned n_entries,
                                   char **ret_message);

/* Initialize a fresh directory from a finished snapshot file at store_snapshot_temp_path(). Blocks.
 * Only store_close() may follow. */
[[nodiscard]] int store_bootstrap_from_snapshot(struct store *s,
                                                uint64_t node_id,
                                                uint64_t cluster_id,
                                                const struct replica_snapshot_info *snapshot,
                                                const char *path,
                                                char **ret_message);

/* Store the cluster id that a joining node learns. Ordered with the writes; no callback follows. */
void store_set_cluster_id(struct store *s, uint64_t cluster_id);

/* Get or set the recorded incarnation of a peer, which is the random id of its data directory; 0 =
 * never seen. Updates are ordered with the writes. */
uint64_t store_peer_incarnation(const struct store *s, uint64_t node_id);
void store_set_peer_incarnation(struct store *s, uint64_t node_id, uint64_t incarnation);

/* Queue a write for store_flush() to start. on_persisted follows in order; one call can cover
 * several writes. */
void store_write(struct store *s, const struct replica_write *w);

/* Start the queued writes. Call this at the end of a loop iteration, after sending messages, so
 * that the peers write in parallel.
 *
 * @may_block: allow a small write to be committed synchronously if the disk has been fast. This
 * saves two thread wake-ups, which take as long as a fast disk write.
 * Return: true if the write was synchronous; on_persisted has then been called. */
bool store_flush(struct store *s, bool may_block);

/* Format the path of a temporary snapshot file in the data directory. store_open() removes
 * leftovers. */
void store_snapshot_temp_path(
    struct store *s, uint64_t index, bool incoming, char *out, size_t size);

/* Make `path`, a closed and fsynced file at store_snapshot_temp_path(), the current snapshot, and
 * remove the previous one. Does not block. The commit is ordered after earlier writes.
 *
 * @drop_log: drop the whole log in the same transaction, to install a received snapshot. Later
 * writes then wait for the commit; otherwise they may become durable first.
 * @done: called on the loop with status 0; not called if the store fails. */
void store_snapshot_commit(struct store *s,
                           const struct replica_snapshot_info *snapshot,
                           const char *path,
                           bool drop_log,
                           void (*done)(void *arg, int status),
                           void *arg);

/* Get the current snapshot's metadata and path, valid until the next commit's `done` callback.
 * Return: false if there is no snapshot. */
[[nodiscard]] bool store_snapshot(const struct store *s,
                                  struct replica_snapshot_info *ret_snapshot,
                                  const char **ret_path);

struct store_stats {
    uint64_t transactions, writes, bytes;
    /* Commit latency of recent transactions. */
    uint64_t commit_p50_us, commit_p99_us, commit_max_us;
    uint64_t free_bytes, size_bytes; /* Free and total space of the file system. */
};
struct store_stats store_stats(struct store *s);

/* Counters since the store was opened. Reading them needs no disk access. */
struct store_metrics {
    /* Latency of one transaction: BEGIN, INSERT, and COMMIT with its fdatasync. */
    struct buckets commit;
    uint64_t writes, bytes;
    uint64_t by_loop; /* Transactions that store_flush() committed synchronously. */
};
void store_metrics(struct store *s, struct store_metrics *ret);

/* Finish the queued writes, join the threads and close the store. Blocks until then. NULL is
 * accepted. */
void store_close(struct store *s);

#endif
