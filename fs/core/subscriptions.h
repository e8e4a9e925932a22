/* Who wants to know what happens at a path of the cluster, whoever does it.
 *
 * Followers register a path; the mount subscribes to those paths and to no others, so that a mount
 * that follows nothing costs the cluster no events but those of its own session.
 *
 * - Several followers of one path cost one prefix of the subscription.
 * - Changes of the set are sent at most every PATH_EVENTS_BATCH_MS; a path without followers stays for
 *   PATH_EVENTS_LINGER_MS, since most come back.  Beyond PATH_EVENTS_PATHS_MAX paths everything is followed
 *   ("").
 * - A follower is told when its path is in force (PATH_EVENTS_BEGUN) and when events may be missing
 *   (PATH_EVENTS_GAP).  What it knows of the state from before may be outdated then: it has to look once
 *   more, and misses nothing from there on.
 *
 * Events come in log order, each once; those of this mount's own session come for every path that
 * has a follower, also before PATH_EVENTS_BEGUN.  Everything on the loop's thread.  Callbacks may start
 * and stop followers, also themselves, and free the one that they are given. */
#ifndef HOLDFAST_FS_CORE_SUBSCRIPTIONS_H
#define HOLDFAST_FS_CORE_SUBSCRIPTIONS_H

#include "raftstore/client/client.h"

#include <bsd/sys/queue.h>
#include <stdbool.h>
#include <uthash.h>

#define PATH_EVENTS_BATCH_MS  20u
#define PATH_EVENTS_LINGER_MS 5000u
#define PATH_EVENTS_AGAIN_MS  500u
#define PATH_EVENTS_PATHS_MAX CLIENT_PREFIXES_MAX

enum path_events_news {
    PATH_EVENTS_BEGUN, /* Events of the path come from now on, behind log index `index`.  Once, and after
                     each path_events_again(). */
    PATH_EVENTS_GAP, /* Events may be missing; those that come now are whole again. `index` is 0. */
};

struct path_events_path;

/* Zeroed before its first use; the owner's memory, which stays where it is while it follows. */
struct follower {
    struct path_events_path *at; /* NULL: it follows nothing. */
    bool begun;                  /* PATH_EVENTS_BEGUN was told. */
    LIST_ENTRY(follower) link;   /* Of the path's. */
    LIST_ENTRY(follower) silent; /* Of follow.silent, until it is told PATH_EVENTS_BEGUN. */
    /* An event of the path or below it; `event` lives for the call. */
    void (*on_event)(struct follower *f, const Hf__Event *event);
    void (*on_news)(struct follower *f, enum path_events_news news, uint64_t index);
};
LIST_HEAD(follower_list, follower);

struct path_events {
    struct client *client;
    uv_timer_t timer;               /* The next look at the set. */
    bool closed;                    /* path_events_close(). */
    bool all;                       /* The set that was sent last is "". */
    bool changed;                   /* It does not cover what is followed, or too much. */
    struct path_events_path *paths; /* uthash. */
    struct follower_list silent;    /* Not yet told PATH_EVENTS_BEGUN. */
    uint64_t sent_ms;               /* Loop time: when the set was sent last; 0 = never. */
    uint64_t version;               /* Of the newest set sent; 0 = none was. */
    uint64_t begun_version;         /* Of the newest that is in force. */
    uint64_t begun_index;           /* Its log index. */
    uint64_t drop_ms;               /* Loop time: paths may be left by then; 0 = none is. */
};

/* `t->client` is set before the loop runs again. */
void path_events_init(struct path_events *t, uv_loop_t *loop);

/* The mount ends: nobody is told of anything any more.  Before the client is closed. */
void path_events_close(struct path_events *t);

/* After everything; followers that are left follow nothing then. */
void path_events_deinit(struct path_events *t);

/* Follow a path and what is below it; "" is everything.  `on_event` and `on_news` are set by the
 * owner.  PATH_EVENTS_BEGUN comes from the loop, never from inside this.
 *
 * @path: copied. */
void path_events_start(struct path_events *t, struct follower *f, const char *path);

/* In another daemon: the cluster still tells what the other one followed.  Tell it what we do. */
void path_events_restored(struct path_events *t);

/* Stop; does nothing when it follows nothing. */
void path_events_stop(struct path_events *t, struct follower *f);

/* Its look had no answer: it is told PATH_EVENTS_BEGUN once more, within PATH_EVENTS_AGAIN_MS. */
void path_events_again(struct path_events *t, struct follower *f);

/* What it follows; NULL: nothing. */
const char *follower_path(const struct follower *f);

/* What the client says. */
void path_events_on_event(struct path_events *t, const Hf__Event *event);
void path_events_on_watch(struct path_events *t, uint64_t version, uint64_t index);
void path_events_on_gap(struct path_events *t);

#endif
