/* A modelled client that ends the locks of jobs by their tokens, as an operator does. */
#include "tests/sim/sim.h"

void breaker_act(struct world *w, unsigned number)
{
    struct client *c = &w->clients[number];
    Hf__Command m = HF__COMMAND__INIT;
    const char *name = world_chance(w, 120) ? sim_jobs_pick_lock(w, &m.token) : NULL;
    if (name == NULL)
        return;
    ProtobufCBinaryData path = pack_binary(bytes_str(name));
    m.op = world_chance(w, 750) ? LOCK_OP_BREAK : LOCK_OP_RELEASE;
    m.flags = client_meddling_flags(w, m.op);
    m.n_paths = 1;
    m.paths = &path;
    world_trace(w, "client %u ends token %llu", number, (unsigned long long)m.token);
    client_send(w, c, &m, 0);
    c->requests[SLOT_OP].meddles = true;
}
