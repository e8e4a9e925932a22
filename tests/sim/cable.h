/* Simulated TCP connections between applications and nodes.
 *
 * Bytes arrive in order, possibly in pieces.  Nothing arrives during a partition, and after a long
 * one each end times out independently.  When a node crashes, its peers see the connection close
 * once the network is reachable. */
#ifndef HOLDFAST_SIM_CABLE_H
#define HOLDFAST_SIM_CABLE_H

#include "tests/sim/world.h"

struct cable;
enum cable_end { CABLE_APP, CABLE_NODE };

struct cable_ops {
    void (*connected)(void *arg);                 /* The application's end only. */
    void (*bytes)(void *arg, struct bytes bytes); /* May close the connection. */
    void (*lost)(void *arg, int error);           /* Implicitly closes this end. */
};

/* Connect to `node` through `via`, which may be the same.  connected() or lost() follows. */
struct cable *cable_connect(struct world *w,
                            unsigned app,
                            unsigned via,
                            unsigned node,
                            const struct cable_ops *ops,
                            void *arg);
/* Take the node's end of a connection that was accepted. */
void cable_take(struct cable *c, const struct cable_ops *ops, void *arg);
void cable_send(struct cable *c, enum cable_end from, struct bytes bytes);
/* Close one end, which then receives no more callbacks. */
void cable_close(struct cable *c, enum cable_end end);

/* ---- Implemented by the world ---- */

/* Return true if a partition blocks traffic from this end. */
bool world_is_cut(const struct world *w, unsigned app, unsigned node, enum cable_end from);
/* Can `via` pass data from this end between an application and `node`? */
bool world_can_forward(const struct world *w, unsigned via, unsigned node, enum cable_end from);
/* Hold back the responses of all nodes to an application for some time, or its requests too. */
void world_cut_off(struct world *w, unsigned app, bool cuts_requests, uint64_t duration_ns);
/* Return the time until which the process is stopped, or 0 if it is running. */
uint64_t world_app_asleep_ns(const struct world *w, unsigned app);
uint64_t world_node_asleep_ns(const struct world *w, unsigned node);
/* Give a new connection to the node. Return: false: it is down. */
bool world_accept(struct world *w, unsigned node, struct cable *c);

#endif
