/* What a call's span tells of its request, as OpenTelemetry's conventions for HTTP servers have it.
 *
 * Spans leave the house, so of a query only what this API knows is told: clients put tokens there by
 * mistake ("?access_token=..."). */
#ifndef HOLDFAST_TOOLS_GATEWAY_HTTP_HTTP_SPAN_H
#define HOLDFAST_TOOLS_GATEWAY_HTTP_HTTP_SPAN_H

#include "tools/gateway/codec/buf_view.h"
#include "tools/gateway/http/request.h"

/* The head came. */
void http_span_request(struct call *call, const char *method, struct bytes path);

/* It is being answered: what is known by now, and the span's name. */
void http_span_answer(struct call *call, unsigned status);

/* The query with the values of unknown parameters left out.  For http_span_request(), and for
 * tests. */
void http_span_query(struct bytes query, struct buf *out);

#endif
