/* What an answer says of rate limits: the fields RateLimit and RateLimit-Policy
 * (draft-ietf-httpapi-ratelimit-headers-11), and RateLimit-Limit, -Remaining and -Reset of earlier
 * drafts, which describe the tighter limit of the subject's and the owner_id's. */
#ifndef HOLDFAST_TOOLS_GATEWAY_HTTP_RATELIMIT_HEADERS_H
#define HOLDFAST_TOOLS_GATEWAY_HTTP_RATELIMIT_HEADERS_H

#include "tools/gateway/http/request.h"

/* Add what is known of the call to its answer: nothing where no limit applies. */
void rate_fields_add(const struct call *call, struct MHD_Response *response);

#endif
