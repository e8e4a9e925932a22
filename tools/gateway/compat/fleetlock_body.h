/* What a machine says of itself in the FleetLock protocol:
 *
 *     {"client_params": {"id": "c988d2509fdf4cdc", "group": "workers"}}
 *
 * Members that are not known are let pass: a later version of the protocol may have more. */
#ifndef HOLDFAST_TOOLS_GATEWAY_COMPAT_FLEETLOCK_BODY_H
#define HOLDFAST_TOOLS_GATEWAY_COMPAT_FLEETLOCK_BODY_H

#include "raftstore/base/buf.h"

#define FLEET_ID_BYTES_MAX 1024u

struct fleet_body {
    struct json_t *root; /* Owns the texts. */
    struct bytes id;     /* 1..FLEET_ID_BYTES_MAX bytes. */
    struct bytes group;  /* A valid one (tools/gateway/config/fleetlock_slots.h). */
};

/* Read a body; it is changed (text_file.h).
 *
 * Return: NULL, and fleet_body_deinit() frees *ret; or what is wrong, in a sentence that lives for
 * ever. */
const char *fleet_body_read(struct buf *body, struct fleet_body *ret);
void fleet_body_deinit(struct fleet_body *b);

#endif
