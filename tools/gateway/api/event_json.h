/* Events of the cluster in the words of the API. */
#ifndef HOLDFAST_TOOLS_GATEWAY_API_EVENT_JSON_H
#define HOLDFAST_TOOLS_GATEWAY_API_EVENT_JSON_H

#include "tools/gateway/core/gateway.h"

/* "granted"; NULL: it is not for clients of the API. */
const char *event_name(const Hf__Event *e);

/* Its data, the caller's.  A renaming has two names.
 *
 * @old_name, @new_name: is that one told? */
struct buf event_json(const struct gateway *gw, const Hf__Event *e, bool old_name, bool new_name);

#endif
