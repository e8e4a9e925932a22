/* The timer that pings the primary, searches for a leader and probes failed nodes. */
#include "raftstore/client/route_internal.h"

#include <assert.h>

#define SEEK_TICK_MS      25  /* Initial timer interval while searching for a leader. */
#define SEEK_TICK_SLOW_MS 150 /* Timer interval after SEEK_FAST_MS of searching for a leader. */
#define SEEK_FAST_MS      5000
#define IDLE_TICK_MS      1000 /* Timer interval while no response is expected. */
/* Ping the leader after this long without a response, if one is expected. */
#define SILENT_PING_MS 200
#define IDLE_PING_MS   1000
#define DROP_MS        5000 /* Ping timeout after which the connection is closed. */
#define SILENT_MS      1000 /* Ping timeout after which the node's circuit breaker opens. */
#define SEEK_PAUSE_MS  1000 /* Maximum reconnect backoff while no leader is known. */
/* Interval between connection attempts while all circuit breakers are open. */
#define BEST_TRY_MS 100
#define RECALL_MS   500 /* The configured nodes get this long, before recalled ones are tried. */
#define LONG_TTL_MS 10000
/* A new primary has this many ping timeouts to confirm the session. */
#define CONFIRM_PINGS 8
#define OPENING_MS    3000 /* Maximum pause of a proxy client's leader search for one handshake. */
/* Input at this rate or above may be a backlog ahead of the pong, and pauses the ping timeouts. */
#define BACKLOG_BYTES_PER_S 16384u
#define BACKLOG_MS          5000u /* Maximum of that pause for unsolicited frames. */

static uint64_t ping_limit_ns(const struct client_peer *p)
{
    /* All clients of a host are forwarded together, and cron starts them together.  Their handshakes
     * delay each other's responses, and a new search would add more handshakes.  A short session has no
     * time for such a wait. */
    const struct client *c = p->client;
    bool is_starting = c->has_relay && p->serial == 1 && c->config.session_ttl_ms >= LONG_TTL_MS &&
                       now_mono(c) - p->tried_mono_ns < HANDSHAKE_MS * NS_PER_MS;
    if (is_starting)
        return SILENT_MS * NS_PER_MS * 3 / 2;
    return (p == &c->route.forwarded ? SILENT_MS : SUSPECT_MS) * NS_PER_MS;
}

static bool is_pong_late(const struct client_peer *p, uint64_t now)
{
    return p->pinged_mono_ns != 0 && now - p->pinged_mono_ns > ping_limit_ns(p);
}

bool route_duplicates_primary(const struct client_peer *p, uint64_t now)
{
    const struct client_peer *primary = p->client->route.primary;
    return primary != NULL && p->node_id == primary->node_id && !is_pong_late(primary, now);
}

uint64_t route_unconfirmed_mono_ns(const struct client *c, uint64_t now)
{
    if (c->route.primary == NULL || c->session.frame_id == 0 || c->session.is_confirmed)
        return 0;
    uint64_t due_ns = c->route.primary_mono_ns + CONFIRM_PINGS * ping_limit_ns(c->route.primary);
    return due_ns < now ? due_ns : 0;
}

bool route_suspect(const struct client *c, const struct client_peer *p, uint64_t now)
{
    if (is_pong_late(p, now) || route_unconfirmed_mono_ns(c, now) != 0)
        return true;
    uint64_t boot = clock_boot_ns(c->config.clock);
    const struct command *k = TAILQ_FIRST(&c->commands.assigned);
    /* Check whether one of the oldest commands is overdue. The scan is bounded, because commands
     * that wait for locks accumulate at the front of the list. */
    for (unsigned i = 0; k != NULL && i < 64; i++, k = TAILQ_NEXT(k, link))
        if (k->state == COMMAND_SENT && k->serial == p->serial &&
            boot - k->last_boot_ns > 3 * ping_limit_ns(p))
            return true;
    return false;
}

void route_ping(struct client_peer *p, uint64_t now)
{
    Hf__Ping body = HF__PING__INIT;
    Hf__ClientFrame frame = HF__CLIENT_FRAME__INIT;
    frame.id = p->client->id_next++;
    frame.body_case = HF__CLIENT_FRAME__BODY_PING;
    frame.ping = &body;
    pack_add_frame(client_conn_out(p->conn), &frame.base);
    p->pinged_mono_ns = now;
    p->counted_bytes = client_conn_received_bytes(p->conn);
    /* A session needs the rest of its TTL to find another path. */
    uint64_t limit_ms = p->client->session.ttl_ms / 8;
    if (limit_ms == 0 || limit_ms > BACKLOG_MS)
        limit_ms = BACKLOG_MS;
    p->backlog_mono_ns = now + limit_ms * NS_PER_MS;
}

/* Extend the ping timeouts by the time that the input ahead of the pong may have taken.  Events can
 * arrive without end, so they count only until `backlog_mono_ns`.  One large frame counts until
 * it is complete. */
static void allow_for_backlog(struct client_peer *p, uint64_t now)
{
    if (p->pinged_mono_ns == 0 || p->backlog_mono_ns == 0)
        return;
    uint64_t bytes = client_conn_received_bytes(p->conn) - p->counted_bytes;
    p->counted_bytes += bytes;
    p->pinged_mono_ns += bytes * (NS_PER_S / BACKLOG_BYTES_PER_S);
    if (p->pinged_mono_ns > now)
        p->pinged_mono_ns = now;
}

static bool something_due(const struct client *c)
{
    return c->commands.n_wire > 0 || c->requests.n > 0 || c->session.frame_id != 0;
}

/* Ping the leader if it has been silent, and close its connection if it stays silent. */
static void watch_primary(struct client *c, uint64_t now)
{
    struct client_peer *p = c->route.primary;
    uint64_t silent = now - p->responded_mono_ns;
    uint64_t limit = something_due(c) ? SILENT_PING_MS : IDLE_PING_MS;
    allow_for_backlog(p, now);
    if (p->pinged_mono_ns != 0 && now - p->pinged_mono_ns > DROP_MS * NS_PER_MS) {
        route_drop_silent(p);
    } else if (p->pinged_mono_ns != 0 && now - p->pinged_mono_ns > SILENT_MS * NS_PER_MS) {
        route_trip(c, p, now);
        if (route_any(c) != p)
            requests_on_silent(c, p);
    } else if (p->pinged_mono_ns == 0 && (silent > limit * NS_PER_MS || route_suspect(c, p, now))) {
        route_ping(p, now);
    }
}

/* During a leader search, connect to one node or ping it to learn the leader. */
static void seek_peer(struct client_peer *p, uint64_t now)
{
    if (p->is_recalled && now - p->client->route.seek_mono_ns < RECALL_MS * NS_PER_MS)
        return;
    if (p->conn == NULL) {
        if (!warm_spares_reconnect(p, now) &&
            breaker_allows(&p->breaker, now, SEEK_PAUSE_MS * NS_PER_MS))
            route_connect(p);
    } else if (client_conn_ready(p->conn) && p->pinged_mono_ns == 0) {
        route_ping(p, now);
    } else if (warm_is_silent(p, now)) {
        route_drop_silent(p);
    }
}

/* If no node has a connection and the circuit breakers block all attempts, still try the node that
 * has failed least. */
static void try_best(struct client *c, uint64_t now)
{
    const struct breaker *list[PEERS_MAX] = {NULL};
    struct route *r = &c->route;
    for (unsigned i = 0; i < r->n_peers; i++) {
        const struct client_peer *p = r->peers[i];
        assert(p != NULL);
        if (p->conn != NULL || now - p->tried_mono_ns < BEST_TRY_MS * NS_PER_MS)
            return;
        list[i] = &p->breaker;
    }
    size_t best = breaker_best(list, r->n_peers);
    if (best < r->n_peers && list[best]->state == BREAKER_OPEN)
        route_connect(r->peers[best]);
}

static bool is_opening(const struct client_peer *p, uint64_t now)
{
    return p->conn != NULL && !p->greeted && now - p->tried_mono_ns < OPENING_MS * NS_PER_MS;
}

static void seek_leader(struct client *c)
{
    struct route *r = &c->route;
    uint64_t now = now_mono(c);
    /* All clients of a proxy open their tunnels together, and cron starts them together.  Further
     * connections would take the proxy's quota and CPU, and it chooses the leader for the first. */
    if (c->has_relay &&
        (is_opening(&r->forwarded, now) ||
         (r->n_connections == 1 && route_is_relay(r->peers[0]) && is_opening(r->peers[0], now))))
        return;
    /* Start with the first configured address only, and try all addresses from the next tick on. */
    unsigned n = r->n_connections == 0 ? 1 : r->n_peers;
    for (unsigned i = 0; i < n && i < r->n_peers; i++)
        if (r->peers[i] != r->primary &&
            (forward_is_bypassed(r->peers[i]) || !route_duplicates_primary(r->peers[i], now)))
            seek_peer(r->peers[i], now);
    try_best(c, now);
}

/* While a leader is connected, test each failed node (open circuit breaker) with one connection
 * attempt per backoff period. */
static void probe(struct client *c, uint64_t now)
{
    for (unsigned i = 0; i < c->route.n_peers; i++) {
        struct client_peer *p = c->route.peers[i];
        if (p->conn == NULL && p->breaker.state == BREAKER_OPEN &&
            breaker_allows(&p->breaker, now, UINT64_MAX))
            route_connect(p);
    }
}

void route_on_tick(struct boot_timer *t)
{
    struct client *c = t->arg;
    struct route *r = &c->route;
    uint64_t now = now_mono(c);
    uint64_t next_ms = something_due(c) ? BUSY_TICK_MS : IDLE_TICK_MS;
    if (c->stopped)
        return;
    if (r->primary != NULL)
        watch_primary(c, now);
    if (r->primary == NULL || (!c->config.pinned && route_suspect(c, r->primary, now))) {
        seek_leader(c);
        bool slow = r->seek_mono_ns != 0 && now - r->seek_mono_ns > SEEK_FAST_MS * NS_PER_MS;
        next_ms = slow ? SEEK_TICK_SLOW_MS : SEEK_TICK_MS;
        next_ms += random_below(&c->random, next_ms / 4);
    } else if (!c->config.pinned) {
        route_drop_others(c);
        forward_try_direct(c, now);
        if (!warm_maintain(c, now))
            probe(c, now);
        route_prefetch_names(c, now);
    }
    if (r->primary != NULL && r->primary->pinged_mono_ns != 0 && next_ms > BUSY_TICK_MS)
        next_ms = BUSY_TICK_MS; /* A pong is expected. */
    r->idle = next_ms == IDLE_TICK_MS;
    if (r->idle) /* A failover aligns the timers of all clients, so let them drift apart. */
        next_ms += random_below(&c->random, IDLE_TICK_MS / 8);
    boot_timer_set(&c->timers, &r->tick, client_after_ms(c, next_ms));
}

void route_expect(struct client *c)
{
    if (!c->route.idle)
        return;
    c->route.idle = false;
    boot_timer_set(&c->timers, &c->route.tick, client_after_ms(c, BUSY_TICK_MS));
}

void route_start(struct client *c)
{
    c->route.seek_mono_ns = now_mono(c);
    boot_timer_set(&c->timers, &c->route.tick, 0);
}

bool client_in_touch(const struct client *c)
{
    const struct client_peer *p = c->route.primary;
    return p != NULL &&
           (p->pinged_mono_ns == 0 || now_mono(c) - p->pinged_mono_ns < SUSPECT_MS * NS_PER_MS);
}
