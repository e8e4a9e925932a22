#include "tools/gateway/api/node_probe.h"

#include "raftstore/base/version.h"

#include <stdlib.h>
#include <string.h>

#define TIMEOUT_MS 2000u

struct node_probe *node_probe_new(struct gateway *gw, const char *address)
{
    char agent[VERSION_AGENT_BYTES];
    struct node_probe *p = xcalloc(1, sizeof *p);
    struct client_config config = {
        .loop = gw->loop,
        .addresses = address,
        .tls = gw->tls,
        .agent = version_agent("holdfast-gateway", agent),
        .pinned = true,
    };
    p->gw = gw;
    if (address[0] == '\0' || client_new(&config, &p->client) < 0)
        p->client = NULL;
    return p;
}

/* Return the named metric of a status response, or `absent` if the node does not report it. */
static uint64_t node_status_metric(const Hf__Status *status, const char *name, uint64_t absent)
{
    for (size_t i = 0; i < status->n_metrics; i++)
        if (strcmp(status->metrics[i]->name, name) == 0)
            return status->metrics[i]->value;
    return absent;
}

static void on_status(void *arg, const struct client_reply *reply)
{
    struct node_probe *p = arg;
    const Hf__Status *s = reply->status == 0 ? reply->query->status : NULL;
    p->in_flight = false;
    p->state = s != NULL ? NODE_STATE_UP : NODE_STATE_DOWN;
    if (s == NULL)
        return;
    for (enum tls_part part = 0; part < TLS_PARTS; part++)
        p->tls_periods[part] =
            (struct tls_validity){(int64_t)node_status_metric(s, tls_parts[part].begins, 0),
                                  (int64_t)node_status_metric(s, tls_parts[part].expires, 0)};
}

void node_probe_poll(struct node_probe *p)
{
    Hf__Query q = HF__QUERY__INIT;
    if (p->client == NULL || p->in_flight)
        return;
    q.what = HF__QUERY__WHAT__STATUS;
    client_set_tls(p->client, p->gw->tls); /* The gateway may have reloaded its certificate. */
    p->in_flight = client_query(p->client, &q, TIMEOUT_MS, false, on_status, p) == 0;
}

static void on_closed(void *arg)
{
    struct node_probe *p = arg;
    p->gw->n_commands--;
    free(p);
}

void node_probe_free(struct node_probe *p)
{
    p->gw->n_commands++;
    if (p->client != NULL)
        client_close(p->client, 0, on_closed, p);
    else
        on_closed(p);
}
