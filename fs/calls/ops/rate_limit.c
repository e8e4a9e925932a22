#include "fs/calls/ops/rate_limit.h"

#include "fs/calls/ops/flock_fcntl.h"
#include "fs/calls/ops/state.h"
#include "fs/host/sys/pending_signal.h"
#include "fs/state/fuse/reply.h"
#include "fs/state/fuse/request_id.h"
#include "fs/state/fuse/request_progress.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/log.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>

/* Maximum number of users tracked.  If more are active within one refill period, some can exceed
 * the rate limit. */
#define UIDS_MAX 4096

#define CALLS_PER_TURN 64u /* Maximum delayed calls run per user and loop iteration. */

/* A flock or fcntl call. */
struct lock_call {
    fuse_req_t req; /* NULL after an interrupt: only the queue position remains. */
    uint64_t unique;
    pid_t thread;
    fuse_ino_t ino;
    struct fuse_file_info fi;
    int flock_op;      /* 0 for fcntl. */
    struct flock lock; /* For fcntl. */
    bool blocking;
    bool interrupted;       /* The call is in user_queue.interrupted. */
    uint64_t place_mono_ns; /* If `req` is NULL: when the queue position expires. */
    struct user_queue *queue;
    TAILQ_ENTRY(lock_call) link;
    LIST_ENTRY(lock_call) in_interrupted;
};

/* The delayed calls of one user.  Exists only while there are any. */
struct user_queue {
    uid_t uid;
    struct user_rate *rate;
    TAILQ_HEAD(, lock_call) calls;
    LIST_HEAD(, lock_call) interrupted; /* A subset of `calls`. */
    uint64_t n_calls;
    uv_timer_t timer;
    UT_hash_handle hh;
};

struct user_rate {
    struct fs *fs;
    struct rate_table *table;     /* Token buckets by uid. */
    struct user_queue *queues;    /* Hash table by uid. */
    struct fuse_lowlevel_ops ops; /* The wrapped handlers. */
};

static uint64_t now_ns(void)
{
    return clock_mono_ns(clock_system());
}

static struct user_rate *user_rate_of(fuse_req_t req)
{
    const struct fs *fs = fuse_req_userdata(req);
    return fs->ops->rate;
}

static struct user_queue *queue_find(const struct user_rate *rate, uid_t uid)
{
    struct user_queue *q;
    HASH_FIND(hh, rate->queues, &uid, sizeof uid, q);
    return q;
}

static bool take_token(struct user_rate *rate, uid_t uid)
{
    return rate_take(rate->table, bytes_of(&uid, sizeof uid), now_ns(), NULL);
}

static uint64_t token_wait_ns(const struct user_rate *rate, uid_t uid)
{
    return rate_wait_ns(rate->table, bytes_of(&uid, sizeof uid), now_ns());
}

bool user_rate_allows(struct user_rate *rate, uid_t uid)
{
    /* The user's delayed calls get tokens first; otherwise a loop of new requests could starve
     * them. */
    if (rate == NULL || (queue_find(rate, uid) == NULL && take_token(rate, uid)))
        return true;
    rate->fs->fuse.stats.n_rate_limited++;
    LOG_WARN_LIMITED(
        "a user exceeds the rate= limit; that user's lock requests are delayed or refused",
        "uid=%u", uid);
    return false;
}

/* Return true while a restarted daemon replays requests. Such a request has already passed the
 * limit, unless it is marked as delayed. Its command may be in flight, so it must be neither
 * delayed nor refused. */
static bool is_replay(const struct fs *fs)
{
    return fs->pending_commands != NULL;
}

/* ---- flock and fcntl ---- */

static void call_run(struct user_rate *rate, struct lock_call *c)
{
    rate->fs->fuse.current.unique = c->unique;
    if (c->flock_op != 0)
        rate->ops.flock(c->req, c->ino, &c->fi, c->flock_op);
    else
        rate->ops.setlk(c->req, c->ino, &c->fi, &c->lock, c->blocking);
}

static void call_fail(struct lock_call *c, int error)
{
    fuse_req_interrupt_func(c->req, NULL, NULL);
    (void)fs_reply_err(c->req, error); /* Fails only if the mount is gone. */
    c->req = NULL;
}

static void call_dequeue(struct lock_call *c)
{
    TAILQ_REMOVE(&c->queue->calls, c, link);
    c->queue->n_calls--;
    if (c->interrupted)
        LIST_REMOVE(c, in_interrupted);
}

static void on_queue_closed(uv_handle_t *timer)
{
    free(timer->data);
}

static void queue_close(struct user_queue *q)
{
    HASH_DEL(q->rate->queues, q);
    uv_close((uv_handle_t *)&q->timer, on_queue_closed);
}

/* Reply to interrupted calls, and drop the queue positions that no restarted call has claimed. */
static void queue_handle_interrupts(struct user_queue *q)
{
    struct lock_call *c, *next;
    uint64_t now = now_ns();
    LIST_FOREACH_SAFE(c, &q->interrupted, in_interrupted, next) {
        if (!c->blocking && pending_signal_is_harmless((uint32_t)c->thread))
            continue; /* Its delay is at most USER_RATE_DELAY_MS. */
        if (c->req != NULL) {
            call_fail(c, c->blocking ? EINTR : EWOULDBLOCK);
            c->place_mono_ns = c->blocking ? now + FLOCK_RESTART_WAIT_MS * NS_PER_MS : now;
        }
        if (c->place_mono_ns <= now) {
            call_dequeue(c);
            free(c);
        }
    }
}

static void on_timer(uv_timer_t *timer)
{
    struct user_queue *q = timer->data;
    struct user_rate *rate = q->rate;
    struct lock_call *c, *next;
    unsigned n_run = 0;
    rate->fs->driver.on_wake(rate->fs->driver.arg);
    queue_handle_interrupts(q);
    TAILQ_FOREACH_SAFE(c, &q->calls, link, next) {
        if (c->req == NULL)
            continue;
        if (n_run++ == CALLS_PER_TURN || !take_token(rate, q->uid))
            break;
        call_dequeue(c);
        fuse_req_interrupt_func(c->req, NULL, NULL);
        request_progress_end(rate->fs, c->unique);
        call_run(rate, c);
        free(c);
    }
    if (q->n_calls == 0) {
        queue_close(q);
        return;
    }
    uint64_t ms = token_wait_ns(rate, q->uid) / NS_PER_MS + 1;
    if (!LIST_EMPTY(&q->interrupted) && ms > FLOCK_RESTART_WAIT_MS)
        ms = FLOCK_RESTART_WAIT_MS;
    (void)uv_timer_start(timer, on_timer, ms, 0);
}

/* Mark a delayed call as interrupted.  The queue's timer sends the reply, because libfuse may still
 * use the request after this call. */
static void on_interrupt(fuse_req_t req, void *arg)
{
    struct lock_call *c = arg;
    (void)req;
    if (c->interrupted)
        return;
    c->interrupted = true;
    LIST_INSERT_HEAD(&c->queue->interrupted, c, in_interrupted);
    (void)uv_timer_start(&c->queue->timer, on_timer, 0, 0);
}

static struct user_queue *queue_get(struct user_rate *rate, uid_t uid)
{
    struct user_queue *q = queue_find(rate, uid);
    if (q != NULL)
        return q;
    q = xcalloc(1, sizeof *q);
    q->uid = uid;
    q->rate = rate;
    TAILQ_INIT(&q->calls);
    LIST_INIT(&q->interrupted);
    HASH_ADD(hh, rate->queues, uid, sizeof q->uid, q);
    (void)uv_timer_init(rate->fs->loop, &q->timer); /* Never fails. */
    q->timer.data = q;
    (void)uv_timer_start(&q->timer, on_timer, 0, 0);
    return q;
}

/* Return the queue position that an interrupted call of the same thread has left, or NULL. */
static struct lock_call *find_place(const struct user_queue *q, const struct lock_call *call)
{
    struct lock_call *c;
    LIST_FOREACH(c, &q->interrupted, in_interrupted) {
        if (c->req == NULL && call->blocking && c->thread == call->thread && c->ino == call->ino)
            return c;
    }
    return NULL;
}

static void delay(struct user_rate *rate, uid_t uid, const struct lock_call *call)
{
    struct user_queue *q = queue_get(rate, uid);
    struct lock_call *c = xmemdup(call, sizeof *call), *place = find_place(q, call);
    c->queue = q;
    q->n_calls++;
    if (place != NULL) {
        TAILQ_INSERT_BEFORE(place, c, link);
        call_dequeue(place);
        free(place);
    } else {
        TAILQ_INSERT_TAIL(&q->calls, c, link);
    }
    request_progress_set(rate->fs, c->unique,
                         1); /* Tells the next daemon that the call is delayed. */
    fuse_req_interrupt_func(c->req, on_interrupt, c);
}

/* Return true if a new call of this user would pass the rate limit within the time that a
 * non-blocking call may wait. */
static bool is_wait_short(const struct user_rate *rate, uid_t uid)
{
    const struct options *o = rate->fs->options;
    const struct user_queue *q = queue_find(rate, uid);
    uint64_t ahead_ns = (q != NULL ? q->n_calls : 0) * (o->rate.period_ns / o->rate.number);
    uint64_t max_ms = o->timeout_ms < USER_RATE_DELAY_MS ? o->timeout_ms : USER_RATE_DELAY_MS;
    return token_wait_ns(rate, uid) + ahead_ns <= max_ms * NS_PER_MS;
}

/* Return true if the call bypasses the rate limit. Unlocks do, and so does a blocking call that is
 * restarted after a signal, because a delay would cost it its position in the cluster's queue. */
static bool is_exempt(struct fs *fs, const struct lock_call *c)
{
    struct lock_want want = c->flock_op != 0 ? lock_want_of_flock(c->flock_op)
                                             : lock_want_of_fcntl(&c->lock, c->blocking);
    const struct handle *h = handle_find(fs, c->fi.fh);
    return want.mode == RANGE_NONE ||
           (h != NULL && flock_has_queue_position(h, c->fi.lock_owner, &want, c->thread));
}

static void limit_call(struct lock_call *c)
{
    struct user_rate *rate = user_rate_of(c->req);
    struct fs *fs = rate->fs;
    const struct fuse_ctx *caller = fuse_req_ctx(c->req);
    c->unique = request_id_keep(c->req);
    c->thread = caller->pid;
    bool was_delayed = request_progress(fs) != 0;
    if (!was_delayed && (is_replay(fs) || is_exempt(fs, c) || user_rate_allows(rate, caller->uid)))
        call_run(rate, c);
    else if (c->blocking || is_wait_short(rate, caller->uid))
        delay(rate, caller->uid, c);
    else
        call_fail(c, EWOULDBLOCK);
}

static void user_rate_flock(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, int op)
{
    struct lock_call c = {
        .req = req, .ino = ino, .fi = *fi, .flock_op = op, .blocking = (op & LOCK_NB) == 0};
    limit_call(&c);
}

static void user_rate_setlk(
    fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, struct flock *lock, int sleep)
{
    struct lock_call c = {.req = req, .ino = ino, .fi = *fi, .lock = *lock, .blocking = sleep != 0};
    limit_call(&c);
}

bool user_rate_cancel(struct user_rate *rate, fuse_req_t req)
{
    const struct user_queue *q = rate != NULL ? queue_find(rate, fuse_req_ctx(req)->uid) : NULL;
    struct lock_call *c = q != NULL ? TAILQ_FIRST(&q->calls) : NULL;
    while (c != NULL && c->req != req)
        c = TAILQ_NEXT(c, link);
    if (c == NULL)
        return false;
    call_dequeue(c);
    call_fail(c, EWOULDBLOCK);
    free(c);
    return true;
}

/* ---- Operations that create a lease ---- */

/* Take a token from the caller's bucket.  Return: false if the request has failed with EAGAIN. */
static bool allowed(fuse_req_t req)
{
    struct user_rate *rate = user_rate_of(req);
    if (is_replay(rate->fs) || user_rate_allows(rate, fuse_req_ctx(req)->uid))
        return true;
    (void)fs_reply_err(req, EAGAIN); /* Fails only if the mount is gone. */
    return false;
}

static void user_rate_create(
    fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, struct fuse_file_info *fi)
{
    if ((fi->flags & O_EXCL) == 0 || allowed(req))
        user_rate_of(req)->ops.create(req, parent, name, mode, fi);
}

static void user_rate_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode)
{
    if (allowed(req))
        user_rate_of(req)->ops.mkdir(req, parent, name, mode);
}

static void user_rate_symlink(fuse_req_t req, const char *text, fuse_ino_t parent, const char *name)
{
    if (allowed(req))
        user_rate_of(req)->ops.symlink(req, text, parent, name);
}

static void
user_rate_link(fuse_req_t req, fuse_ino_t ino, fuse_ino_t new_parent, const char *new_name)
{
    if (allowed(req))
        user_rate_of(req)->ops.link(req, ino, new_parent, new_name);
}

/* ---- Setup and teardown ---- */

void user_rate_install(struct fs *fs, struct fuse_lowlevel_ops *ops)
{
    if (fs->options->rate.number == 0)
        return;
    fs->ops->rate = xcalloc(1, sizeof *fs->ops->rate);
    fs->ops->rate->fs = fs;
    fs->ops->rate->table = rate_table_new(&fs->options->rate, UIDS_MAX);
    fs->ops->rate->ops = *ops;
    ops->create = user_rate_create;
    ops->mkdir = user_rate_mkdir;
    ops->symlink = user_rate_symlink;
    ops->link = user_rate_link;
    ops->flock = user_rate_flock;
    ops->setlk = user_rate_setlk;
}

void user_rate_close(struct user_rate *rate)
{
    while (rate != NULL && rate->queues != NULL) {
        struct lock_call *c;
        while ((c = TAILQ_FIRST(&rate->queues->calls)) != NULL) {
            call_dequeue(c);
            if (c->req != NULL)
                call_fail(c, EIO);
            free(c);
        }
        queue_close(rate->queues);
    }
}

void user_rate_free(struct user_rate *rate)
{
    if (rate == NULL)
        return;
    rate_table_free(rate->table);
    free(rate);
}
