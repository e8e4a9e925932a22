#include "fs/state/core/subscriptions.h"

#include "raftstore/base/buf.h"
#include "raftstore/base/log.h"
#include "raftstore/wire/pack.h"

#include <stdlib.h>

struct subscriptions_path {
    char *path; /* Key; owned. */
    struct subscriber_list subscribers;
    /* Version of the first set of watched paths sent to the cluster that covers this path; 0 if
     * none was sent yet. */
    uint64_t version;
    uint64_t left_ms; /* Loop time at which a subscriber last left. */
    uint64_t turn_ms; /* Loop time of the turn that `n_calls` counts. */
    unsigned n_calls;
    bool has_missed; /* An event was dropped, so the subscribers are due SUBSCRIPTIONS_GAP. */
    UT_hash_handle hh;
};

static void on_timer(uv_timer_t *timer);

static uint64_t now_ms(const struct subscriptions *t)
{
    return uv_now(t->timer.loop);
}

/* Make the timer fire within `in_ms`. */
static void schedule(struct subscriptions *t, uint64_t in_ms)
{
    if (t->closed)
        return;
    if (!uv_is_active((uv_handle_t *)&t->timer) || uv_timer_get_due_in(&t->timer) > in_ms)
        (void)uv_timer_start(&t->timer, on_timer, in_ms, 0); /* Never fails. */
}

/* Schedule sending the set of watched paths to the cluster: immediately, unless the last set was
 * sent within SUBSCRIPTIONS_BATCH_MS. */
static void schedule_send(struct subscriptions *t)
{
    uint64_t since = now_ms(t) - t->sent_ms;
    t->changed = true;
    schedule(
        t, t->sent_ms == 0 || since >= SUBSCRIPTIONS_BATCH_MS ? 0 : SUBSCRIPTIONS_BATCH_MS - since);
}

void subscriptions_init(struct subscriptions *t, uv_loop_t *loop)
{
    *t = (struct subscriptions){0};
    LIST_INIT(&t->silent);
    (void)uv_timer_init(loop, &t->timer); /* Never fails. */
    t->timer.data = t;
}

void subscriptions_close(struct subscriptions *t)
{
    t->closed = true;
    uv_close((uv_handle_t *)&t->timer, NULL);
}

static void path_free(struct subscriptions *t, struct subscriptions_path *p)
{
    HASH_DEL(t->paths, p);
    free(p->path);
    free(p);
}

void subscriptions_deinit(struct subscriptions *t)
{
    struct subscriptions_path *p, *next;
    struct subscriber *f;
    HASH_ITER(hh, t->paths, p, next)
    {
        while ((f = LIST_FIRST(&p->subscribers)) != NULL)
            subscriptions_stop(t, f);
        path_free(t, p);
    }
}

/* ---- Subscribers ---- */

static struct subscriptions_path *path_find(const struct subscriptions *t, struct bytes path)
{
    struct subscriptions_path *p = NULL;
    const void *key = path.size > 0 ? path.data : "";
    if (t->paths != NULL)
        HASH_FIND(hh, t->paths, key, path.size, p);
    return p;
}

void subscriptions_start(struct subscriptions *t, struct subscriber *f, const char *path)
{
    struct subscriptions_path *p = path_find(t, bytes_str(path));
    if (p == NULL) {
        p = xcalloc(1, sizeof *p);
        p->path = xstrdup(path);
        LIST_INIT(&p->subscribers);
        HASH_ADD_KEYPTR(hh, t->paths, p->path, strlen(p->path), p);
        if (t->all)
            p->version = t->version;
        else
            schedule_send(t);
    }
    if (p->version != 0 && p->version <= t->begun_version)
        schedule(t, 0); /* The cluster already sends this path's events: notify the subscriber. */
    f->at = p;
    f->begun = false;
    LIST_INSERT_HEAD(&p->subscribers, f, link);
    LIST_INSERT_HEAD(&t->silent, f, silent);
}

void subscriptions_restored(struct subscriptions *t)
{
    t->changed = true;
    schedule_send(t);
}

void subscriptions_stop(struct subscriptions *t, struct subscriber *f)
{
    struct subscriptions_path *p = f->at;
    if (p == NULL)
        return;
    f->at = NULL;
    LIST_REMOVE(f, link);
    if (!f->begun)
        LIST_REMOVE(f, silent);
    p->left_ms = now_ms(t);
    if (t->drop_ms == 0)
        t->drop_ms = p->left_ms + SUBSCRIPTIONS_LINGER_MS;
    schedule(t, SUBSCRIPTIONS_LINGER_MS);
}

void subscriptions_again(struct subscriptions *t, struct subscriber *f)
{
    if (f->at == NULL || !f->begun || t->closed)
        return;
    f->begun = false;
    LIST_INSERT_HEAD(&t->silent, f, silent);
    schedule(t, SUBSCRIPTIONS_AGAIN_MS);
}

const char *subscriber_path(const struct subscriber *f)
{
    return f->at != NULL ? f->at->path : NULL;
}

/* ---- The watch set ---- */

/* Drop the paths that have had no subscriber for `age_ms`. */
static void drop_unused(struct subscriptions *t, uint64_t age_ms)
{
    struct subscriptions_path *p, *next;
    t->drop_ms = 0;
    HASH_ITER(hh, t->paths, p, next)
    {
        if (!LIST_EMPTY(&p->subscribers))
            continue;
        uint64_t age = now_ms(t) - p->left_ms;
        if (age < age_ms) {
            uint64_t at = p->left_ms + age_ms;
            t->drop_ms = t->drop_ms == 0 || at < t->drop_ms ? at : t->drop_ms;
            continue;
        }
        t->changed = true;
        path_free(t, p);
    }
    if (t->drop_ms != 0)
        schedule(t, t->drop_ms - now_ms(t));
}

static void send_set(struct subscriptions *t)
{
    const char *prefixes[SUBSCRIPTIONS_PATHS_MAX];
    /* Once everything is watched, return to single paths only at half the limit, to avoid
     * flapping. */
    unsigned room = t->all ? SUBSCRIPTIONS_PATHS_MAX / 2 : SUBSCRIPTIONS_PATHS_MAX;
    struct subscriptions_path *p, *next;
    size_t n = 0;
    t->changed = false;
    if (HASH_COUNT(t->paths) > room)
        drop_unused(t, 0);
    bool all = HASH_COUNT(t->paths) > room || path_find(t, bytes_str("")) != NULL;
    if (all && t->all)
        return;
    if (all)
        prefixes[n++] = "";
    HASH_ITER(hh, t->paths, p, next)
    {
        if (!all)
            prefixes[n++] = p->path;
    }
    t->changed = false; /* The new set already omits the paths dropped above. */
    t->all = all;
    t->sent_ms = now_ms(t);
    t->version = client_watch(t->client, prefixes, n);
    LOG_DEBUG("updated the paths watched for cluster events", "paths=%zu all=%d", n, all);
    HASH_ITER(hh, t->paths, p, next)
    {
        if (p->version == 0)
            p->version = t->version;
    }
}

/* Send SUBSCRIPTIONS_BEGUN to the waiting subscribers whose path the cluster now sends events
 * for. */
static void notify_begun(struct subscriptions *t)
{
    struct subscriber_list ready;
    struct subscriber *f, *next;
    LIST_INIT(&ready);
    LIST_FOREACH_SAFE(f, &t->silent, silent, next) {
        if (f->at->version == 0 || f->at->version > t->begun_version)
            continue;
        LIST_REMOVE(f, silent);
        LIST_INSERT_HEAD(&ready, f, silent);
    }
    while ((f = LIST_FIRST(&ready)) != NULL) {
        LIST_REMOVE(f, silent);
        f->begun = true;
        f->on_news(f, SUBSCRIPTIONS_BEGUN, t->begun_index);
    }
}

static void notify_missed(struct subscriptions *t);

static void on_timer(uv_timer_t *timer)
{
    struct subscriptions *t = timer->data;
    notify_missed(t);
    if (t->drop_ms != 0 && now_ms(t) >= t->drop_ms)
        drop_unused(t, SUBSCRIPTIONS_LINGER_MS);
    else if (t->drop_ms != 0)
        schedule(t, t->drop_ms - now_ms(t));
    if (t->changed && (t->sent_ms == 0 || now_ms(t) - t->sent_ms >= SUBSCRIPTIONS_BATCH_MS))
        send_set(t);
    else if (t->changed)
        schedule_send(t);
    notify_begun(t);
}

/* ---- Delivery ---- */

/* Deliver an event or a status to the subscribers of one path.  A callback may stop any subscriber,
 * so each one is put back on the list before it is called. */
static void notify_path(struct subscriptions_path *p,
                        const Hf__Event *event,
                        enum subscriptions_status news,
                        uint64_t index)
{
    struct subscriber_list list;
    struct subscriber *f;
    LIST_INIT(&list);
    LIST_SWAP(&list, &p->subscribers, subscriber, link);
    while ((f = LIST_FIRST(&list)) != NULL) {
        LIST_REMOVE(f, link);
        LIST_INSERT_HEAD(&p->subscribers, f, link);
        p->n_calls += event != NULL;
        if (event != NULL)
            f->on_event(f, event);
        else if (f->begun)
            f->on_news(f, news, index);
    }
}

static void notify_event(struct subscriptions *t, struct subscriptions_path *p, const Hf__Event *e)
{
    if (p->turn_ms != now_ms(t))
        p->n_calls = 0;
    p->turn_ms = now_ms(t);
    if (p->n_calls < SUBSCRIPTIONS_CALLS_MAX) {
        notify_path(p, e, SUBSCRIPTIONS_GAP, 0);
        return;
    }
    p->has_missed = t->has_missed = true;
    schedule(t, SUBSCRIPTIONS_BATCH_MS);
}

static void notify_missed(struct subscriptions *t)
{
    for (struct subscriptions_path *p = t->paths; t->has_missed && p != NULL; p = p->hh.next) {
        if (p->has_missed)
            notify_path(p, NULL, SUBSCRIPTIONS_GAP, 0);
        p->has_missed = false;
    }
    t->has_missed = false;
}

static bool covers(struct bytes prefix, struct bytes path)
{
    if (prefix.size == 0)
        return true;
    if (path.size < prefix.size || memcmp(path.data, prefix.data, prefix.size) != 0)
        return false;
    return path.size == prefix.size || ((const char *)path.data)[prefix.size] == '/';
}

/* Deliver an event to the subscribers of `path` and its ancestors.  Those that also cover `but`
 * have already received it and are skipped. */
static void notify_ancestors(struct subscriptions *t,
                             const Hf__Event *event,
                             struct bytes path,
                             const struct bytes *but)
{
    const char *p = path.data;
    for (size_t n = 0; n <= path.size; n++) {
        bool boundary = n == 0 || n == path.size || p[n] == '/';
        struct bytes prefix = bytes_of(p, n);
        struct subscriptions_path *at = boundary ? path_find(t, prefix) : NULL;
        if (at != NULL && (but == NULL || !covers(prefix, *but)))
            notify_event(t, at, event);
    }
}

void subscriptions_on_event(struct subscriptions *t, const Hf__Event *event)
{
    struct bytes path = pack_bytes(event->path), path2 = pack_bytes(event->path2);
    if (t->closed || t->paths == NULL)
        return;
    notify_ancestors(t, event, path, NULL);
    if (path2.size > 0)
        notify_ancestors(t, event, path2, &path);
}

void subscriptions_on_watch(struct subscriptions *t, uint64_t version, uint64_t index)
{
    t->begun_version = version;
    t->begun_index = index;
    if (!t->closed)
        notify_begun(t);
}

void subscriptions_on_gap(struct subscriptions *t)
{
    struct subscriptions_path *p, *next;
    if (t->closed)
        return;
    HASH_ITER(hh, t->paths, p, next)
    {
        notify_path(p, NULL, SUBSCRIPTIONS_GAP, 0);
    }
}
