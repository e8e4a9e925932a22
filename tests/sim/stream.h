/* Attaches a stream to a simulated connection. */
#ifndef HOLDFAST_SIM_STREAM_H
#define HOLDFAST_SIM_STREAM_H

#include "raftstore/stream/stream.h"
#include "tests/sim/cable.h"

/* The node's end of a connection that was accepted. */
struct stream *sim_stream_new(struct stream_hub *hub, struct cable *cable);

#endif
