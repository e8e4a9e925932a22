/* Sets the attributes of a request's span according to the OpenTelemetry conventions for HTTP
 * servers.
 *
 * Spans are exported to other systems, and clients sometimes put tokens in the query
 * ("?access_token=..."), so only the values of known query parameters are recorded. */
#ifndef HOLDFAST_TOOLS_GATEWAY_HTTP_HTTP_SPAN_H
#define HOLDFAST_TOOLS_GATEWAY_HTTP_HTTP_SPAN_H

#include "raftstore/base/buf.h"
#include "tools/gateway/http/request.h"

/* Set the span's request attributes once the headers have arrived. */
void http_span_request(struct http_request *request, const char *method, struct bytes path);

/* Set the span's name and response attributes. */
void http_span_response(struct http_request *request, unsigned status);

/* Append the query string with the values of unknown parameters redacted.  Exported for tests. */
void http_span_query(struct bytes query, struct buf *out);

#endif
