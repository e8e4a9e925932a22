/* Server-sent event streams (WHATWG HTML, section 9.2): GET /locks/{lock_id}/events for one lock,
 * and GET /events for all locks that the client may read.
 *
 * The streams share a dedicated cluster client, which exists while any stream is open.  It
 * subscribes to the watched paths, or to everything if they exceed one subscription.  A stream
 * starts with the lock's state from a query and continues with the events after that query's log
 * index.  If events are missed, the state is sent again.
 *
 * An open stream implies that its client's view is current.  A gateway that has lost the cluster
 * therefore ends its streams and refuses new ones. */
#ifndef HOLDFAST_TOOLS_GATEWAY_API_EVENT_STREAM_H
#define HOLDFAST_TOOLS_GATEWAY_API_EVENT_STREAM_H

#include "tools/gateway/core/gateway.h"

struct streams *event_streams_new(struct gateway *gw);

/* End all streams after their buffered output is sent. */
void event_streams_stop_all(struct streams *ss);

/* End the streams whose credentials are no longer valid, or whose lock is no longer readable. */
void event_streams_reauthorize(struct streams *ss);

/* Make the event streams' cluster client use the gateway's reloaded TLS certificate. */
void event_streams_set_tls(struct streams *ss);

/* Free `ss` and call `cb`, possibly before returning.  All streams must have ended. */
void event_streams_close(struct streams *ss, void (*cb)(void *arg), void *arg);

#endif
