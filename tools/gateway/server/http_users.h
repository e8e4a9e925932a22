/* Counts the requests, refusals and connections of each user (telemetry/user_counts.h).
 *
 * A connection belongs to the user of its latest request.  The gateway's own /metrics needs no
 * credentials, so only the log and the cluster receive the names. */
#ifndef HOLDFAST_TOOLS_GATEWAY_SERVER_HTTP_USERS_H
#define HOLDFAST_TOOLS_GATEWAY_SERVER_HTTP_USERS_H

#include "tools/gateway/http/conn_internal.h"
#include "tools/gateway/http/request.h"

/* Assign a request's connection to a user.  Call after router_head(). */
void http_users_identify(const struct http_request *request);

/* Count a request that has ended, with or without a response. */
void http_users_count(const struct http_request *request);

/* Count the open connections.  Call once per period. */
void http_users_sample(struct user_counts *counts, struct conns *cs);

#endif
