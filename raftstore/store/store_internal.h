/* Internal state of the on-disk store, and the thread that owns each part.
 *
 * The event loop calls the functions in store.h. The writer thread owns the current log file and
 * commits writes. The maintenance thread owns meta.db; it prepares, seals and removes log files and
 * commits snapshots. Work passes through two queues (loop -> writer -> maintenance) under one
 * mutex, which is never held during I/O. */
#ifndef HOLDFAST_STORE_STORE_INTERNAL_H
#define HOLDFAST_STORE_STORE_INTERNAL_H

#include "raftstore/store/store.h"
#include "raftstore/store/store_log.h"
#include "raftstore/store/store_meta.h"
#include "raftstore/store/wakeup.h"

#include <pthread.h>
#include <sys/queue.h>

/* Types of work queued for the writer thread. */
enum item_type { ITEM_WRITE, ITEM_SNAPSHOT, ITEM_CLUSTER, ITEM_PEER };

struct snapshot_request {
    struct replica_snapshot_info image; /* conf.data is owned. */
    char *path;                         /* Owned. */
    bool drop_log;
    void (*done)(void *arg, int status);
    void *arg;
};

struct store_item {
    STAILQ_ENTRY(store_item) link;
    enum item_type type;
    uint64_t ticket;
    bool set_vote;
    uint64_t term;
    uint64_t voted_for;
    uint64_t truncate_from;
    uint64_t drop_to;
    struct snapshot_request *snapshot; /* ITEM_SNAPSHOT: owned. */
    /* ITEM_CLUSTER: value is the cluster id. ITEM_PEER: number is the peer's node id, and value is
     * the random id of its data directory. */
    uint64_t number, value;
    unsigned frames; /* Upper bound on the WAL frames the write needs. */
    unsigned n_entries;
    struct replica_entry entries[]; /* The entries' data follows the array. */
};
STAILQ_HEAD(store_items, store_item);

/* Types of work queued for the maintenance thread. */
enum job_type {
    JOB_PREPARE,  /* Prepare the next log file. */
    JOB_SEAL,     /* Checkpoint and close `file`, which the job owns. */
    JOB_DROP,     /* Remove files whose entries are at or below `number`. */
    JOB_SNAPSHOT, /* Make a snapshot file current. */
    /* Make a snapshot from the leader current, and drop the log files with a sequence number below
     * `number`. The log writer thread blocks until this job is complete, so that it does not append
     * to the replaced log. */
    JOB_INSTALL,
    JOB_CLUSTER,
    JOB_PEER,
};

struct store_job {
    STAILQ_ENTRY(store_job) link;
    enum job_type type;
    /* JOB_SEAL: the file to seal. JOB_INSTALL: a file to discard, or NULL. */
    struct log_file *file;
    struct snapshot_request *snapshot;
    uint64_t number, value;
    bool current_begun; /* JOB_DROP: the log file being written already holds term and vote. */
    /* JOB_INSTALL: term and vote to store in meta.db, because the log files that held them are
     * dropped. */
    uint64_t term, voted_for;
};
STAILQ_HEAD(store_jobs, store_job);

/* A committed snapshot, queued for reporting on the event loop. */
struct store_done {
    STAILQ_ENTRY(store_done) link;
    struct snapshot_request *snapshot;
    char *path; /* Final path of the snapshot; owned. */
};
STAILQ_HEAD(store_dones, store_done);

#define STORE_SAMPLES 1024

struct store {
    /* Fixed after open. */
    struct store_config config;
    char *directory; /* Owned; config.directory points here. */
    char *spare;     /* Path of the spare WAL; owned. */
    int lock_fd;
    uint64_t incarnation;
    size_t wal_bytes;
    struct wakeup *wakeup; /* Lets the threads wake the event loop. */

    /* Event loop only. */
    struct store_loaded loaded;
    struct replica_entry *entries;      /* Backs loaded.entries; the array and data are owned. */
    struct replica_snapshot_info image; /* The current snapshot; conf.data is owned. */
    char *snapshot_path;                /* NULL = none; owned. */
    struct meta_peer *peers;            /* Owned. */
    unsigned n_peers, n_peers_alloc;
    uint64_t ticket_reported;
    bool posted;  /* Items were queued since the last store_flush(). */
    bool by_loop; /* The event loop is committing a write itself and needs no wake-up. */
    bool failure_reported;

    /* Writer thread only. */
    pthread_t writer;
    struct log_file *current;
    uint64_t next_index; /* Index of the next log entry. */
    uint64_t term, voted_for;

    /* Maintenance thread only; the loop uses these while the threads are stopped. */
    pthread_t maintenance;
    struct meta_db meta_db;
    struct meta meta;

    /* The fields below are protected by `mutex`. */
    pthread_mutex_t mutex;
    pthread_cond_t writer_wake;      /* Signaled for new items and on stop. */
    pthread_cond_t maintenance_wake; /* Signaled for new jobs and on stop. */
    pthread_cond_t writer_reply; /* Signaled when `prepared`, `installed` or `failure` is set. */
    bool threads_run;
    bool writer_stop, maintenance_stop;
    bool writer_busy; /* The writer thread or the loop is processing items. */
    unsigned n_quick; /* Number of consecutive fast commits. */
    /* The event loop commits no write itself before this time, because the disk was slow. */
    uint64_t quick_from_ns;
    uint64_t n_by_loop; /* Transactions committed by the loop. */
    struct store_items items;
    struct store_jobs jobs;
    struct store_dones dones;
    struct log_file *prepared; /* The next log file, once it is ready. */
    bool installed; /* The JOB_INSTALL for which the log writer thread waits is complete. */
    uint64_t ticket_durable;
    char *failure; /* First error message, or NULL; owned. */
    uint64_t n_transactions, n_writes, n_bytes;
    struct buckets commit;
    uint32_t commit_us[STORE_SAMPLES]; /* Ring buffer of recent commit latencies. */
};

/* Record a fatal error, and wake the log writer thread and the event loop. Takes ownership of the
 * message; only the first error is kept. */
void store_fail(struct store *s, char *message);

void store_item_free(struct store_item *item);
void snapshot_request_free(struct snapshot_request *r);

/* Return true if the queued write is small and the disk fast enough for the loop to commit it. The
 * caller holds the mutex. */
bool writer_is_quick(const struct store *s);
/* Process all items queued for the log writer. The caller sets `writer_busy` first. */
void writer_turn(struct store *s);

void *store_writer_run(void *arg); /* Thread entry points; `arg` is the store. */
void *store_maintenance_run(void *arg);
void store_job_post(struct store *s, struct store_job job);

/* Create the next log file and list it in meta.db. Called by the maintenance thread, and when the
 * store is opened. */
[[nodiscard]] int
maintenance_prepare(struct store *s, struct log_file **ret_file, char **ret_message);
/* Checkpoint log file `f`, mark it as sealed (complete, without a WAL) in meta.db, and close it. */
[[nodiscard]] int maintenance_seal(struct store *s, struct log_file *f, char **ret_message);

/* Load and verify the locked directory, remove leftovers and start a new log file, before the
 * threads run. Fills s->meta, s->loaded and s->current. */
[[nodiscard]] int store_load(struct store *s, char **ret_message);

#endif
