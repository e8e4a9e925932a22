/* What a request may do with the connection that it came by. */
#ifndef HOLDFAST_TOOLS_GATEWAY_HTTP_CONN_H
#define HOLDFAST_TOOLS_GATEWAY_HTTP_CONN_H

#include "raftstore/base/bytes.h"

struct conn;

/* Leave it alone until conn_resume(), and watch it for the client's hang-up meanwhile; that ends in
 * call_gone(). */
void conn_suspend(struct conn *c);
void conn_resume(struct conn *c);

/* Whose it is, for limits: valid as long as it is open. */
struct bytes conn_peer(const struct conn *c);

/* End it now: what it waits for is not worth waiting for. */
void conn_shut(struct conn *c);

#endif
