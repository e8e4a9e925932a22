#include "raftstore/store/store.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "raftstore/base/buf.h"
#include "raftstore/store/store_files.h"
#include "raftstore/store/store_internal.h"

#define LOG_FILE_BYTES_DEFAULT (8u * 1024u * 1024u)
#define LOG_FILE_BYTES_MIN     (256u * 1024u)

void snapshot_request_free(struct snapshot_request *r)
{
    if (r == NULL)
        return;
    free((void *)(uintptr_t)r->image.conf.data);
    free(r->path);
    free(r);
}

void store_item_free(struct store_item *item)
{
    snapshot_request_free(item->snapshot);
    free(item);
}

void store_fail(struct store *s, char *message)
{
    pthread_mutex_lock(&s->mutex);
    bool first = s->failure == NULL;
    if (first)
        s->failure = message;
    pthread_cond_broadcast(&s->writer_reply);
    pthread_mutex_unlock(&s->mutex);
    if (first)
        wakeup_send(s->wakeup);
    else
        free(message);
}

/* On the event loop, record a committed snapshot as current and run its callback. */
static void take_done(struct store *s, struct store_done *d)
{
    struct snapshot_request *r = d->snapshot;
    free((void *)(uintptr_t)s->image.conf.data);
    free(s->snapshot_path);
    s->image = r->image;
    s->snapshot_path = d->path;
    r->image.conf = (struct bytes){0};
    free(d);
    if (r->done != NULL)
        r->done(r->arg, 0);
    snapshot_request_free(r);
}

/* On the event loop, deliver the threads' results. The callbacks may do anything except close the
 * store. */
static void on_wakeup(void *arg)
{
    struct store *s = arg;
    if (s->failure_reported)
        return;
    struct store_dones dones = STAILQ_HEAD_INITIALIZER(dones);
    pthread_mutex_lock(&s->mutex);
    uint64_t ticket = s->ticket_durable;
    const char *failure = s->failure; /* Never changes again once set. */
    STAILQ_CONCAT(&dones, &s->dones);
    pthread_mutex_unlock(&s->mutex);
    if (ticket > s->ticket_reported) {
        s->ticket_reported = ticket;
        s->config.on_persisted(s->config.arg, ticket);
    }
    while (!STAILQ_EMPTY(&dones)) {
        struct store_done *d = STAILQ_FIRST(&dones);
        STAILQ_REMOVE_HEAD(&dones, link);
        take_done(s, d);
    }
    if (failure != NULL) {
        s->failure_reported = true;
        s->config.on_failed(s->config.arg, failure);
    }
}

static struct store *store_new(const struct store_config *config)
{
    struct store *s = xcalloc(1, sizeof *s);
    s->config = *config;
    s->directory = xstrdup(config->directory);
    s->config.directory = s->directory;
    s->spare = files_path(s->directory, "spare-wal");
    s->lock_fd = -1;
    size_t bytes = config->log_file_bytes != 0 ? config->log_file_bytes : LOG_FILE_BYTES_DEFAULT;
    s->wal_bytes = bytes > LOG_FILE_BYTES_MIN ? bytes : LOG_FILE_BYTES_MIN;
    STAILQ_INIT(&s->items);
    STAILQ_INIT(&s->jobs);
    STAILQ_INIT(&s->dones);
    pthread_mutex_init(&s->mutex, NULL);
    pthread_cond_init(&s->writer_wake, NULL);
    pthread_cond_init(&s->maintenance_wake, NULL);
    pthread_cond_init(&s->writer_reply, NULL);
    return s;
}

/* Free the store. The threads must have exited. */
static void store_free(struct store *s)
{
    store_loaded_free(s);
    log_close(s->current);
    log_close(s->prepared);
    meta_close(&s->meta_db);
    meta_deinit(&s->meta);
    while (!STAILQ_EMPTY(&s->dones)) {
        struct store_done *d = STAILQ_FIRST(&s->dones);
        STAILQ_REMOVE_HEAD(&s->dones, link);
        snapshot_request_free(d->snapshot);
        free(d->path);
        free(d);
    }
    free((void *)(uintptr_t)s->image.conf.data);
    free(s->snapshot_path);
    free(s->peers);
    free(s->failure);
    wakeup_free(s->wakeup);
    if (s->lock_fd >= 0)
        (void)close(s->lock_fd); /* Releases the directory lock. */
    pthread_cond_destroy(&s->writer_reply);
    pthread_cond_destroy(&s->maintenance_wake);
    pthread_cond_destroy(&s->writer_wake);
    pthread_mutex_destroy(&s->mutex);
    free(s->spare);
    free(s->directory);
    free(s);
}

static int start_threads(struct store *s, char **ret_message)
{
    int rc = pthread_create(&s->maintenance, NULL, store_maintenance_run, s);
    if (rc == 0) {
        rc = pthread_create(&s->writer, NULL, store_writer_run, s);
        if (rc != 0) {
            pthread_mutex_lock(&s->mutex);
            s->maintenance_stop = true;
            pthread_cond_broadcast(&s->maintenance_wake);
            pthread_mutex_unlock(&s->mutex);
            (void)pthread_join(s->maintenance, NULL);
        }
    }
    if (rc != 0)
        return fail_with(-rc, s->directory, "cannot start a thread", ret_message);
    s->threads_run = true;
    if (s->prepared == NULL)
        store_job_post(s, (struct store_job){.type = JOB_PREPARE});
    return 0;
}

int store_open(const struct store_config *config,
               struct store **ret_store,
               const struct store_loaded **ret_loaded,
               char **ret_message)
{
    sql_configure();
    struct store *s = store_new(config);
    int error = wakeup_new(config->loop, on_wakeup, s, &s->wakeup);
    if (error != 0)
        error = fail_with(error, s->directory, "cannot open", ret_message);
    if (error == 0)
        error = files_lock_directory(s->directory, &s->lock_fd, ret_message);
    if (error == 0)
        error = store_load(s, ret_message);
    if (error == 0)
        error = start_threads(s, ret_message);
    if (error != 0) {
        store_free(s);
        return error;
    }
    *ret_store = s;
    *ret_loaded = &s->loaded;
    return 0;
}

void store_loaded_free(struct store *s)
{
    for (unsigned i = 0; i < s->loaded.n_entries; i++)
        free((void *)(uintptr_t)s->entries[i].data.data);
    free(s->entries);
    s->entries = NULL;
    s->loaded.entries = NULL;
    s->loaded.n_entries = 0;
}

static void post_item(struct store *s, struct store_item *item)
{
    pthread_mutex_lock(&s->mutex);
    STAILQ_INSERT_TAIL(&s->items, item, link);
    pthread_mutex_unlock(&s->mutex);
    s->posted = true;
}

bool store_flush(struct store *s, bool may_block)
{
    if (!s->posted)
        return false;
    s->posted = false;
    pthread_mutex_lock(&s->mutex);
    bool here = may_block && writer_is_quick(s);
    bool wake = !here && !s->writer_busy && !STAILQ_EMPTY(&s->items);
    s->writer_busy |= here;
    pthread_mutex_unlock(&s->mutex);
    /* Signal after unlocking the mutex, or the writer thread would wake only to block on it. */
    if (wake)
        pthread_cond_signal(&s->writer_wake);
    if (!here)
        return false;
    s->by_loop = true;
    writer_turn(s);
    s->by_loop = false;
    on_wakeup(s);
    return true;
}

void store_write(struct store *s, const struct replica_write *w)
{
    size_t data_bytes = 0;
    for (unsigned i = 0; i < w->n_entries; i++)
        data_bytes += w->entries[i].data.size;
    struct store_item *item =
        xmalloc(sizeof *item + w->n_entries * sizeof *item->entries + data_bytes);
    *item = (struct store_item){.type = ITEM_WRITE,
                                .ticket = w->ticket,
                                .set_vote = w->set_vote,
                                .term = w->term,
                                .voted_for = w->voted_for,
                                .truncate_from = w->truncate_from,
                                .drop_to = w->drop_to,
                                .n_entries = w->n_entries};
    uint8_t *at = (uint8_t *)(item->entries + w->n_entries);
    for (unsigned i = 0; i < w->n_entries; i++) {
        struct replica_entry *e = &item->entries[i];
        *e = w->entries[i];
        e->data.data = at;
        if (e->data.size > 0)
            memcpy(at, w->entries[i].data.data, e->data.size);
        at += e->data.size;
        item->frames += log_frames_of(e->data.size);
    }
    post_item(s, item);
}

static void post_number(struct store *s, enum item_type type, uint64_t number, uint64_t value)
{
    struct store_item *item = xcalloc(1, sizeof *item);
    item->type = type;
    item->number = number;
    item->value = value;
    post_item(s, item);
}

void store_set_cluster_id(struct store *s, uint64_t cluster_id)
{
    s->loaded.cluster_id = cluster_id;
    post_number(s, ITEM_CLUSTER, 0, cluster_id);
}

uint64_t store_peer_incarnation(const struct store *s, uint64_t node_id)
{
    for (unsigned i = 0; i < s->n_peers; i++)
        if (s->peers[i].node_id == node_id)
            return s->peers[i].incarnation;
    return 0;
}

void store_set_peer_incarnation(struct store *s, uint64_t node_id, uint64_t incarnation)
{
    unsigned i = 0;
    while (i < s->n_peers && s->peers[i].node_id != node_id)
        i++;
    if (i == s->n_peers) {
        ARRAY_RESERVE(s->peers, s->n_peers, s->n_peers_alloc);
        s->n_peers++;
    }
    s->peers[i] = (struct meta_peer){node_id, incarnation};
    post_number(s, ITEM_PEER, node_id, incarnation);
}

void store_snapshot_temp_path(
    struct store *s, uint64_t index, bool incoming, char *out, size_t size)
{
    (void)snprintf(out, size, "%s/%s-%llu.db", s->directory, incoming ? "incoming" : "image",
                   (unsigned long long)index);
}

void store_snapshot_commit(struct store *s,
                           const struct replica_snapshot_info *snapshot,
                           const char *path,
                           bool drop_log,
                           void (*done)(void *arg, int status),
                           void *arg)
{
    struct snapshot_request *r = xcalloc(1, sizeof *r);
    r->image = *snapshot;
    r->image.conf.data =
        snapshot->conf.size > 0 ? xmemdup(snapshot->conf.data, snapshot->conf.size) : NULL;
    r->path = xstrdup(path);
    r->drop_log = drop_log;
    r->done = done;
    r->arg = arg;
    struct store_item *item = xcalloc(1, sizeof *item);
    item->type = ITEM_SNAPSHOT;
    item->snapshot = r;
    post_item(s, item);
}

bool store_snapshot(const struct store *s,
                    struct replica_snapshot_info *ret_snapshot,
                    const char **ret_path)
{
    if (s->image.index == 0)
        return false;
    *ret_snapshot = s->image;
    *ret_path = s->snapshot_path;
    return true;
}

static int compare_u32(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;
    return (x > y) - (x < y);
}

struct store_stats store_stats(struct store *s)
{
    uint32_t us[STORE_SAMPLES];
    pthread_mutex_lock(&s->mutex);
    struct store_stats stats = {
        .transactions = s->n_transactions, .writes = s->n_writes, .bytes = s->n_bytes};
    memcpy(us, s->commit_us, sizeof us);
    pthread_mutex_unlock(&s->mutex);
    size_t n = stats.transactions < STORE_SAMPLES ? (size_t)stats.transactions : STORE_SAMPLES;
    if (n > 0) {
        qsort(us, n, sizeof *us, compare_u32);
        stats.commit_p50_us = us[n / 2];
        stats.commit_p99_us = us[n * 99 / 100];
        stats.commit_max_us = us[n - 1];
    }
    struct statvfs fs;
    if (statvfs(s->directory, &fs) == 0) {
        stats.free_bytes = (uint64_t)fs.f_bavail * fs.f_frsize;
        stats.size_bytes = (uint64_t)fs.f_blocks * fs.f_frsize;
    }
    return stats;
}

void store_metrics(struct store *s, struct store_metrics *ret)
{
    pthread_mutex_lock(&s->mutex);
    *ret = (struct store_metrics){
        .commit = s->commit, .writes = s->n_writes, .bytes = s->n_bytes, .by_loop = s->n_by_loop};
    pthread_mutex_unlock(&s->mutex);
}

/* Let both threads finish their queues, and join them. The writer thread goes first, because it
 * queues jobs for the maintenance thread. */
static void stop_threads(struct store *s)
{
    pthread_mutex_lock(&s->mutex);
    s->writer_stop = true;
    pthread_cond_broadcast(&s->writer_wake);
    pthread_mutex_unlock(&s->mutex);
    (void)pthread_join(s->writer, NULL);
    pthread_mutex_lock(&s->mutex);
    s->maintenance_stop = true;
    pthread_cond_broadcast(&s->maintenance_wake);
    pthread_mutex_unlock(&s->mutex);
    (void)pthread_join(s->maintenance, NULL);
}

/* Stop the threads so that the caller can use their state. Return: -EIO if the store has failed. */
static int end_threads(struct store *s, char **ret_message)
{
    stop_threads(s);
    s->threads_run = s->writer_stop = s->maintenance_stop = false;
    if (s->failure == NULL)
        return 0;
    *ret_message = xstrdup(s->failure);
    return -EIO;
}

int store_bootstrap_from_snapshot(struct store *s,
                                  uint64_t node_id,
                                  uint64_t cluster_id,
                                  const struct replica_snapshot_info *snapshot,
                                  const char *path,
                                  char **ret_message)
{
    int error = end_threads(s, ret_message);
    if (error != 0)
        return error;
    char *place = files_snapshot_path(s->directory, snapshot->index);
    error = files_rename(path, place, ret_message);
    free(place);
    if (error == 0)
        error = files_sync(s->directory, ret_message);
    if (error != 0)
        return error;
    /* Store the ids and the snapshot in one transaction. Until it commits, the directory counts as
     * uninitialized and the snapshot file as a leftover. */
    meta_set_snapshot(&s->meta, snapshot);
    s->meta.base_term = snapshot->term;
    s->meta.node_id = node_id;
    s->meta.cluster_id = cluster_id;
    return meta_save(&s->meta_db, &s->meta, ret_message);
}

int store_initialise(struct store *s,
                     uint64_t node_id,
                     uint64_t cluster_id,
                     const struct replica_entry *entries,
                     unsigned n_entries,
                     char **ret_message)
{
    int error = end_threads(s, ret_message); /* The threads are restarted below. */
    if (error != 0)
        return error;
    if (n_entries > 0) {
        struct log_file *f = s->current;
        f->head.first_index = entries[0].index;
        f->head_dirty = true;
        error = log_begin(f, ret_message);
        for (unsigned i = 0; i < n_entries && error == 0; i++)
            error = log_insert(f, &entries[i], ret_message);
        if (error == 0)
            error = log_commit(f, ret_message);
        s->next_index = f->last_index + 1;
    }
    /* Set the node id last, so that the directory still counts as uninitialized after an earlier
     * crash. */
    s->meta.node_id = s->loaded.node_id = node_id;
    s->meta.cluster_id = s->loaded.cluster_id = cluster_id;
    if (error == 0)
        error = meta_save(&s->meta_db, &s->meta, ret_message);
    if (error == 0)
        error = start_threads(s, ret_message);
    return error;
}

void store_close(struct store *s)
{
    if (s == NULL)
        return;
    if (s->threads_run)
        stop_threads(s);
    /* Seal the log file (checkpoint it and remove its WAL), so that later corruption cannot be
     * mistaken for a torn write. */
    if (s->failure == NULL && s->current != NULL && s->current->head.first_index != 0) {
        struct log_file *f = s->current;
        char *message = NULL;
        s->current = NULL;
        (void)maintenance_seal(s, f, &message); /* On failure, the next open recovers the file. */
        free(message);
    }
    store_free(s);
}
