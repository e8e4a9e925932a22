/* One segment file of the on-disk Raft log. A file passes through three states:
 *
 *   prepared  The maintenance thread has created the schema, a full-size WAL and one transaction
 *             (so that the audit finds a valid WAL), and has listed the file in meta.db.
 *   begun     The writer's first transaction has set the header: first index, term and vote.
 *   sealed    The WAL is durably checkpointed, meta.db records the first and last index, and the
 *             WAL is removed.
 *
 * A file's first_index supersedes all entries at or above it in older files. Truncating the log
 * therefore never modifies older files: the current file's first_index is lowered in the
 * transaction that writes the new entries and the vote. Files are removed oldest first, after one
 * transaction updates the list in meta.db, so truncated entries cannot reappear. A file is removed
 * only when all its entries are superseded or covered by the durable snapshot, so no acknowledged
 * entry is lost.
 *
 * Term and vote come from the newest begun file, or from the base values in meta.db if there is
 * none. Each new header copies them, so one COMMIT covers both vote and entries.
 *
 * Opening the store seals existing files and starts a new one, so a WAL is never continued after a
 * torn write. */
#ifndef HOLDFAST_STORE_STORE_LOG_H
#define HOLDFAST_STORE_STORE_LOG_H

#include "raftstore/replica/replica.h"
#include "raftstore/store/store_sql.h"

#define LOG_PAGE_BYTES  4096u
#define LOG_FRAME_BYTES (LOG_PAGE_BYTES + 24u)

struct log_head {
    uint64_t seq; /* Sequence number; detects a renamed file. */
    /* Random id of the data directory; detects a file from another directory. */
    uint64_t incarnation;
    uint64_t first_index; /* Index of the first entry; 0 = the file is still unused. */
    uint64_t term;
    uint64_t voted_for;
};

struct log_file {
    sqlite3 *db;
    char *path;               /* Owned. */
    struct log_head head;     /* The header that the next commit leaves in the file. */
    bool head_dirty;          /* The next commit must write the header. */
    uint64_t last_index;      /* Index of the last entry; head.first_index - 1 if there is none. */
    uint64_t wal_bytes;       /* Preallocated size of the WAL. */
    unsigned frames;          /* Frames of the WAL in use. */
    unsigned frames_prepared; /* Frames that fit in the preallocated WAL. */
    sqlite3_stmt *begin, *commit, *insert, *truncate, *write_head;
};

/* Durably create the empty log file DIRECTORY/log-SEQ.db with a preallocated WAL, replacing any
 * leftover. Blocks for tens of milliseconds.
 *
 * @spare: path of an old WAL to reuse, or NULL. */
[[nodiscard]] int log_prepare(const char *directory,
                              uint64_t seq,
                              uint64_t incarnation,
                              size_t wal_bytes,
                              const char *spare,
                              struct log_file **ret_file,
                              char **ret_message);

/* A transaction is log_begin(), any calls of log_insert() and log_cut(), then log_commit(), which
 * is durable on return. After a failure, only log_close() may be called. */
[[nodiscard]] int log_begin(struct log_file *f, char **ret_message);
[[nodiscard]] int log_insert(struct log_file *f, const struct replica_entry *e, char **ret_message);
/* Delete this file's entries from index `from` on. */
[[nodiscard]] int log_cut(struct log_file *f, uint64_t from, char **ret_message);
[[nodiscard]] int log_commit(struct log_file *f, char **ret_message);

/* Return an upper bound on the WAL frames for one entry. Each transaction adds LOG_FRAMES_BASE. */
unsigned log_frames_of(size_t data_bytes);
#define LOG_FRAMES_BASE 8u

/* Durably checkpoint the whole WAL into the database. The WAL file remains. */
[[nodiscard]] int log_checkpoint(struct log_file *f, char **ret_message);

/* Close without a checkpoint; NULL is accepted. */
void log_close(struct log_file *f);

/* Open a log file that an earlier run left with a WAL: check the WAL with wal_audit(), let SQLite
 * recover it, and compare the results. */
[[nodiscard]] int log_recover(const char *directory,
                              uint64_t seq,
                              uint64_t incarnation,
                              uint64_t wal_bytes,
                              struct log_file **ret_file,
                              char **ret_message);

/* Open a sealed log file (fully checkpointed, without a WAL) read-only. */
[[nodiscard]] int log_open_sealed(const char *directory,
                                  uint64_t seq,
                                  uint64_t incarnation,
                                  struct log_file **ret_file,
                                  char **ret_message);

/* Read all entries, verifying checksums and contiguity from head.first_index. Sets f->last_index.
 *
 * @row: called for each entry; the data is valid only during the call. */
[[nodiscard]] int log_read(struct log_file *f,
                           void (*row)(void *arg, const struct replica_entry *e),
                           void *arg,
                           char **ret_message);

#endif
