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
static bool take_up(struct call *call)
{
    struct headers h = {0};
    if (MHD_lookup_connection_value(call->mhd, MHD_HEADER_KIND, "traceparent") == NULL)
        return false;
    (void)MHD_get_connection_values(call->mhd, MHD_HEADER_KIND, on_header, &h);
    bool valid = h.n_parents == 1 && trace_parse(bytes_str(h.parent), &call->trace);
    if (valid)
        (void)trace_state_parse(bytes_of(h.state.data, h.state.size), call->trace.state);
    else
        LOG_DEBUG("traceparent ignored", "n=%u bytes=%zu", h.n_parents, strlen(h.parent));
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

void tracing_begin(struct call *call, const char *method, struct bytes path)
{
    struct gateway *gw = call->gw;
    bool taken = take_up(call);
    if (is_recorded(path))
        call->span = span_begin(gw->spans, "HTTP", SPAN_SERVER, taken ? &call->trace : NULL, true);
    if (call->span != NULL)
        trace_copy(&call->trace, &call->span->context);
    else if (!taken)
        trace_begin(&gw->random, false, &call->trace);
    else if (gw->spans != NULL && is_recorded(path))
        /* Downstream services must not sample a trace that the gateway drops. */
        call->trace.flags = 0;
    http_span_request(call, method, path);
}

void tracing_answer(struct call *call, unsigned status)
{
    char text[TRACE_PARENT_BYTES + 1];
    if (!trace_is_set(&call->trace))
        return; /* The request headers were malformed. */
    (void)MHD_add_response_header(call->response, "traceparent", trace_format(&call->trace, text));
    http_span_answer(call, status);
    span_end(call->span);
    call->span = NULL;
}

void tracing_gone(struct call *call)
{
    span_text(call->span, "error.type", bytes_str("cancelled"));
    span_set_status(call->span, SPAN_ERROR, "the client hung up");
    span_end(call->span);
    call->span = NULL;
}
