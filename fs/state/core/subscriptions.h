/* Delivers the cluster's events for a path to the parts of the mount that subscribe to it.
 *
 * The mount watches only the subscribed paths, so a mount without subscribers receives only the
 * events of its own session.
 *
 * - All subscribers of one path share one prefix in the watch set.
 * - Changes to the set are sent at most every SUBSCRIPTIONS_BATCH_MS.  A path without subscribers
 *   stays for SUBSCRIPTIONS_LINGER_MS, because it is often needed again.  With more than
 *   SUBSCRIPTIONS_PATHS_MAX paths, the mount watches everything ("").
 * - A subscriber is notified when its path becomes active (SUBSCRIPTIONS_BEGUN) and when events may
 *   have been missed (SUBSCRIPTIONS_GAP).  It must then reread the state, and misses no later
 *   event.
 * - After SUBSCRIPTIONS_CALLS_MAX callbacks for one path, a turn of the event loop drops that path's
 *   events, and SUBSCRIPTIONS_GAP follows.  Only a path with many subscribers reaches this limit.
 *
 * Events arrive once each, in log order.  Events of the mount's own session are delivered even
 * before SUBSCRIPTIONS_BEGUN.  All callbacks run on the event loop thread.  They may start and stop
 * any subscriber, and may free the one that they are called for. */
#ifndef HOLDFAST_FS_STATE_CORE_SUBSCRIPTIONS_H
#define HOLDFAST_FS_STATE_CORE_SUBSCRIPTIONS_H

#include "raftstore/client/client.h"

#include <bsd/sys/queue.h>
#include <uthash.h>

#define SUBSCRIPTIONS_BATCH_MS  20u
#define SUBSCRIPTIONS_LINGER_MS 5000u
#define SUBSCRIPTIONS_AGAIN_MS  500u
#define SUBSCRIPTIONS_CALLS_MAX 16384u
#define SUBSCRIPTIONS_PATHS_MAX CLIENT_PREFIXES_MAX

enum subscriptions_status {
    /* The path's events after log index `index` will be delivered.  Sent once, and again after each
     * subscriptions_again(). */
    SUBSCRIPTIONS_BEGUN,
    SUBSCRIPTIONS_GAP, /* Events may have been missed, but delivery has resumed.  `index` is 0. */
};

struct subscriptions_path;

/* A subscriber to one path.  The caller zeroes it before first use and must not move it while it is
 * subscribed. */
struct subscriber {
    struct subscriptions_path *at; /* NULL if not subscribed. */
    /* The subscriber was notified that event delivery has started (SUBSCRIPTIONS_BEGUN). */
    bool begun;
    LIST_ENTRY(subscriber) link; /* In the path's list of subscribers. */
    /* In subscriptions.silent until SUBSCRIPTIONS_BEGUN is delivered. */
    LIST_ENTRY(subscriber) silent;
    /* Called for an event at or below the path.  `event` is valid only during the call. */
    void (*on_event)(struct subscriber *f, const Hf__Event *event);
    void (*on_news)(struct subscriber *f, enum subscriptions_status news, uint64_t index);
};
LIST_HEAD(subscriber_list, subscriber);

struct subscriptions {
    struct client *client;
    uv_timer_t timer; /* Schedules the next update of the paths that the cluster watches. */
    bool closed;      /* subscriptions_close() was called. */
    bool all;         /* The mount has asked the cluster for the events of all paths. */
    /* The subscribed paths have changed since they were last sent to the cluster. */
    bool changed;
    bool has_missed;                  /* An event was dropped for one of the paths. */
    struct subscriptions_path *paths; /* uthash. */
    struct subscriber_list silent;    /* Subscribers that await SUBSCRIPTIONS_BEGUN. */
    /* Event loop time at which the set of watched paths was last sent to the cluster; 0: never. */
    uint64_t sent_ms;
    /* Version of the last set of watched paths sent to the cluster; 0: none. */
    uint64_t version;
    /* Version of the newest set of watched paths that the cluster has confirmed. */
    uint64_t begun_version;
    /* Raft log index at which the newest confirmed set of watched paths took effect. */
    uint64_t begun_index;
    /* Event loop time at which paths without subscribers are next dropped; 0: none. */
    uint64_t drop_ms;
};

/* Initialize an empty table.  The caller must set `t->client` before the loop runs again. */
void subscriptions_init(struct subscriptions *t, uv_loop_t *loop);

/* Stop all notifications at unmount.  Call before closing the client. */
void subscriptions_close(struct subscriptions *t);

/* Free the table and detach any remaining subscribers. */
void subscriptions_deinit(struct subscriptions *t);

/* Subscribe to a path and everything below it; "" covers the whole mount.  The caller sets
 * `on_event` and `on_news` first.  SUBSCRIPTIONS_BEGUN is delivered from the event loop, never from
 * within this call.
 *
 * @path: copied. */
void subscriptions_start(struct subscriptions *t, struct subscriber *f, const char *path);

/* After a daemon restart, replace the previous daemon's set of watched paths, which the cluster
 * still uses. */
void subscriptions_restored(struct subscriptions *t);

/* Unsubscribe.  Does nothing if `f` is not subscribed. */
void subscriptions_stop(struct subscriptions *t, struct subscriber *f);

/* Deliver SUBSCRIPTIONS_BEGUN again within SUBSCRIPTIONS_AGAIN_MS, so that a subscriber can retry a
 * failed read of the state. */
void subscriptions_again(struct subscriptions *t, struct subscriber *f);

/* Return the subscribed path, or NULL. */
const char *subscriber_path(const struct subscriber *f);

/* Handlers for the client library's callbacks. */
void subscriptions_on_event(struct subscriptions *t, const Hf__Event *event);
void subscriptions_on_watch(struct subscriptions *t, uint64_t version, uint64_t index);
void subscriptions_on_gap(struct subscriptions *t);

#endif
