/* How the cluster is, for those who watch all of it (GET /events): its nodes, which of them leads,
 * whether a majority answers, and how full its lock table is.
 *
 * However many watch, a node is asked once in two seconds, and only as long as somebody does.  What
 * has changed since is told as the event "cluster". */
#ifndef HOLDFAST_TOOLS_GATEWAY_API_CLUSTER_WATCH_H
#define HOLDFAST_TOOLS_GATEWAY_API_CLUSTER_WATCH_H

#include "tools/gateway/core/gateway.h"

struct cluster_watch {
    struct gateway *gw;
    struct client *client; /* The one that asks; NULL: nobody watches. */
    struct boot_timer timer;
    struct buf nodes;      /* As the last answer had them: elements of a JSON list. */
    struct buf nodes_away; /* The same, but none can be reached. */
    struct buf told;       /* The last event's data; empty: none yet. */
    uint64_t index;        /* In the cluster's log, at that time. */
    void (*tell)(void *arg, uint64_t index, struct bytes data); /* To all who watch. */
    void *arg;
};

/* Somebody watches; `client` lives until cluster_watch_end(). */
void cluster_watch_begin(struct cluster_watch *w, struct client *client);

/* Nobody does any more.  Answers that are under way are dropped, but w must outlive them: they come
 * before the client is closed. */
void cluster_watch_end(struct cluster_watch *w);

#endif
