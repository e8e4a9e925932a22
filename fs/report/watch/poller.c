#include "fs/report/watch/poller.h"

#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/cluster/target.h"
#include "fs/locks/flock/handle_locks.h"
#include "fs/locks/flock/lock_owner.h"
#include "fs/locks/flock/request.h"
#include "fs/report/attr/attr.h"
#include "fs/report/watch/state.h"
#include "fs/state/fuse/reply.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>

#define JEOPARDY_CHECK_MS 20u
/* Thousands of pollers can need a query simultaneously.  The responses must not delay the mount's
 * other requests, which use the same connection. */
#define QUERIES_MAX 32u

struct poller {
    struct handle *handle;
    LIST_ENTRY(poller) link;      /* In fs.watch->pollers. */
    TAILQ_ENTRY(poller) in_queue; /* In fs.watch->poll_queue, while `is_queued`. */
    bool is_queued;
    struct subscriber subscriber;
    bool wants_wakeup;    /* A caller has blocked in poll. */
    uv_timer_t *timer;    /* Detects an overdue lease renewal; NULL without a lease. */
    bool in_jeopardy;     /* The lease's renewal was overdue at the last check. */
    bool in_flight;       /* A query of the lock is in flight. */
    bool query_again;     /* Query the lock again when the query in flight completes. */
    uint64_t query_index; /* handle.seen_index when the query was sent. */
};

/* ---- Event mask ---- */

/* Return true if another owner waits for a range that this descriptor holds. */
static bool is_wanted(const struct handle *h, const Hf__Node *node)
{
    for (size_t i = 0; i < node->n_holds; i++) {
        const Hf__Hold *held = node->holds[i];
        if (!handle_owns(h, held->token, pack_bytes(held->owner)))
            continue;
        for (size_t k = 0; k < node->n_waiters; k++) {
            const Hf__Waiter *w = node->waiters[k];
            bool overlap = w->start <= UINT64_MAX - held->end_inverted &&
                           held->start <= UINT64_MAX - w->end_inverted;
            bool exclusive = w->mode == LOCK_EXCLUSIVE || held->mode == LOCK_EXCLUSIVE;
            if (overlap && exclusive && !handle_owns(h, 0, pack_bytes(w->owner)))
                return true;
        }
    }
    return false;
}

static bool holds_by_session(const struct handle *h)
{
    return lock_owner_of_handle(h) != NULL;
}

static bool lease_in_jeopardy(const struct handle *h)
{
    return h->lease != NULL && h->lease->state == LEASE_LIVE &&
           clock_boot_ns(clock_system()) >= client_lease_jeopardy_boot_ns(h->lease->deadline);
}

/* Return true if poll() must report POLLIN because the descriptor has not yet read the whole file.
 * A descriptor that called flock or fcntl is exempt: it polls only to learn about waiters. */
static bool is_unread(const struct handle *h)
{
    return h->reading != POLL_READING_DONE && (!h->was_locked || handle_is_wait(h));
}

/* Another process may have a copy of a wait descriptor, and must learn of its release. */
static bool is_released(const struct handle *h)
{
    const struct lock_owner *l = lock_owner_of_handle(h);
    return handle_is_wait(h) && (l == NULL || flock_is_unlocking(l));
}

static unsigned events_of(const struct poller *p)
{
    const struct handle *h = p->handle;
    unsigned events = POLLOUT | POLLWRNORM;
    if (handle_lost(h) || is_released(h))
        return events | POLLERR | POLLHUP;
    if (h->has_news || h->wanted || is_unread(h))
        events |= POLLIN | POLLRDNORM;
    if (lease_in_jeopardy(h) || (holds_by_session(h) && client_session_jeopardy(h->fs->client)))
        events |= POLLPRI;
    return events;
}

static void wake(struct poller *p)
{
    if (p->wants_wakeup && !p->handle->fs->closed)
        fs_notify_poll(p->handle->fs, p->handle->poll_number);
    p->wants_wakeup = false; /* The kernel polls again before the caller blocks again. */
}

/* ---- Querying the lock ---- */

static void query_lock(struct poller *p);
static void send_queries(struct fs *fs);

static void on_response(void *arg, const struct client_reply *reply)
{
    struct handle *h = arg;
    struct poller *p = h->poller;
    struct fs *fs = h->fs;
    bool answered = reply->status == 0 && reply->query != NULL && reply->query->n_nodes > 0;
    fs->watch->n_poll_queries--;
    send_queries(fs);
    if (p == NULL) { /* The file was closed during the query. */
        handle_unref(fs, h);
        return;
    }
    p->in_flight = false;
    /* A Raft log index never decreases, so a lower one means that the cluster was recreated. */
    if (answered && reply->query->index < p->query_index) {
        h->seen_index = h->news_index = 0;
        handle_changed(h);
    }
    if (answered && reply->query->index >= h->seen_index) {
        const Hf__Node *node = reply->query->nodes[0];
        bool wanted = is_wanted(h, node);
        bool news = (wanted && !h->wanted) || (!h->has_news && attr_lock_state(h, node) != h->seen);
        h->wanted = wanted;
        h->has_news = h->has_news || attr_lock_state(h, node) != h->seen;
        handle_changed(h);
        if (news)
            wake(p);
    }
    if (p->query_again)
        query_lock(p);
    else if (!answered)
        subscriptions_again(&fs->subscriptions, &p->subscriber);
    handle_unref(fs, h);
}

static void send_query(struct poller *p)
{
    struct handle *h = p->handle;
    struct fs *fs = h->fs;
    Hf__Query query = HF__QUERY__INIT;
    if (fs->failed || fs->closed)
        return;
    query.what = HF__QUERY__WHAT__SHOW;
    struct target target = target_of_inode(h->inode);
    target_query(&target, &query);
    query.or_name = h->referent.scope == SCOPE_FILE_OR_NAME;
    query.brief = h->lease == NULL && !holds_by_session(h);
    if (client_query(fs->client, &query, fs->options->timeout_ms, false, on_response, h) < 0) {
        subscriptions_again(&fs->subscriptions, &p->subscriber);
        return;
    }
    p->in_flight = true;
    p->query_index = h->seen_index;
    fs->watch->n_poll_queries++;
    handle_ref(h);
}

static void dequeue(struct poller *p)
{
    if (p->is_queued)
        TAILQ_REMOVE(&p->handle->fs->watch->poll_queue, p, in_queue);
    p->is_queued = false;
}

static void send_queries(struct fs *fs)
{
    struct poller *p;
    while (fs->watch->n_poll_queries < QUERIES_MAX &&
           (p = TAILQ_FIRST(&fs->watch->poll_queue)) != NULL) {
        dequeue(p);
        send_query(p);
    }
}

static void query_lock(struct poller *p)
{
    p->query_again = p->in_flight;
    if (p->in_flight || p->is_queued)
        return;
    p->is_queued = true;
    TAILQ_INSERT_TAIL(&p->handle->fs->watch->poll_queue, p, in_queue);
    send_queries(p->handle->fs);
}

static void on_news(struct subscriber *f, enum subscriptions_status news, uint64_t index)
{
    (void)news; /* After any status change, an event may have been missed. */
    (void)index;
    query_lock((struct poller *)((char *)f - offsetof(struct poller, subscriber)));
}

static bool is_change(uint32_t type)
{
    return type == LOCK_EFFECT_GRANTED || type == LOCK_EFFECT_ENDED ||
           type == LOCK_EFFECT_CONVERTED || type == LOCK_EFFECT_NOTED ||
           type == LOCK_EFFECT_RENAMED || type == LOCK_EFFECT_FILE || type == LOCK_EFFECT_REMOVED;
}

static void on_event(struct subscriber *f, const Hf__Event *e)
{
    struct poller *p = (struct poller *)((char *)f - offsetof(struct poller, subscriber));
    struct handle *h = p->handle;
    bool own = handle_owns(h, e->token, pack_bytes(e->owner)) || cluster_did_to_file(h->fs, e);
    if (own && e->type == LOCK_EFFECT_WANTED) {
        h->wanted = true;
        wake(p);
    } else if (own && e->type == LOCK_EFFECT_ENDED) {
        h->wanted = false;
        wake(p); /* The lock may have been lost. */
    } else if (own && e->type == LOCK_EFFECT_RENAMED) {
        wake(p); /* The next poll subscribes to the new name. */
    } else if (!own && is_change(e->type) && e->index > h->seen_index) {
        h->has_news = true;
        h->news_index = e->index;
        wake(p);
    }
    handle_changed(h);
    if (h->wanted && (e->type == LOCK_EFFECT_REFUSED || e->type == LOCK_EFFECT_GRANTED))
        query_lock(p); /* A waiter has left the queue. */
}

void poll_on_read(struct handle *h, const Hf__Node *node, uint64_t index)
{
    if (index < h->seen_index)
        return;
    h->seen = attr_lock_state(h, node);
    h->seen_index = index;
    handle_changed(h);
    if (h->news_index <= index)
        h->has_news = false;
}

void poll_on_open(struct handle *h, int flags)
{
    h->reading = (flags & O_ACCMODE) != O_WRONLY ? POLL_READING_OPENED : POLL_READING_DONE;
}

void poll_on_slice(struct handle *h, size_t size, off_t off)
{
    if (h->reading == POLL_READING_DONE)
        return;
    bool is_eof = (uint64_t)off >= h->report.size;
    /* A caller that polls before each read also polls before the final read that returns 0 bytes,
     * so a short read counts as the end of the file only for callers that have not polled. */
    bool is_last = h->reading == POLL_READING_OPENED && (uint64_t)off + size > h->report.size;
    /* A caller that rereads the start after each POLLIN may never reach the end, and would spin. */
    bool is_rewound = off == 0 && h->has_report;
    if (is_eof || is_last || is_rewound) {
        h->reading = POLL_READING_DONE;
        handle_changed(h);
    }
}

/* ---- Jeopardy and loss ---- */

static void on_timer(uv_timer_t *timer);

/* Schedule the next check of whether the lease's renewal is overdue (POLLPRI). */
static void set_timer(struct poller *p)
{
    const struct lease *l = p->handle->lease;
    if (l == NULL || l->state != LEASE_LIVE || p->handle->fs->closed)
        return;
    if (p->timer == NULL) {
        p->timer = xcalloc(1, sizeof *p->timer);
        (void)uv_timer_init(p->handle->fs->loop, p->timer); /* Never fails. */
        p->timer->data = p;
    }
    uint64_t now = clock_boot_ns(clock_system());
    uint64_t at = client_lease_jeopardy_boot_ns(l->deadline);
    /* While the renewal is overdue, check often for its recovery, so that the next overdue renewal
     * wakes the caller again. */
    uint64_t ms = at > now ? (at - now) / NS_PER_MS + 1 : JEOPARDY_CHECK_MS;
    (void)uv_timer_start(p->timer, on_timer, ms, 0);
}

static void on_timer(uv_timer_t *timer)
{
    struct poller *p = timer->data;
    bool was = p->in_jeopardy;
    p->in_jeopardy = lease_in_jeopardy(p->handle);
    if (p->in_jeopardy && !was)
        wake(p);
    set_timer(p);
}

void poll_wake(struct handle *h)
{
    if (h != NULL && h->poller != NULL)
        wake(h->poller);
}

void poll_wake_lease(struct fs *fs, const struct lease *l)
{
    struct poller *p;
    LIST_FOREACH(p, &fs->watch->pollers, link) {
        if (handle_owns(p->handle, l->token, bytes_str("")))
            wake(p);
    }
}

void poll_wake_session(struct fs *fs)
{
    struct poller *p;
    LIST_FOREACH(p, &fs->watch->pollers, link) {
        if (holds_by_session(p->handle))
            wake(p);
    }
}

/* ---- Poll requests ---- */

static void on_timer_closed(uv_handle_t *timer)
{
    free(timer);
}

static void stop_timer(struct poller *p)
{
    if (p->timer != NULL)
        uv_close((uv_handle_t *)p->timer, on_timer_closed);
    p->timer = NULL;
}

void poll_free(struct handle *h)
{
    struct poller *p = h->poller;
    if (p == NULL)
        return;
    h->poller = NULL;
    LIST_REMOVE(p, link);
    dequeue(p);
    subscriptions_stop(&h->fs->subscriptions, &p->subscriber);
    stop_timer(p);
    free(p);
}

static struct poller *poller_new(struct handle *h)
{
    struct poller *p = xcalloc(1, sizeof *p);
    p->handle = h;
    p->subscriber.on_event = on_event;
    p->subscriber.on_news = on_news;
    LIST_INSERT_HEAD(&h->fs->watch->pollers, p, link);
    h->poller = p;
    set_timer(p);
    return p;
}

void poll_close(struct fs *fs)
{
    struct poller *p;
    LIST_FOREACH(p, &fs->watch->pollers, link) {
        stop_timer(p);
    }
}

/* Create the handle's poller if needed, and subscribe to the file's current path. */
static struct poller *begin(struct handle *h)
{
    struct subscriptions *events = &h->fs->subscriptions;
    struct poller *p = h->poller != NULL ? h->poller : poller_new(h);
    const char *followed = subscriber_path(&p->subscriber);
    if (handle_is_wait(h)) /* Its token never changes, so only a loss is news. */
        return p;
    if (followed == NULL || strcmp(followed, h->inode->path) != 0) {
        subscriptions_stop(events, &p->subscriber);
        subscriptions_start(events, &p->subscriber, h->inode->path);
    }
    return p;
}

void poll_restored(struct fs *fs)
{
    struct handle *h;
    LIST_FOREACH(h, &fs->files->handles, link) {
        if (h->poll_number == 0)
            continue;
        (void)begin(h); /* Subscribe before the first event arrives. */
        fs_notify_poll(fs, h->poll_number);
    }
}

unsigned poll_events(struct handle *h, bool wants_wakeup)
{
    struct poller *p = begin(h);
    if (h->reading == POLL_READING_OPENED) {
        h->reading = POLL_READING_POLLED;
        handle_changed(h);
    }
    if (wants_wakeup) {
        p->wants_wakeup = true;
        h->poll_number = h->fs->fuse.current.poll_number;
        handle_changed(h);
    }
    return events_of(p);
}
