/* Propagates W3C Trace Context for HTTP requests and manages their spans. */
#ifndef HOLDFAST_TOOLS_GATEWAY_HTTP_TRACING_H
#define HOLDFAST_TOOLS_GATEWAY_HTTP_TRACING_H

#include "tools/gateway/http/request.h"

/* Continue the client's trace (traceparent, tracestate) or start a new one, and start the span.  A
 * malformed or repeated traceparent is ignored. */
void tracing_begin(struct http_request *request, const char *method, struct bytes path);

/* Add traceparent to the response and end the span. */
void tracing_response(struct http_request *request, unsigned status);

/* End the span, if still open, as cancelled by the client. */
void tracing_gone(struct http_request *request);

#endif
