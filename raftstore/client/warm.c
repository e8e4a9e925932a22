/* Warm connections: idle connections to the nodes that do not lead.
 *
 * Without them, every client starts a TLS handshake with every surviving node when the leader
 * fails, and a large fleet loses its sessions before the nodes have completed the handshakes.
 *
 * A client opens warm connections once it has had a session for a second or two, so short-lived
 * commands never pay for them. A client of a mount's proxy opens none, because they would count
 * against its user's quota. TCP keepalive (conn.c) detects a dead connection without waking either
 * process. A rare ping detects what it cannot: a hung node, or a dead path behind a TCP proxy. */
#include "raftstore/client/internal.h"

#define FIRST_DELAY_MS 1000 /* The first connections open after one to two times this delay. */
/* Reconnects are spread over this period, so that a restarted node is not flooded. */
#define SPREAD_MS 10000
#define SPARE_MS  1000  /* Time for which a leader search relies on the warm connections. */
#define PING_MS   30000 /* Silence after which a warm connection is pinged. */
/* Ping timeouts. If the node's host has not acknowledged the ping, the connection is probably dead.
 * If it has, the node is probably busy, and a new TLS handshake would add to its load. */
#define UNACKED_MS    500
#define SILENT_MS     1000
#define SILENT_TLS_MS 3000

static bool is_enabled(const struct client *c, uint64_t now)
{
    return !c->has_relay && c->route.warm_mono_ns != 0 && now >= c->route.warm_mono_ns;
}

/* Return true if the node of `p` is connected under another address. */
static bool is_duplicate(const struct client *c, const struct client_peer *p)
{
    for (unsigned i = 0; p->node_id != 0 && i < c->route.n_peers; i++) {
        const struct client_peer *q = c->route.peers[i];
        if (q != p && q->node_id == p->node_id && q->conn != NULL)
            return true;
    }
    return false;
}

bool warm_keeps(const struct client *c, const struct client_peer *p, uint64_t now)
{
    /* A connection that has been the primary may still carry an event subscription. */
    return is_enabled(c, now) && !p->was_primary && !is_duplicate(c, p);
}

bool warm_is_silent(const struct client_peer *p, uint64_t now)
{
    if (p->pinged_mono_ns == 0 || now <= p->pinged_mono_ns + UNACKED_MS * NS_PER_MS)
        return false;
    enum client_conn_delivery delivery = client_conn_delivery(p->conn);
    if (delivery == CLIENT_CONN_UNACKED || delivery == CLIENT_CONN_READABLE)
        return delivery == CLIENT_CONN_UNACKED;
    /* A mount's proxy may be busy with the handshakes of its other clients. */
    bool is_busy_tls = (delivery == CLIENT_CONN_ACKED && p->client->config.tls != NULL) ||
                       (p->client->has_relay && !p->direct);
    return now - p->pinged_mono_ns > (is_busy_tls ? SILENT_TLS_MS : SILENT_MS) * NS_PER_MS;
}

static void check_alive(struct client_peer *p, uint64_t now)
{
    if (warm_is_silent(p, now))
        route_drop_silent(p);
    else if (p->pinged_mono_ns == 0 && now > p->responded_mono_ns + PING_MS * NS_PER_MS)
        route_ping(p, now);
}

void warm_on_closed(struct client_peer *p, uint64_t now)
{
    if (p->client->route.warm_mono_ns != 0) /* Not after the first search for the leader. */
        p->warm_mono_ns = now + random_below(&p->client->random, SPREAD_MS) * NS_PER_MS;
}

bool warm_spares_reconnect(const struct client_peer *p, uint64_t now)
{
    const struct route *r = &p->client->route;
    if (now >= p->warm_mono_ns || now - r->seek_mono_ns > SPARE_MS * NS_PER_MS)
        return false;
    for (unsigned i = 0; i < r->n_peers; i++) {
        if (r->peers[i]->greeted)
            return true;
    }
    return false;
}

bool warm_maintain(struct client *c, uint64_t now)
{
    struct route *r = &c->route;
    if (r->warm_mono_ns == 0 && c->session.id != 0)
        r->warm_mono_ns =
            now + (FIRST_DELAY_MS + random_below(&c->random, FIRST_DELAY_MS)) * NS_PER_MS;
    if (!is_enabled(c, now))
        return false;
    for (unsigned i = 0; i < r->n_peers; i++) {
        struct client_peer *p = r->peers[i];
        if (p->greeted && p != r->primary)
            check_alive(p, now);
        else if (p->conn == NULL && now >= p->warm_mono_ns && !is_duplicate(c, p) &&
                 breaker_allows(&p->breaker, now, UINT64_MAX))
            route_connect(p);
    }
    return true;
}
