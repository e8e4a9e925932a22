/* Converts cluster events to the names and JSON of the HTTP event streams. */
#ifndef HOLDFAST_TOOLS_GATEWAY_API_EVENT_JSON_H
#define HOLDFAST_TOOLS_GATEWAY_API_EVENT_JSON_H

#include "tools/gateway/core/gateway.h"

/* Return the API name of an event, such as "granted", or NULL if the API does not expose it. */
const char *event_name(const Hf__Event *e);

/* Return the event as JSON in a buffer that the caller owns.
 *
 * @old_name: include `lock_id`.
 * @new_name: include `new_lock_id` for a rename. */
struct buf event_json(const struct gateway *gw, const Hf__Event *e, bool old_name, bool new_name);

#endif
