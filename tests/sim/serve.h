/* The client interface of a simulated node: the real listener, queries and events over virtual
 * streams. */
#ifndef HOLDFAST_SIM_SERVE_H
#define HOLDFAST_SIM_SERVE_H

#include "raftstore/replica/replica.h"
#include "tests/sim/cable.h"

struct serve;

/* Start serving on a node. The node has no events up to `image_index`. */
struct serve *serve_new(struct world *w,
                        unsigned node,
                        struct replica *replica,
                        int64_t drift_ppm,
                        uint64_t offset_ns,
                        uint64_t image_index);
/* Stop serving after a crash. NULL is accepted. */
void serve_free(struct serve *s);

/* Schedule the end of the node's turn after input has arrived. */
void serve_turn(struct serve *s);
/* Submit deferred requests that are due. Return: the next wakeup time on the node's clock. */
uint64_t serve_submit(struct serve *s);
/* Write the pending output. */
void serve_flush(struct serve *s);
void serve_accept(struct serve *s, struct cable *c);

/* The replica's outputs. Ids of requests from here are 2^32 and above. */
#define SERVE_REQUEST_MIN (UINT64_C(1) << 32)
void serve_command_done(struct serve *s,
                        uint64_t request_id,
                        enum replica_status status,
                        const struct lock_result *result,
                        uint64_t index);
void serve_read_done(struct serve *s, uint64_t request_id, enum replica_status status);
void serve_effects(struct serve *s,
                   uint64_t index,
                   uint64_t stamp_ns,
                   const struct lock_effects *effects);
/* Return true if the node has subscribers. */
bool serve_is_watched(const struct serve *s);
void serve_installed(struct serve *s, uint64_t index);
/* The cluster's level may have risen. */
void serve_tell_level(struct serve *s);
/* Inject a fault: discard the node's events, as on a buffer overflow. */
void serve_forget_events(struct serve *s);

/* Schedule the end of the node's turn. Implemented by the world. */
void world_node_turn(struct world *w, unsigned node);

#endif
