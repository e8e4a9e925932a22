/* Tracks the connected gateways that are older than 1.0.0 (LOCK_LEVEL_USERS).  They respond with 401
 * to the logins of the cluster's users.  Every release sends its name and level in the hello. */
#include "raftstore/listener/listener_internal.h"

#include <stdio.h>

#define GATEWAY_AGENT "holdfast-gateway"

void old_gateway_note_hello(struct conn *c, const Hf__ClientHello *hello)
{
    const struct identity *identity = stream_identity(c->stream);
    const char *version = strchr(hello->agent, '/');
    /* A mount's proxy forwards the hellos of local users, which must not fail a health check. */
    if (hello->level >= LOCK_LEVEL_USERS || c->old_gateway != NULL ||
        strncmp(hello->agent, GATEWAY_AGENT, sizeof GATEWAY_AGENT - 1) != 0 ||
        (identity != NULL && identity->kind == IDENTITY_MOUNT))
        return;
    struct listener_gateway *g = xcalloc(1, sizeof *g);
    (void)snprintf(g->name, sizeof g->name, "%s", identity != NULL ? identity->name : "");
    (void)snprintf(g->host, sizeof g->host, "%s", hello->host);
    (void)snprintf(g->version, sizeof g->version, "%s", version != NULL ? version + 1 : "");
    c->old_gateway = g;
}

size_t listener_old_gateways(const struct listener *l,
                             const struct listener_gateway *ret[LISTENER_OLD_GATEWAYS_MAX])
{
    const struct conn *c;
    size_t n = 0;
    TAILQ_FOREACH(c, &l->conns, link) {
        if (c->old_gateway == NULL || n == LISTENER_OLD_GATEWAYS_MAX)
            continue;
        size_t i = 0;
        while (i < n && memcmp(ret[i], c->old_gateway, sizeof *ret[i]) != 0)
            i++;
        if (i == n) /* A gateway has several connections. */
            ret[n++] = c->old_gateway;
    }
    return n;
}
