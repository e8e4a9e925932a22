#include "tools/gateway/token/password_queue.h"

#include <assert.h>
#include <stdlib.h>

struct password_job {
    TAILQ_ENTRY(password_job) entry;
    struct password_attempt *attempt;
    struct buf peer;
    uint64_t round; /* Jobs run in the order of their rounds. An address has one job per round. */
    LIST_HEAD(, auth_waiter) waiters;
};

struct password_queue {
    uv_loop_t *loop;
    TAILQ_HEAD(, password_job) jobs; /* Sorted by round, starting with the running job. */
    struct password_job *running;    /* NULL = idle. */
    unsigned n_jobs;
    unsigned n_waiters;
    uv_work_t work;
    password_queue_fn *done;
    void (*closed)(void *arg); /* Set by password_queue_close(). */
    void *arg;
};

struct password_queue *password_queue_new(uv_loop_t *loop, password_queue_fn *done, void *arg)
{
    struct password_queue *q = xcalloc(1, sizeof *q);
    *q = (struct password_queue){.loop = loop, .work = {.data = q}, .done = done, .arg = arg};
    TAILQ_INIT(&q->jobs);
    return q;
}

static struct bytes peer_of(const struct password_job *job)
{
    return buf_bytes(&job->peer);
}

/* Remove a job, wake its waiters and free it. */
static void finish(struct password_queue *q, struct password_job *job)
{
    struct auth_waiter *waiter;
    TAILQ_REMOVE(&q->jobs, job, entry);
    q->n_jobs--;
    while ((waiter = LIST_FIRST(&job->waiters)) != NULL) {
        LIST_REMOVE(waiter, entry);
        q->n_waiters--;
        waiter->waits = false;
        waiter->fn(waiter);
    }
    password_attempt_free(job->attempt);
    buf_deinit(&job->peer);
    free(job);
}

static void on_work(uv_work_t *work)
{
    const struct password_queue *q = work->data;
    password_attempt_verify(q->running->attempt);
}

static void on_work_done(uv_work_t *work, int status);

/* Start the next job, or complete the close, unless a job is running. */
static void advance(struct password_queue *q)
{
    if (q->running != NULL)
        return;
    if (q->closed != NULL) {
        void (*closed)(void *) = q->closed;
        void *arg = q->arg;
        free(q);
        closed(arg);
    } else if ((q->running = TAILQ_FIRST(&q->jobs)) != NULL) {
        int rv = uv_queue_work(q->loop, &q->work, on_work, on_work_done);
        assert(rv == 0); /* Fails only for a NULL callback. */
    }
}

static void on_work_done(uv_work_t *work, int status)
{
    struct password_queue *q = work->data;
    (void)status; /* The work is never canceled, so the status is always 0. */
    q->done(q->arg, q->running->attempt, peer_of(q->running));
    finish(q, q->running);
    q->running = NULL;
    advance(q);
}

/* Queue a job in the first round that follows all other jobs of its address.
 * Return: NULL if the queue or the address's share of it is full. */
static struct password_job *add_job(struct password_queue *q, struct bytes peer)
{
    struct password_job *other = TAILQ_FIRST(&q->jobs);
    uint64_t round = other != NULL ? other->round + 1 : 0;
    unsigned n_of_peer = 0;
    for (; other != NULL; other = TAILQ_NEXT(other, entry)) {
        if (bytes_equal(peer_of(other), peer)) {
            round = other->round + 1;
            n_of_peer++;
        }
    }
    if (q->n_jobs == PASSWORD_QUEUE_JOBS_MAX || n_of_peer == PASSWORD_QUEUE_PEER_JOBS_MAX)
        return NULL;
    struct password_job *job = xcalloc(1, sizeof *job);
    job->round = round;
    buf_add(&job->peer, peer.data, peer.size);
    other = TAILQ_FIRST(&q->jobs);
    while (other != NULL && other->round <= round)
        other = TAILQ_NEXT(other, entry);
    if (other != NULL)
        TAILQ_INSERT_BEFORE(other, job, entry);
    else
        TAILQ_INSERT_TAIL(&q->jobs, job, entry);
    q->n_jobs++;
    return job;
}

bool password_queue_add(struct password_queue *queue,
                        struct password_attempt *attempt,
                        struct bytes peer,
                        struct auth_waiter *waiter)
{
    assert(!waiter->waits && queue->closed == NULL);
    struct password_job *job = TAILQ_FIRST(&queue->jobs);
    while (job != NULL && !password_attempt_equal(job->attempt, attempt))
        job = TAILQ_NEXT(job, entry);
    if (queue->n_waiters == PASSWORD_QUEUE_WAITERS_MAX) {
        job = NULL;
    } else if (job == NULL && (job = add_job(queue, peer)) != NULL) {
        job->attempt = attempt;
        attempt = NULL;
    }
    password_attempt_free(attempt);
    if (job == NULL)
        return false;
    waiter->waits = true;
    LIST_INSERT_HEAD(&job->waiters, waiter, entry);
    queue->n_waiters++;
    advance(queue);
    return true;
}

void password_queue_close(struct password_queue *queue, void (*closed)(void *arg))
{
    queue->closed = closed;
    for (struct password_job *job = TAILQ_FIRST(&queue->jobs), *next; job != NULL; job = next) {
        next = TAILQ_NEXT(job, entry);
        if (job != queue->running)
            finish(queue, job);
    }
    advance(queue);
}
