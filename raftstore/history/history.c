/* The queue between the event loop and the history's thread. */
#include "raftstore/history/internal.h"

#include "raftstore/base/log.h"
#include "raftstore/base/memory.h"
#include "raftstore/store/wakeup.h"

#include <pthread.h>
#include <stdlib.h>

#define BATCH_BYTES     (1024u * 1024)
#define QUEUE_BYTES_MAX (64u * 1024 * 1024)
#define TASKS_MAX       32u /* Pending tasks other than batches. */
#define IDLE_FLUSH_NS   (60 * NS_PER_S)
#define STALL_NS        (15 * NS_PER_S)
#define STOP_S          2
#define STEP_OPCODES    1000 /* A search checks this often whether it must stop. */

STAILQ_HEAD(history_tasks, history_task);

struct history {
    size_t queue_bytes_max; /* Constant. */

    /* Used only by the event loop. */
    struct buf batch;
    struct history_position after, last; /* The range of `batch`. */
    uint64_t flushed_ns;                 /* Cluster time. */
    size_t queued_bytes;
    unsigned n_tasks;
    uint64_t progress_mono_ns; /* When a task last completed, or the queue was last empty. */
    struct history_status status;
    struct history_task *jobs_task; /* Owns status.jobs. */
    pthread_t thread;

    pthread_mutex_t mutex; /* Protects the next four fields. */
    pthread_cond_t wake;
    struct history_tasks todo, done;
    struct wakeup *wakeup; /* NULL once the history is stopping. */

    atomic_size_t backlog_bytes; /* The tasks in `todo`. */

    /* Used only by the thread. */
    struct history_db db;
    struct history_task *search;
};

struct history_task *history_task_new(enum history_task_type type, const Hf__Query *query)
{
    struct history_task *t = xcalloc(1, sizeof *t);
    t->type = type;
    arena_init(&t->arena);
    if (query != NULL) {
        t->query = *query;
        t->query.path = pack_binary(arena_copy(&t->arena, pack_bytes(query->path)));
        t->query.credentials = pack_binary(arena_copy(&t->arena, pack_bytes(query->credentials)));
        t->query.find = pack_binary(arena_copy(&t->arena, pack_bytes(query->find)));
    }
    return t;
}

void history_task_free(struct history_task *t)
{
    if (t == NULL)
        return;
    arena_deinit(&t->arena);
    buf_deinit(&t->records);
    free(t);
}

/* The present holds of a search do not count, so that queries cannot displace batches. */
static size_t task_bytes(const struct history_task *t)
{
    return sizeof *t + (t->type == HISTORY_WRITE ? t->records.size : 0);
}

/* ---- The thread ---- */

/* Batches wait behind a search, which therefore stops long before they would be dropped. */
static int search_must_stop(void *arg)
{
    struct history *h = arg;
    h->search->n_steps++;
    return h->search->is_canceled || h->backlog_bytes > h->queue_bytes_max / 2;
}

static void search_until_stopped(struct history *h, struct history_task *t)
{
    struct history_db *d = &h->db;
    h->search = t;
    sqlite3_progress_handler(d->sqlite, STEP_OPCODES, search_must_stop, h);
    search_run(d, t);
    sqlite3_progress_handler(d->sqlite, 0, NULL, NULL);
    t->is_interrupted = d->error == SQLITE_INTERRUPT;
    if (t->is_interrupted)
        d->error = SQLITE_OK; /* The file is intact. */
}

static bool try_task(struct history *h, struct history_task *t)
{
    struct history_db *d = &h->db;
    bool writes = t->type == HISTORY_WRITE || t->type == HISTORY_IMPORT;
    if ((writes && !retention_has_room(d)) || !db_begin(d))
        return false;
    uint64_t wall_ns = t->query.now_ns != 0 ? t->query.now_ns : clock_wall_ns(clock_system());
    d->wall_offset_ns = (int64_t)(wall_ns - t->now_ns);
    d->segments.size = 0;
    if (t->type == HISTORY_WRITE)
        recorder_write(d, t);
    else if (t->type == HISTORY_IMPORT)
        recorder_import(d, t);
    else if (t->type == HISTORY_NEXT_GAP)
        search_next_gap(d, &t->query);
    else if (t->type == HISTORY_SEARCH)
        search_until_stopped(h, t);
    else
        search_run(d, t);
    if (writes)
        retention_enforce(d, t->now_ns);
    /* Every page of an import would make the report read all runs again. */
    if (writes && d->jobs_changed && t->now_ns >= d->import_end_ns)
        jobs_report(d, t);
    t->status.size_bytes = db_used_bytes(d);
    return db_end(d);
}

static void *run_thread(void *arg)
{
    struct history *h = arg;
    pthread_mutex_lock(&h->mutex);
    while (h->wakeup != NULL || !STAILQ_EMPTY(&h->todo)) {
        struct history_task *t = STAILQ_FIRST(&h->todo);
        if (t == NULL) {
            pthread_cond_wait(&h->wake, &h->mutex);
            continue;
        }
        STAILQ_REMOVE_HEAD(&h->todo, link);
        pthread_mutex_unlock(&h->mutex);
        h->backlog_bytes -= task_bytes(t);
        t->status.is_failing = !try_task(h, t);
        t->status.n_gaps = h->db.n_gaps;
        pthread_mutex_lock(&h->mutex);
        STAILQ_INSERT_TAIL(&h->done, t, link);
        if (h->wakeup != NULL)
            wakeup_send(h->wakeup);
    }
    pthread_mutex_unlock(&h->mutex);
    db_close(&h->db);
    return NULL;
}

/* ---- The event loop ---- */

static void complete(struct history *h, struct history_task *t)
{
    h->queued_bytes -= task_bytes(t);
    h->progress_mono_ns = clock_mono_ns(clock_system());
    h->status.n_gaps = t->status.n_gaps;
    if (!t->status.is_failing)
        h->status.size_bytes = t->status.size_bytes;
    if (t->type == HISTORY_WRITE) {
        h->status.is_failing = t->status.is_failing;
    } else {
        h->n_tasks--;
        t->done(t->arg, t);
    }
    if (t->status.jobs == NULL || t->status.is_failing) {
        history_task_free(t);
        return;
    }
    history_task_free(h->jobs_task);
    buf_deinit(&t->records);
    h->jobs_task = t;
    h->status.jobs = t->status.jobs;
    h->status.n_jobs = t->status.n_jobs;
}

static struct history_task *take_done(struct history *h)
{
    pthread_mutex_lock(&h->mutex);
    struct history_task *t = STAILQ_FIRST(&h->done);
    if (t != NULL)
        STAILQ_REMOVE_HEAD(&h->done, link);
    pthread_mutex_unlock(&h->mutex);
    return t;
}

static void on_wakeup(void *arg)
{
    for (struct history_task *t; (t = take_done(arg)) != NULL;)
        complete(arg, t);
}

static void enqueue(struct history *h, uint64_t now_ns, struct history_task *t)
{
    t->after = h->after;
    t->last = h->last;
    t->now_ns = MAX(now_ns, h->last.stamp_ns);
    if (h->queued_bytes == 0)
        h->progress_mono_ns = clock_mono_ns(clock_system());
    h->queued_bytes += task_bytes(t);
    h->backlog_bytes += task_bytes(t);
    pthread_mutex_lock(&h->mutex);
    STAILQ_INSERT_TAIL(&h->todo, t, link);
    pthread_mutex_unlock(&h->mutex);
    pthread_cond_signal(&h->wake);
}

void history_flush(struct history *h, uint64_t now_ns, bool always)
{
    if (!always && h->batch.size == 0 && !h->status.is_failing &&
        now_ns < h->flushed_ns + IDLE_FLUSH_NS)
        return;
    if (h->queued_bytes < h->queue_bytes_max) {
        struct history_task *t = history_task_new(HISTORY_WRITE, NULL);
        t->records = h->batch;
        h->batch = BUF_INIT;
        enqueue(h, now_ns, t);
    } else {
        LOG_WARN_LIMITED("history records dropped", "why=\"the disk is too slow\"");
        h->status.is_failing = true;
        buf_deinit(&h->batch);
    }
    h->after = h->last;
    h->flushed_ns = now_ns;
}

void history_add(struct history *h, uint64_t index, const struct lock_record *record)
{
    history_append(&h->batch, index, record);
}

void history_add_clock(struct history *h, uint64_t index, uint64_t stamp_ns, uint64_t wall_ns)
{
    history_add(h, index, &(struct lock_record){.start_ns = stamp_ns, .end_ns = wall_ns});
}

void history_add_outage(struct history *h, uint64_t index, uint64_t stamp_ns, uint64_t duration_ms)
{
    history_add(h, index, &(struct lock_record){.end_ns = stamp_ns, .run_ms = duration_ms});
}

void history_advance(struct history *h, struct history_position to)
{
    h->last = to;
    if (h->batch.size >= BATCH_BYTES)
        history_flush(h, to.stamp_ns, true);
}

void history_skip(struct history *h, struct history_position to)
{
    if (h->last.index > h->after.index)
        history_flush(h, h->last.stamp_ns, true);
    h->after = h->last = to;
    history_flush(h, to.stamp_ns, true);
}

bool history_is_busy(const struct history *h)
{
    return h->n_tasks >= TASKS_MAX;
}

void history_submit(struct history *h, uint64_t now_ns, struct history_task *task)
{
    history_flush(h, now_ns, true);
    h->n_tasks++;
    enqueue(h, now_ns, task);
}

struct history_status history_status(const struct history *h)
{
    struct history_status s = h->status;
    s.is_failing |=
        h->queued_bytes > 0 && clock_mono_ns(clock_system()) - h->progress_mono_ns > STALL_NS;
    return s;
}

static void history_free(struct history *h)
{
    for (struct history_task *t; (t = take_done(h)) != NULL;)
        history_task_free(t);
    history_task_free(h->jobs_task);
    wakeup_free(h->wakeup);
    pthread_mutex_destroy(&h->mutex);
    pthread_cond_destroy(&h->wake);
    free((void *)(uintptr_t)h->db.config.directory);
    free(h->db.path);
    free(h);
}

int history_start(uv_loop_t *loop, const struct history_config *config, struct history **ret)
{
    struct history *h = xcalloc(1, sizeof *h);
    h->queue_bytes_max = (size_t)memory_scale(QUEUE_BYTES_MAX, config->memory_bytes);
    h->db.config = *config;
    h->db.config.directory = xstrdup(config->directory);
    h->db.path = xasprintf("%s/history.db", config->directory);
    STAILQ_INIT(&h->todo);
    STAILQ_INIT(&h->done);
    pthread_mutex_init(&h->mutex, NULL);
    pthread_cond_init(&h->wake, NULL);
    int error = wakeup_new(loop, on_wakeup, h, &h->wakeup);
    if (error == 0)
        error = -pthread_create(&h->thread, NULL, run_thread, h);
    if (error == 0)
        *ret = h;
    else
        history_free(h);
    return error;
}

void history_stop(struct history *h)
{
    struct timespec deadline;
    if (h == NULL)
        return;
    history_flush(h, h->last.stamp_ns, true);
    pthread_mutex_lock(&h->mutex);
    wakeup_free(h->wakeup);
    h->wakeup = NULL;
    pthread_mutex_unlock(&h->mutex);
    pthread_cond_signal(&h->wake);
    (void)clock_gettime(CLOCK_REALTIME, &deadline);
    deadline.tv_sec += STOP_S;
    if (pthread_timedjoin_np(h->thread, NULL, &deadline) == 0)
        history_free(h);
    else
        (void)pthread_detach(h->thread);
}
