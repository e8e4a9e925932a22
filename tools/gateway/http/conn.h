/* Operations that a request handler can perform on its HTTP connection. */
#ifndef HOLDFAST_TOOLS_GATEWAY_HTTP_CONN_H
#define HOLDFAST_TOOLS_GATEWAY_HTTP_CONN_H

#include "raftstore/base/bytes.h"

struct conn;

/* Suspend the connection until conn_resume().  A client disconnect in the meantime calls
 * request_abort(). */
void conn_suspend(struct conn *c);
void conn_resume(struct conn *c);

/* Until conn_resume(), drop the connection if the client's host is silent for ten seconds, because
 * a dead waiter would be granted a whole lease. */
void conn_set_waiting(struct conn *c);

/* Until conn_resume(), make this connection the first to be evicted near the connection limit. */
void conn_set_expendable(struct conn *c);

/* Return true if the client has closed the connection or its sending side, even if its request is
 * still unread.  TCP does not distinguish the two. */
bool conn_has_hung_up(const struct conn *c);

/* Return the peer address used for rate limiting.  Valid while the connection is open. */
struct bytes conn_peer(const struct conn *c);

/* Shut the connection down immediately, discarding any pending response. */
void conn_shut(struct conn *c);

#endif
