/* Sends the 409 response for an acquire that conflicts with a holder of the lock or of an
 * overlapping lock. */
#ifndef HOLDFAST_TOOLS_GATEWAY_API_CONFLICT_H
#define HOLDFAST_TOOLS_GATEWAY_API_CONFLICT_H

#include "tools/gateway/http/request.h"

struct conflict {
    struct bytes lock_id; /* The requested lock. */
    struct bytes holder;  /* Conflicting owner; empty if unknown. */
    uint64_t holder_deadline_ns;
    struct bytes blocker; /* The conflicting lock if it is a different one, otherwise empty. */
    bool names_lock;      /* Include `lock_id` in the response. */
};

void conflict_respond(struct http_request *request, const struct conflict *t);

#endif
