/* The store's writer thread: commits queued writes to the current log file in batches. */
#include "raftstore/store/store_internal.h"

#include <assert.h>
#include <stdlib.h>

#include "raftstore/base/buf.h"
#include "raftstore/base/clock.h"

/* Limit on the WAL frames (pages) of one transaction. A long queue is split, so that a transaction
 * neither uses much memory nor outgrows the WAL. */
#define TRANSACTION_FRAMES_MAX 512u

/* The event loop may commit a write of up to QUICK_FRAMES itself after QUICK_COMMITS consecutive
 * commits within QUICK_US each. If such a commit exceeds QUICK_LONG_NS, the loop leaves commits to
 * the writer thread for QUICK_REST_NS, so that a disk that hangs occasionally rarely blocks the
 * loop. */
#define QUICK_US      500u
#define QUICK_COMMITS 100u
#define QUICK_FRAMES  8u
#define QUICK_LONG_NS (10 * NS_PER_MS)
#define QUICK_REST_NS (60 * NS_PER_S)

/* Switch to the next prepared log file. Return: the previous file, or NULL if the store failed
 * during the wait. */
static struct log_file *next_file(struct store *s)
{
    pthread_mutex_lock(&s->mutex);
    while (s->prepared == NULL && s->failure == NULL)
        pthread_cond_wait(&s->writer_reply, &s->mutex);
    struct log_file *next = s->failure == NULL ? s->prepared : NULL;
    if (next != NULL)
        s->prepared = NULL;
    pthread_mutex_unlock(&s->mutex);
    if (next == NULL)
        return NULL;
    struct log_file *old = s->current;
    s->current = next;
    return old;
}

/* Switch to a new log file unless the current one has room for `frames`. An empty file accepts any
 * write; its WAL then grows beyond the preallocated size. */
static bool make_room(struct store *s, unsigned frames)
{
    struct log_file *f = s->current;
    if (f->head.first_index == 0 || f->frames + frames + LOG_FRAMES_BASE <= f->frames_prepared)
        return true;
    struct log_file *old = next_file(s);
    if (old == NULL)
        return false;
    /* Seal (checkpoint and close) the old log file first, so that the next file can reuse its
     * WAL. */
    store_job_post(s, (struct store_job){.type = JOB_SEAL, .file = old});
    store_job_post(s, (struct store_job){.type = JOB_PREPARE});
    return true;
}

/* Set first index, term and vote in the current log file's header, unless they are already set. */
static void begin_file(struct store *s)
{
    struct log_file *f = s->current;
    if (f->head.first_index != 0)
        return;
    f->head.first_index = s->next_index;
    f->head.term = s->term;
    f->head.voted_for = s->voted_for;
    f->last_index = s->next_index - 1;
    f->head_dirty = true;
}

static int do_truncate(struct store *s, uint64_t from, char **ret_message)
{
    struct log_file *f = s->current;
    if (from >= s->next_index)
        return 0;
    s->next_index = from;
    if (from < f->head.first_index) { /* Supersedes the entries in older files; see store_log.h. */
        f->head.first_index = from;
        f->head_dirty = true;
    }
    return log_cut(f, from, ret_message);
}

[[nodiscard]] static int
do_write(struct store *s, const struct store_item *item, char **ret_message)
{
    struct log_file *f = s->current;
    int error = 0;
    begin_file(s);
    if (item->set_vote) {
        s->term = f->head.term = item->term;
        s->voted_for = f->head.voted_for = item->voted_for;
        f->head_dirty = true;
    }
    if (item->truncate_from != 0)
        error = do_truncate(s, item->truncate_from, ret_message);
    for (unsigned i = 0; i < item->n_entries && error == 0; i++) {
        assert(item->entries[i].index == s->next_index); /* The replica never leaves gaps. */
        error = log_insert(f, &item->entries[i], ret_message);
        s->next_index++;
    }
    return error;
}

/* Update the disk speed estimate after a commit. The caller holds the mutex. */
static void update_disk_speed(struct store *s, uint64_t now_ns, uint64_t took_ns)
{
    s->n_quick = took_ns <= QUICK_US * NS_PER_US ? s->n_quick + 1 : 0;
    if (s->by_loop && took_ns > QUICK_LONG_NS)
        s->quick_from_ns = now_ns + QUICK_REST_NS;
    s->n_by_loop += s->by_loop;
}

static void publish(struct store *s, uint64_t ticket, unsigned n, uint64_t bytes, uint64_t began_ns)
{
    uint64_t now_ns = clock_mono_ns(clock_system()), took_ns = now_ns - began_ns;
    pthread_mutex_lock(&s->mutex);
    update_disk_speed(s, now_ns, took_ns);
    bool wake = false;
    if (s->failure == NULL && ticket > s->ticket_durable) {
        s->ticket_durable = ticket;
        wake = !s->by_loop;
    }
    s->commit_us[s->n_transactions++ % STORE_SAMPLES] = (uint32_t)(took_ns / NS_PER_US);
    buckets_add(&s->commit, took_ns);
    s->n_writes += n;
    s->n_bytes += bytes;
    pthread_mutex_unlock(&s->mutex);
    if (wake)
        wakeup_send(s->wakeup);
}

/* Return true if the write changes neither vote nor entries, and so needs no transaction. */
static bool is_empty(const struct store_item *item)
{
    return !item->set_vote && item->truncate_from == 0 && item->n_entries == 0;
}

/* Commit as many writes from the front of the list as fit in one transaction.
 * Return: false if the store failed. */
[[nodiscard]] static bool commit_some(struct store *s, struct store_items *items)
{
    struct store_item *first = STAILQ_FIRST(items);
    if (!make_room(s, first->frames))
        return false;
    uint64_t started_ns = clock_mono_ns(clock_system());
    unsigned room = s->current->frames_prepared - s->current->frames;
    unsigned limit = room < TRANSACTION_FRAMES_MAX ? room : TRANSACTION_FRAMES_MAX;
    unsigned frames = LOG_FRAMES_BASE, n = 0;
    uint64_t ticket = 0, bytes = 0, drop_to = 0;
    bool changed = false;
    char *message = NULL;
    int error = 0;
    struct store_item *item;
    while (error == 0 && (item = STAILQ_FIRST(items)) != NULL && item->type == ITEM_WRITE &&
           (n == 0 || frames + item->frames <= limit)) {
        if (!is_empty(item)) {
            if (!changed)
                error = log_begin(s->current, &message);
            changed = true;
            if (error == 0)
                error = do_write(s, item, &message);
        }
        frames += item->frames;
        n++;
        ticket = item->ticket;
        drop_to = item->drop_to > drop_to ? item->drop_to : drop_to;
        for (unsigned i = 0; i < item->n_entries; i++)
            bytes += item->entries[i].data.size;
        STAILQ_REMOVE_HEAD(items, link);
        store_item_free(item);
    }
    if (error == 0 && changed)
        error = log_commit(s->current, &message);
    if (error != 0) {
        store_fail(s, message);
        return false;
    }
    publish(s, ticket, n, bytes, started_ns);
    if (drop_to != 0)
        store_job_post(s, (struct store_job){.type = JOB_DROP,
                                             .number = drop_to,
                                             .current_begun = s->current->head.first_index != 0});
    return true;
}

/* Replace the log with a received snapshot. Switch to a new file, then wait while the maintenance
 * thread commits the snapshot, file list and term in one meta.db transaction. Before that commit
 * the old log is valid and the new file is unused; after it the old files are unreferenced. */
[[nodiscard]] static bool install(struct store *s, struct snapshot_request *r)
{
    struct log_file *old = NULL;
    bool switched = s->current->head.first_index != 0;
    if (switched && (old = next_file(s)) == NULL) {
        snapshot_request_free(r);
        return false;
    }
    s->next_index = r->image.index + 1;
    pthread_mutex_lock(&s->mutex);
    s->installed = false;
    pthread_mutex_unlock(&s->mutex);
    store_job_post(s, (struct store_job){.type = JOB_INSTALL,
                                         .file = old,
                                         .snapshot = r,
                                         .number = s->current->head.seq,
                                         .term = s->term,
                                         .voted_for = s->voted_for});
    if (switched)
        store_job_post(s, (struct store_job){.type = JOB_PREPARE});
    pthread_mutex_lock(&s->mutex);
    while (!s->installed && s->failure == NULL)
        pthread_cond_wait(&s->writer_reply, &s->mutex);
    bool ok = s->failure == NULL;
    pthread_mutex_unlock(&s->mutex);
    return ok;
}

static bool forward_item(struct store *s, struct store_item *item)
{
    bool ok = true;
    struct snapshot_request *r = item->snapshot;
    item->snapshot = NULL;
    if (item->type == ITEM_SNAPSHOT && r->drop_log)
        ok = install(s, r);
    else if (item->type == ITEM_SNAPSHOT)
        store_job_post(s, (struct store_job){.type = JOB_SNAPSHOT, .snapshot = r});
    else
        store_job_post(s,
                       (struct store_job){.type = item->type == ITEM_PEER ? JOB_PEER : JOB_CLUSTER,
                                          .number = item->number,
                                          .value = item->value});
    store_item_free(item);
    return ok;
}

static bool disk_is_quick(const struct store *s)
{
    return s->config.always_quick ||
           (s->n_quick >= QUICK_COMMITS && clock_mono_ns(clock_system()) >= s->quick_from_ns);
}

/* Return true if the event loop may commit the queued write itself: it is the only item, it is
 * small, and the disk has been fast. Truncations are excluded because they may delete many rows,
 * and so are writes that would wait for a new log file. */
bool writer_is_quick(const struct store *s)
{
    const struct store_item *item = STAILQ_FIRST(&s->items);
    const struct log_file *f = s->current;
    return !s->writer_busy && s->failure == NULL && item != NULL &&
           STAILQ_NEXT(item, link) == NULL && item->type == ITEM_WRITE &&
           item->truncate_from == 0 && item->frames <= QUICK_FRAMES &&
           f->frames + item->frames + LOG_FRAMES_BASE <= f->frames_prepared && disk_is_quick(s);
}

void writer_turn(struct store *s)
{
    struct store_items items = STAILQ_HEAD_INITIALIZER(items);
    pthread_mutex_lock(&s->mutex);
    STAILQ_CONCAT(&items, &s->items);
    bool ok = s->failure == NULL;
    pthread_mutex_unlock(&s->mutex);
    while (!STAILQ_EMPTY(&items)) {
        struct store_item *item = STAILQ_FIRST(&items);
        if (ok && item->type == ITEM_WRITE) {
            ok = commit_some(s, &items);
            continue;
        }
        STAILQ_REMOVE_HEAD(&items, link);
        if (ok)
            ok = forward_item(s, item);
        else
            store_item_free(item);
    }
    pthread_mutex_lock(&s->mutex);
    s->writer_busy = false;
    pthread_mutex_unlock(&s->mutex);
}

void *store_writer_run(void *arg)
{
    struct store *s = arg;
    for (;;) {
        pthread_mutex_lock(&s->mutex);
        while (s->writer_busy || (STAILQ_EMPTY(&s->items) && !s->writer_stop))
            pthread_cond_wait(&s->writer_wake, &s->mutex);
        bool stop = STAILQ_EMPTY(&s->items);
        s->writer_busy = !stop;
        pthread_mutex_unlock(&s->mutex);
        if (stop)
            return NULL;
        writer_turn(s);
    }
}
