#include "tools/gateway/http/tracing.h"

#include "raftstore/base/log.h"
#include "tools/gateway/http/http_span.h"

struct headers {
    const char *parent;
    unsigned n_parents;
    struct buf state; /* All tracestate headers, joined with commas. */
};

static enum MHD_Result
on_header(void *arg, enum MHD_ValueKind kind, const char *name, const char *value)
{
    struct headers *h = arg;
    (void)kind;
    if (value == NULL)
        return MHD_YES;
    if (strcasecmp(name, "traceparent") == 0) {
        h->parent = value;
        h->n_parents++;
    } else if (strcasecmp(name, "tracestate") == 0) {
        if (h->state.size > 0)
            buf_add(&h->state, ",", 1);
        buf_add(&h->state, value, strlen(value));
    }
    return MHD_YES;
}

/* Adopt the client's trace context.  Returns false if the request has no valid traceparent. */
static bool adopt_context(struct http_request *request)
{
    struct headers h = {0};
    if (MHD_lookup_connection_value(request->mhd, MHD_HEADER_KIND, "traceparent") == NULL)
        return false;
    (void)MHD_get_connection_values(request->mhd, MHD_HEADER_KIND, on_header, &h);
    bool valid = h.n_parents == 1 && trace_parse(bytes_str(h.parent), &request->trace);
    if (valid)
        (void)trace_state_parse(buf_bytes(&h.state), request->trace.state);
    else
        LOG_DEBUG("ignoring a malformed or repeated traceparent header", "n=%u bytes=%zu",
                  h.n_parents, strlen(h.parent));
    buf_deinit(&h.state);
    return valid;
}

/* Return true if requests for this path get spans.  Only lock operations do; health checks and
 * metrics do not. */
static bool is_recorded(struct bytes path)
{
    static const char *const locks[] = {"/locks", "/fleetlock/", "/terraform/"};
    for (unsigned i = 0; i < sizeof locks / sizeof locks[0]; i++)
        if (path.size >= strlen(locks[i]) && memcmp(path.data, locks[i], strlen(locks[i])) == 0)
            return true;
    return false;
}

void tracing_begin(struct http_request *request, const char *method, struct bytes path)
{
    struct gateway *gw = request->gw;
    bool taken = adopt_context(request);
    if (is_recorded(path))
        request->span =
            span_begin(gw->spans, "HTTP", SPAN_SERVER, taken ? &request->trace : NULL, true);
    if (request->span != NULL)
        trace_copy(&request->trace, &request->span->context);
    else if (!taken)
        trace_begin(&gw->random, false, &request->trace);
    else if (gw->spans != NULL && is_recorded(path))
        /* Downstream services must not sample a trace that the gateway drops. */
        request->trace.flags = 0;
    http_span_request(request, method, path);
}

void tracing_response(struct http_request *request, unsigned status)
{
    char text[TRACE_PARENT_BYTES + 1];
    if (!trace_is_set(&request->trace))
        return; /* Tracing never started, because the request headers were malformed. */
    (void)MHD_add_response_header(request->response, "traceparent",
                                  trace_format(&request->trace, text));
    http_span_response(request, status);
    span_end(request->span);
    request->span = NULL;
}

void tracing_gone(struct http_request *request)
{
    span_text(request->span, "error.type", bytes_str("cancelled"));
    span_set_status(request->span, SPAN_ERROR, "the client disconnected");
    span_end(request->span);
    request->span = NULL;
}
