/* Polls the status of one node over its own connection, for the "cluster" event.
 *
 * The leader's status does not include the other nodes' certificates.  Without a leader, no node
 * can tell whether a connected peer is running or stalled. */
#ifndef HOLDFAST_TOOLS_GATEWAY_API_NODE_PROBE_H
#define HOLDFAST_TOOLS_GATEWAY_API_NODE_PROBE_H

#include "raftstore/tls/expiry.h"
#include "tools/gateway/core/gateway.h"

enum node_state { NODE_STATE_UNKNOWN, NODE_STATE_UP, NODE_STATE_DOWN };

struct node_probe {
    struct gateway *gw;
    struct client *client; /* NULL if the node's address is invalid. */
    bool in_flight;
    enum node_state state; /* Outcome of the last query; unknown until the first one completes. */
    /* The node's certificate as of its last response; zeros before that or without TLS. */
    struct tls_validity tls_periods[TLS_PARTS];
};

/* Create a probe for the node that serves clients at `address`.  Never fails. */
struct node_probe *node_probe_new(struct gateway *gw, const char *address);

/* Send a status query, unless one is in flight. */
void node_probe_poll(struct node_probe *p);

/* Close the connection and free the probe asynchronously.  The gateway's shutdown waits for it. */
void node_probe_free(struct node_probe *p);

#endif
