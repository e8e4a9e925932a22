/* Adds rate limit headers to responses: RateLimit and RateLimit-Policy
 * (draft-ietf-httpapi-ratelimit-headers-11), and RateLimit-Limit, -Remaining and -Reset from
 * earlier drafts.  The older headers describe the tighter of the subject and owner_id limits. */
#ifndef HOLDFAST_TOOLS_GATEWAY_HTTP_RATELIMIT_HEADERS_H
#define HOLDFAST_TOOLS_GATEWAY_HTTP_RATELIMIT_HEADERS_H

#include "tools/gateway/http/request.h"

/* Add the rate limit headers to a response.  Adds nothing if no limit applies. */
void ratelimit_headers_add(const struct http_request *request, struct MHD_Response *response);

#endif
