/* Cross-origin resource sharing (CORS) for the origins listed with --allow-origin.
 *
 * A browser lets a cross-origin page read a response only if the response names the page's origin.
 * Before a request with an access token, it sends a preflight request without the token.  Without
 * --allow-origin the gateway sends no CORS headers.
 *
 * Responses never allow credentials, so a page must send its own token and "*" grants nothing
 * without one.  "*" does not cover the unauthenticated health and metrics endpoints, because an
 * external page could otherwise read them through a browser on a private network. */
#ifndef HOLDFAST_TOOLS_GATEWAY_HTTP_CORS_H
#define HOLDFAST_TOOLS_GATEWAY_HTTP_CORS_H

#include "tools/gateway/http/request.h"

/* Respond to a CORS preflight request.  Returns false if the request is not a preflight or CORS is
 * disabled. */
bool cors_preflight(struct http_request *request, const char *method);

/* Add the CORS headers to a response. */
void cors_add(const struct http_request *request, struct MHD_Response *response);

#endif
