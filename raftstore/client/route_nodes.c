/* The list of known nodes: configured, recalled from an earlier run, or reported by the cluster. */
#include "raftstore/client/route_internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#define PREFETCH_MS 60000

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

void route_drop_conn(struct client_peer *p)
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
    route_drop_conn(p);
    c->route.peers[at] = c->route.peers[--c->route.n_peers];
    free(p);
}

struct client_peer *route_learn(struct client *c, uint64_t node_id, const char *text)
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

void route_learn_members(struct client *c, Hf__Member *const *members, size_t n_members)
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
        p = route_learn(c, m->node_id, m->client_address);
        if (p != NULL)
            p->listed = true;
    }
    for (unsigned i = r->n_peers; i-- > 0;) {
        struct client_peer *p = r->peers[i];
        if (!p->seed && !p->listed && !p->is_recalled && p->conn == NULL)
            peer_remove(c, i);
    }
}

void route_drop_duplicates(struct client *c, struct client_peer *p)
{
    for (unsigned i = c->route.n_peers; i-- > 0;) {
        struct client_peer *q = c->route.peers[i];
        if (q != p && q->node_id == p->node_id && !q->seed && q != c->route.primary)
            peer_remove(c, i);
    }
}

void route_prefetch_names(struct client *c, uint64_t now)
{
    struct route *r = &c->route;
    if (r->prefetched_mono_ns != 0 && now - r->prefetched_mono_ns < PREFETCH_MS * NS_PER_MS)
        return;
    r->prefetched_mono_ns = now;
    for (unsigned i = 0; i < r->n_peers; i++)
        client_conn_prefetch(&r->peers[i]->address);
}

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
    c->route.tick.cb = route_on_tick;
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

void route_deinit(struct client *c)
{
    for (unsigned i = 0; i < c->route.n_peers; i++)
        free(c->route.peers[i]);
    c->route.n_peers = 0;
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
