/* Finds the leader and manages the client's connections to nodes.
 *
 * Commands go to the primary: a connected node that reports itself as leader. While there is no
 * responsive primary, the client connects to all known nodes and pings them until one claims
 * leadership. An old and a new leader may briefly both do so. The client leaves the old one when it
 * steps down or stops responding. A wrong choice costs only time, because retries are deduplicated
 * by (session, seq). forward.c handles a leader that only the other nodes can reach.
 *
 * Only a response proves that a connection works. Events, holder probes and leader notices also
 * arrive while the direction towards the node is stalled.
 *
 * Each node has a circuit breaker (breaker.h). Failed connects, broken connections and ping
 * timeouts open it; any response closes it, even "not leader" or "busy". Queries avoid a node with
 * an open breaker, and while there is a leader that node is probed once per backoff. Breakers never
 * isolate the client: without a leader the backoff is capped, and if all are open the best node is
 * tried. They do not affect traffic on established connections, such as keepalives.
 *
 * A node's name is resolved at every connect and once a minute, so that the last good addresses
 * serve a failover during a DNS outage. */
#include "raftstore/client/internal.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#define SEEK_TICK_MS      25  /* Initial timer interval while searching for a leader. */
#define SEEK_TICK_SLOW_MS 150 /* Timer interval after SEEK_FAST_MS of searching for a leader. */
#define SEEK_FAST_MS      5000
#define BUSY_TICK_MS      50   /* Timer interval while a response is expected. */
#define IDLE_TICK_MS      1000 /* Timer interval while no response is expected. */
/* Ping the leader after this long without a response, if one is expected. */
#define SILENT_PING_MS 200
#define SUSPECT_MS     200 /* Ping timeout after which the client looks for another leader. */
#define IDLE_PING_MS   1000
#define DROP_MS        5000 /* Ping timeout after which the connection is closed. */
#define SILENT_MS      1000 /* Ping timeout after which the node's circuit breaker opens. */
/* Minimum interval between connection attempts to a node that others report as leader. */
#define LEADER_TRY_MS 20
/* Maximum reconnect backoff for a node that others report as leader. */
#define LEADER_PAUSE_MS 250
#define SEEK_PAUSE_MS   1000 /* Maximum reconnect backoff while no leader is known. */
/* Interval between connection attempts while all circuit breakers are open. */
#define BEST_TRY_MS   100
#define HANDSHAKE_MS  5000 /* How long a node waits for a client's hello. */
#define RECALL_MS     500  /* The configured nodes get this long, before recalled ones are tried. */
#define LONG_TTL_MS   10000
#define PREFETCH_MS   60000
#define OPENING_MS    3000 /* Maximum pause of a proxy client's leader search for one handshake. */
#define RELAY_WAIT_MS 10000u /* Minimum time to wait for a mount's proxy socket to reappear. */

/* Input at this rate or above may be a backlog ahead of the pong, and pauses the ping timeouts. */
#define BACKLOG_BYTES_PER_S 16384u
#define BACKLOG_MS          5000u /* Maximum of that pause for unsolicited frames. */

static const struct breaker_rule rule = {
    .failures_max = 5,
    .retry_ns = 20 * NS_PER_MS,
    .open_ns = 500 * NS_PER_MS,
    .open_max_ns = 30 * NS_PER_S,
};

static uint64_t now_mono(const struct client *c)
{
    return clock_mono_ns(c->config.clock);
}

/* ---- The list of nodes ----------------------------------------------------------------- */

static struct client_peer *peer_by_text(struct client *c, const char *text)
{
    for (unsigned i = 0; i < c->route.n_peers; i++)
        if (strcmp(c->route.peers[i]->text, text) == 0)
            return c->route.peers[i];
    return NULL;
}

struct client_peer *route_find(const struct client *c, uint64_t node_id)
{
    struct client_peer *found = NULL;
    for (unsigned i = 0; node_id != 0 && i < c->route.n_peers; i++) {
        struct client_peer *p = c->route.peers[i];
        if (p->node_id == node_id && (found == NULL || found->conn == NULL))
            found = p;
    }
    return found;
}

static struct client_peer *peer_add(struct client *c, const char *text, bool seed)
{
    struct address a;
    struct client_peer *p;
    if (address_parse(text, &a) < 0 || (!a.is_unix && a.port == 0))
        return NULL;
    if (c->route.n_peers == PEERS_MAX)
        return NULL;
    p = xcalloc(1, sizeof *p);
    p->client = c;
    p->address = a;
    p->seed = seed;
    p->listed = true;
    c->route.prefetched_mono_ns = 0;
    (void)address_format(&a, p->text, sizeof p->text);
    c->route.peers[c->route.n_peers++] = p;
    return p;
}

static void peer_drop_conn(struct client_peer *p)
{
    if (p->conn == NULL)
        return;
    struct client_conn *k = p->conn;
    p->conn = NULL;
    p->claims_leader = p->greeted = false;
    p->pinged_mono_ns = 0;
    breaker_abandon(&p->breaker);
    warm_on_closed(p, now_mono(p->client));
    client_conn_close(k);
    requests_on_lost(p->client, p);
}

static void peer_remove(struct client *c, unsigned at)
{
    struct client_peer *p = c->route.peers[at];
    peer_drop_conn(p);
    c->route.peers[at] = c->route.peers[--c->route.n_peers];
    free(p);
}

/* Add a node's client address that the cluster reported. A node that is already known keeps its
 * address, because the configured one may be the only one reachable from this host. */
static struct client_peer *learn(struct client *c, uint64_t node_id, const char *text)
{
    struct client_peer *p = route_find(c, node_id);
    if (p != NULL || text == NULL || text[0] == '\0')
        return p;
    p = peer_by_text(c, text);
    if (p == NULL && strncmp(text, "unix:", 5) != 0)
        p = peer_add(c, text, false);
    if (p != NULL && (p->conn == NULL || p->node_id == 0))
        p->node_id = node_id;
    return p;
}

/* Apply a complete member list, removing learned addresses that are no longer in it. */
static void learn_members(struct client *c, Hf__Member *const *members, size_t n_members)
{
    struct route *r = &c->route;
    if (n_members == 0)
        return;
    for (unsigned i = 0; i < r->n_peers; i++)
        r->peers[i]->listed = false;
    for (size_t i = 0; i < n_members; i++) {
        const Hf__Member *m = members[i];
        struct client_peer *p = route_find(c, m->node_id);
        if (p != NULL && !p->seed && p->conn == NULL && strcmp(p->text, m->client_address) != 0)
            p->node_id = 0; /* The node moved: add its new address and remove the old one below. */
        p = learn(c, m->node_id, m->client_address);
        if (p != NULL)
            p->listed = true;
    }
    for (unsigned i = r->n_peers; i-- > 0;) {
        struct client_peer *p = r->peers[i];
        if (!p->seed && !p->listed && !p->is_recalled && p->conn == NULL)
            peer_remove(c, i);
    }
}

/* Remove other learned addresses of the same node. One connection is enough. */
static void drop_duplicates(struct client *c, struct client_peer *p)
{
    for (unsigned i = c->route.n_peers; i-- > 0;) {
        struct client_peer *q = c->route.peers[i];
        if (q != p && q->node_id == p->node_id && !q->seed && q != c->route.primary)
            peer_remove(c, i);
    }
}

/* ---- Connections ----------------------------------------------------------------------- */

static void peer_on_wake(void *arg)
{
    client_wake(((struct client_peer *)arg)->client);
}

static bool peer_on_write(void *arg)
{
    return client_may_write(((struct client_peer *)arg)->client);
}

static void demote(struct client *c, struct client_peer *p)
{
    p->claims_leader = false;
    if (c->route.primary != p)
        return;
    c->route.primary = NULL;
    c->route.seek_mono_ns = now_mono(c);
    client_on_primary_lost(c);
    boot_timer_set(&c->timers, &c->route.tick, 0);
}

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

/* Return true if `p` is another address of the primary's node, whose connection works.  A change to
 * `p` would discard the pending responses, and a slow commit would cause the same change again. */
static bool duplicates_primary(const struct client_peer *p, uint64_t now)
{
    const struct client_peer *primary = p->client->route.primary;
    return primary != NULL && p->node_id == primary->node_id && !is_pong_late(primary, now);
}

/* Return true if the current leader `p` responds so slowly that another node's claim to leadership
 * should be accepted. */
static bool suspect(const struct client *c, const struct client_peer *p, uint64_t now)
{
    if (is_pong_late(p, now))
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

/* Close the connections made during the leader search, except warm connections and those that
 * test whether a failed node has recovered (half-open circuit breaker). */
static void drop_others(struct client *c)
{
    uint64_t now = now_mono(c);
    for (unsigned i = 0; i < c->route.n_peers; i++) {
        struct client_peer *p = c->route.peers[i];
        /* While the client is forwarded, only a new connection can prove that the direct path works. */
        bool stays = forward_is_bypassed(p)
                         ? !p->greeted
                         : p->breaker.state == BREAKER_HALF_OPEN || warm_keeps(c, p, now);
        if (p != c->route.primary && !stays)
            peer_drop_conn(p);
    }
    if (c->route.primary != &c->route.forwarded)
        peer_drop_conn(&c->route.forwarded);
}

static void set_error(struct client_peer *p, const char *why)
{
    struct route *r = &p->client->route;
    (void)snprintf(p->why, sizeof p->why, "%s", why);
    if (p != &r->forwarded) /* The failure of the direct path is the cause. */
        (void)snprintf(r->error, sizeof r->error, "%.120s: %s", p->text, p->why);
}

static void trip(struct client *c, struct client_peer *p, uint64_t now)
{
    if (breaker_trip(&p->breaker, &rule, now, random_next(&c->random)))
        set_error(p, "the node stopped responding");
}

/* Resolve all node names periodically, so that failover works during a DNS outage. */
static void prefetch_names(struct client *c, uint64_t now)
{
    struct route *r = &c->route;
    if (r->prefetched_mono_ns != 0 && now - r->prefetched_mono_ns < PREFETCH_MS * NS_PER_MS)
        return;
    r->prefetched_mono_ns = now;
    for (unsigned i = 0; i < r->n_peers; i++)
        client_conn_prefetch(&r->peers[i]->address);
}

static void promote(struct client *c, struct client_peer *p)
{
    struct route *r = &c->route;
    if (r->primary == p)
        return;
    if (r->primary != NULL) {
        struct client_peer *old = r->primary;
        uint64_t now = now_mono(c);
        r->primary = NULL;
        if (old->pinged_mono_ns != 0 && now - old->pinged_mono_ns > SUSPECT_MS * NS_PER_MS)
            trip(c, old, now);
        client_on_primary_lost(c);
        old->claims_leader = false;
    }
    r->primary = p;
    r->seek_mono_ns = 0;
    r->idle = false;
    p->was_primary = true;
    for (unsigned i = 0; i < r->n_peers; i++)
        r->peers[i]->is_recalled = false;
    if (!c->config.pinned)
        drop_others(c);
    /* Move queries to the leader, because another node may be cut off from it. */
    for (unsigned i = 0; i < r->n_peers; i++)
        if (r->peers[i] != p && r->peers[i]->greeted)
            requests_on_lost(c, r->peers[i]);
    /* A client without a session is usually short-lived and needs no DNS prefetch. */
    if (c->session.ttl_ms != 0)
        prefetch_names(c, now_mono(c));
    client_on_primary(c);
    boot_timer_set(&c->timers, &r->tick, client_after_ms(c, BUSY_TICK_MS));
}

/* Connect to a node that another node reports as leader, with a shortened backoff. */
static void try_leader(struct client *c, struct client_peer *leader)
{
    uint64_t now = now_mono(c);
    if (leader->conn == NULL && now - leader->tried_mono_ns > LEADER_TRY_MS * NS_PER_MS &&
        breaker_allows(&leader->breaker, now, LEADER_PAUSE_MS * NS_PER_MS))
        route_connect(leader);
}

/* Handle a node's report of who the leader is. */
static void on_leader_report(struct client *c,
                             struct client_peer *p,
                             uint64_t leader_id,
                             struct client_peer *leader)
{
    struct route *r = &c->route;
    if (p->leader_id != leader_id)
        p->leader_mono_ns = now_mono(c);
    p->leader_id = leader_id;
    p->claims_leader = leader_id != 0 && leader_id == p->node_id;
    /* A follower may lag behind, so its report does not override a responsive primary. */
    if (p == r->primary ||
        (leader_id != 0 && (r->primary == NULL || suspect(c, r->primary, now_mono(c)))))
        r->leader_id = leader_id;
    if (c->config.pinned) {
        if (r->primary == NULL)
            promote(c, p);
        return;
    }
    if (p->claims_leader) {
        if (r->primary == NULL || forward_is_bypassed(p) ||
            (suspect(c, r->primary, now_mono(c)) && !duplicates_primary(p, now_mono(c))))
            promote(c, p);
        return;
    }
    if (p == r->primary)
        demote(c, p);
    if (r->primary == NULL && leader != NULL)
        try_leader(c, leader);
    requests_pump(c);
}

static void on_level(struct client_peer *p, uint32_t level)
{
    struct client *c = p->client;
    p->level = level;
    if (level <= c->route.level)
        return;
    c->route.level = level;
    client_save_session(c);
}

/* Return true if the node belongs to a cluster that a newer one has replaced
 * (raftstore/node/node_take_over.c); each takeover raises the era number.  A client that has seen
 * the new cluster must not use the old one, which could grant locks that are held in the new
 * one. */
static bool is_of_old_era(struct client *c, uint64_t era)
{
    if (era > c->route.era)
        c->route.era = era;
    return era != 0 && era < c->route.era;
}

/* Return true if another cluster responds at the address of a former or recalled member.  A removed node
 * has the CA key, so its certificate proves nothing.  The record is read again, because a renewal may have
 * confirmed a restore since. */
static bool is_of_other_cluster(struct client_peer *p, const Hf__NodeHello *hello)
{
    struct client *c = p->client;
    if (c->config.read_known == NULL || hello->cluster_id == 0 ||
        hello->cluster_id == c->route.cluster_id)
        return false;
    struct known_members k = c->config.read_known(c->config.tls_dir);
    bool has_taken_over = hello->era > k.era + 1;
    bool is_other = k.cluster_id != 0 && k.cluster_id != hello->cluster_id && !has_taken_over &&
                    (p->is_recalled || address_list_has(k.former, p->text));
    known_members_deinit(&k);
    if (!is_other)
        c->route.cluster_id = hello->cluster_id;
    return is_other;
}

/* Return why the client must not use a node, or NULL. */
static const char *check_cluster(struct client_peer *p, const Hf__NodeHello *hello)
{
    if (is_of_other_cluster(p, hello))
        return "this node belongs to another cluster than the one that this host has joined; if "
               "that was restored here, run 'holdfast --cluster ADDRESS cert renew'";
    if (is_of_old_era(p->client, hello->era))
        return "another cluster has taken over from this node's cluster; use the new cluster's "
               "addresses, or restart this client if that cluster is gone for good";
    return NULL;
}

static void peer_on_lost(void *arg, int error, const char *text);

static void on_response(struct client_peer *p)
{
    p->responded_mono_ns = now_mono(p->client);
    p->pinged_mono_ns = 0;
    breaker_succeed(&p->breaker);
}

/* Return true if `frame` proves that a request reached the node.  A mount's proxy sends failures
 * of its own, so those do not. */
static bool is_response(const struct client_peer *p, const Hf__NodeFrame *frame)
{
    bool proxied = p->client->has_relay && !p->direct;
    return frame->id != 0 && !(proxied && frame->body_case == HF__NODE_FRAME__BODY_FAILURE);
}

static void peer_on_hello(void *arg, const Hf__NodeHello *hello)
{
    struct client_peer *p = arg;
    struct client *c = p->client;
    const char *refusal = check_cluster(p, hello);
    if (refusal != NULL) {
        struct client_conn *k = p->conn;
        p->conn = NULL;
        client_conn_close(k);
        peer_on_lost(p, UV_EPROTONOSUPPORT, refusal);
        return;
    }
    if (!p->direct)
        c->relay_absent_mono_ns = 0;
    p->node_id = hello->node_id;
    p->proxy_level = hello->proxy_level;
    p->next_session_number = hello->next_session_number;
    read_quorum_on_hello(p, hello);
    on_level(p, hello->level);
    p->greeted = true;
    p->refused = p->over_quota = false;
    p->why[0] = '\0';
    on_response(p);
    if (p != &c->route.forwarded)
        drop_duplicates(c, p);
    if (!c->config.pinned)
        learn_members(c, hello->members, hello->n_members);
    struct client_peer *leader =
        c->config.pinned ? NULL : learn(c, hello->leader_id, hello->leader_client_address);
    on_leader_report(c, p, hello->leader_id, leader);
}

/* Close the connections to the followers and pause them, so that the next attempt goes to `leader`.
 * The mount's proxy has refused that connection, and the others may fill the user's quota. */
static void make_room_for(struct client *c, struct client_peer *leader)
{
    for (unsigned i = 0; i < c->route.n_peers; i++) {
        struct client_peer *p = c->route.peers[i];
        if (p == leader)
            continue;
        peer_drop_conn(p);
        (void)breaker_trip(&p->breaker, &rule, now_mono(c), random_next(&c->random));
    }
    leader->over_quota = false;
    breaker_succeed(&leader->breaker);
}

static void peer_on_frame(void *arg, const Hf__NodeFrame *frame)
{
    struct client_peer *p = arg;
    struct client *c = p->client;
    if (is_response(p, frame))
        on_response(p);
    else if (now_mono(c) > p->backlog_mono_ns)
        p->backlog_mono_ns = 0;
    if (frame->body_case != HF__NODE_FRAME__BODY_PONG) {
        read_quorum_on_frame(p, frame);
        return;
    }
    on_level(p, frame->pong->level);
    if (!c->config.pinned)
        learn_members(c, frame->pong->members, frame->pong->n_members);
    uint64_t leader_id = frame->pong->leader_id;
    struct client_peer *leader = route_find(c, leader_id);
    bool is_news = leader_id != 0 && leader_id != p->leader_id;
    on_leader_report(c, p, leader_id, leader);
    /* The leader joined after this connection was made. Reconnect to get its address from a hello.
     */
    if (leader == NULL && is_news && !c->config.pinned)
        peer_drop_conn(p);
    read_quorum_on_pong(p, frame);
    if (c->route.primary == NULL && leader != NULL && leader != p && leader->over_quota)
        make_room_for(c, leader);
    if (p->greeted)
        forward_on_pong(p, frame->pong, now_mono(c));
}

/* Return true if the peer's address is the mount's proxy socket itself, which forwards to a node of
 * the proxy's choice. */
static bool is_relay(const struct client_peer *p)
{
    const char *relay = p->client->config.relay;
    return relay != NULL && p->address.is_unix && strcmp(p->address.host, relay) == 0;
}

/* Close the connections to followers.  They count against the proxy's connection quota,
 * and could otherwise keep this client from ever reaching the leader. */
static void drop_followers(struct client *c)
{
    for (unsigned i = 0; i < c->route.n_peers; i++) {
        struct client_peer *p = c->route.peers[i];
        if (p->greeted && p != c->route.primary)
            peer_drop_conn(p);
    }
}

/* Handle a failed connection of a client that uses a mount's proxy.
 *
 * The proxy socket is briefly absent while its mount restarts, and permanently after an unmount.
 * The client cannot tell which, so it alternates between the proxy and the node itself. TLS nodes
 * refuse a client without a certificate. That refusal is final only if the proxy has denied access
 * or has been absent for longer than the session can last.
 *
 * Return: true if the proxy may still serve this client. */
static bool on_relay_failure(struct client_peer *p, int error, uint64_t now)
{
    struct client *c = p->client;
    bool via_relay = c->has_relay && !p->direct;
    bool absent = via_relay && !p->greeted &&
                  (error == UV_ECONNREFUSED || error == UV_ENOENT || error == UV_EACCES);
    uint64_t wait_ms = c->session.ttl_ms > RELAY_WAIT_MS ? c->session.ttl_ms : RELAY_WAIT_MS;
    if (via_relay && error == UV_EPERM)
        c->has_relay = false;
    if (via_relay && error == UV_EBUSY)
        drop_followers(c);
    if (via_relay && !absent)
        c->relay_absent_mono_ns = 0;
    else if (absent && c->relay_absent_mono_ns == 0)
        c->relay_absent_mono_ns = now;
    p->direct = absent && !is_relay(p);
    if (is_relay(p)) /* The proxy may choose a different node next time. */
        p->node_id = 0;
    return c->has_relay &&
           (c->relay_absent_mono_ns == 0 || (now - c->relay_absent_mono_ns) / NS_PER_MS < wait_ms);
}

static void peer_on_lost(void *arg, int error, const char *text)
{
    struct client_peer *p = arg;
    struct client *c = p->client;
    uint64_t now = now_mono(c), random = random_next(&c->random);
    bool was_ready = p->greeted;
    bool was_direct = p->direct;
    bool relay_usable = c->config.relay != NULL && on_relay_failure(p, error, now);
    p->conn = NULL;
    p->greeted = false;
    p->pinged_mono_ns = 0;
    bool refused = error == UV_EPROTONOSUPPORT && !(was_direct && relay_usable);
    /* Failing to reach the proxy does not clear the node's earlier refusal. */
    p->refused = refused || (p->refused && p->direct);
    if (refused) /* The error is permanent. */
        (void)breaker_trip(&p->breaker, &rule, now, random);
    else
        (void)breaker_fail(&p->breaker, &rule, now, random);
    set_error(p, text);
    p->timed_out = error == UV_ETIMEDOUT;
    p->over_quota = error == UV_EBUSY && c->has_relay && !was_direct;
    warm_on_closed(p, now);
    c->n_reconnects += was_ready;
    requests_on_lost(c, p);
    demote(c, p);
    /* An unusable proxy counts as a permanent refusal, because its address cannot be tried as a
     * node. */
    p->refused |= is_relay(p) && !relay_usable;
}

static void peer_on_freed(void *arg)
{
    client_unref(arg);
}

static const struct client_conn_handler peer_handler = {
    .on_wake = peer_on_wake,
    .on_write = peer_on_write,
    .on_hello = peer_on_hello,
    .on_frame = peer_on_frame,
    .on_lost = peer_on_lost,
    .on_freed = peer_on_freed,
};

void route_connect(struct client_peer *p)
{
    struct client *c = p->client;
    struct client_conn_config config = {
        .loop = c->config.loop,
        .address = &p->address,
        .agent = c->agent,
        .host = c->host,
        .connect_timeout_ms = c->config.connect_timeout_ms,
        .tls = c->config.tls,
        .arena = &c->arena,
        .handler = &peer_handler,
        .forward_to = p == &c->route.forwarded ? p->node_id : 0,
        .arg = p,
        .freed_arg = c,
    };
    /* A node queues TLS handshakes under load. Starting over would lose the place in that queue.
     * A mount's proxy makes the handshakes of its clients. */
    if ((c->config.tls != NULL || c->has_relay) && c->session.ttl_ms != 0 &&
        (c->session.id != 0 || p->timed_out))
        config.hello_timeout_ms = HANDSHAKE_MS;
    if (c->has_relay && !p->direct) {
        config.address = &c->relay;
        config.member = is_relay(p) ? "" : p->text;
        config.relay_key = c->config.relay_key;
        if (p == &c->route.forwarded)
            drop_followers(c);
    }
    c->n_refs++;
    p->claims_leader = p->greeted = p->was_primary = false;
    p->pinged_mono_ns = 0;
    p->tried_mono_ns = now_mono(c);
    breaker_begin(&p->breaker);
    p->serial = ++c->route.n_connections;
    p->conn = client_conn_new(&config);
}

/* ---- Liveness ---- */

void route_drop_silent(struct client_peer *p)
{
    struct client_conn *k = p->conn;
    p->conn = NULL;
    client_conn_close(k);
    peer_on_lost(p, UV_ETIMEDOUT, "the node stopped responding");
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
        trip(c, p, now);
        if (route_any(c) != p)
            requests_on_silent(c, p);
    } else if (p->pinged_mono_ns == 0 && (silent > limit * NS_PER_MS || suspect(c, p, now))) {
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
         (r->n_connections == 1 && is_relay(r->peers[0]) && is_opening(r->peers[0], now))))
        return;
    /* Start with the first configured address only, and try all addresses from the next tick on. */
    unsigned n = r->n_connections == 0 ? 1 : r->n_peers;
    for (unsigned i = 0; i < n && i < r->n_peers; i++)
        if (r->peers[i] != r->primary &&
            (forward_is_bypassed(r->peers[i]) || !duplicates_primary(r->peers[i], now)))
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

static void on_tick(struct boot_timer *t)
{
    struct client *c = t->arg;
    struct route *r = &c->route;
    uint64_t now = now_mono(c);
    uint64_t next_ms = something_due(c) ? BUSY_TICK_MS : IDLE_TICK_MS;
    if (c->stopped)
        return;
    if (r->primary != NULL)
        watch_primary(c, now);
    if (r->primary == NULL || (!c->config.pinned && suspect(c, r->primary, now))) {
        seek_leader(c);
        bool slow = r->seek_mono_ns != 0 && now - r->seek_mono_ns > SEEK_FAST_MS * NS_PER_MS;
        next_ms = slow ? SEEK_TICK_SLOW_MS : SEEK_TICK_MS;
        next_ms += random_below(&c->random, next_ms / 4);
    } else if (!c->config.pinned) {
        drop_others(c);
        forward_try_direct(c, now);
        if (!warm_maintain(c, now))
            probe(c, now);
        prefetch_names(c, now);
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

/* ---- Lifecycle and accessors ---- */

static void recall_members(struct client *c)
{
    struct known_members k = c->config.read_known(c->config.tls_dir);
    bool applies = false;
    for (unsigned i = 0; i < c->route.n_peers; i++)
        applies |= known_members_include(&k, c->route.peers[i]->text);
    for (char *rest = k.current; applies && rest != NULL;) {
        const char *text = strsep(&rest, ",");
        struct client_peer *p = peer_by_text(c, text) == NULL ? peer_add(c, text, false) : NULL;
        if (p != NULL)
            p->is_recalled = true;
    }
    known_members_deinit(&k);
}

int route_init(struct client *c, const char *addresses)
{
    char *list = xstrdup(addresses), *rest = list, *word;
    int rc = 0;
    c->route.tick.cb = on_tick;
    c->route.tick.arg = c;
    c->route.forwarded.client = c;
    c->relay.is_unix = true;
    c->has_relay = c->config.relay != NULL && strlen(c->config.relay) <= ADDRESS_HOST_BYTES_MAX;
    if (c->has_relay)
        (void)snprintf(c->relay.host, sizeof c->relay.host, "%s", c->config.relay);
    while (rc == 0 && (word = strsep(&rest, ",")) != NULL) {
        struct address a;
        char text[300];
        if (c->route.n_peers == CLIENT_ADDRESSES_MAX || address_parse(word, &a) < 0 ||
            (!a.is_unix && a.port == 0))
            rc = -EINVAL;
        else if (peer_by_text(c, address_format(&a, text, sizeof text)) == NULL)
            /* Cannot fail: the address and count were checked above. */
            (void)peer_add(c, text, true);
    }
    free(list);
    if (rc < 0)
        route_deinit(c);
    else if (c->config.read_known != NULL)
        recall_members(c);
    return rc;
}

void route_start(struct client *c)
{
    c->route.seek_mono_ns = now_mono(c);
    boot_timer_set(&c->timers, &c->route.tick, 0);
}

void route_stop(struct client *c)
{
    boot_timer_stop(&c->timers, &c->route.tick);
    c->route.idle = false;
    c->route.primary = NULL;
    for (unsigned i = 0; i < c->route.n_peers; i++)
        peer_drop_conn(c->route.peers[i]);
    peer_drop_conn(&c->route.forwarded);
}

void route_deinit(struct client *c)
{
    for (unsigned i = 0; i < c->route.n_peers; i++)
        free(c->route.peers[i]);
    c->route.n_peers = 0;
}

struct client_peer *route_any(struct client *c)
{
    struct route *r = &c->route;
    struct client_peer *found = r->primary;
    if (found != NULL && found->breaker.state == BREAKER_CLOSED)
        return found;
    for (unsigned i = 0; i < r->n_peers; i++) {
        struct client_peer *p = r->peers[i];
        if (p->conn == NULL || !client_conn_ready(p->conn))
            continue;
        if (p->breaker.state == BREAKER_CLOSED)
            return p;
        if (found == NULL)
            found = p;
    }
    return found;
}

bool client_in_touch(const struct client *c)
{
    const struct client_peer *p = c->route.primary;
    return p != NULL &&
           (p->pinged_mono_ns == 0 || now_mono(c) - p->pinged_mono_ns < SUSPECT_MS * NS_PER_MS);
}

unsigned client_nodes(const struct client *c, struct client_node *ret_nodes, unsigned max)
{
    const struct route *r = &c->route;
    unsigned n = 0;
    for (; n < r->n_peers && n < max; n++) {
        const struct client_peer *p = r->peers[n];
        ret_nodes[n] =
            (struct client_node){.node_id = p->node_id,
                                 .connected = p->conn != NULL && client_conn_ready(p->conn),
                                 .leads = p == r->primary,
                                 .breaker = breaker_state_names[p->breaker.state],
                                 .n_opened = p->breaker.n_opened};
        (void)snprintf(ret_nodes[n].address, sizeof ret_nodes[n].address, "%s", p->text);
    }
    return n;
}

void route_not_leader(struct client *c,
                      struct client_peer *p,
                      uint64_t leader_id,
                      const char *address)
{
    struct client_peer *leader = learn(c, leader_id, address);
    if (leader_id == p->node_id)
        leader_id = 0; /* Ignore a node that both claims and denies leadership. */
    if (p->conn == NULL || c->config.pinned)
        return;
    on_leader_report(c, p, leader_id, leader);
}

uint32_t client_level(const struct client *c)
{
    return c->route.level;
}
