#include "tools/gateway/http/cors.h"

#include <string.h>

/* Response headers exposed to scripts in addition to the CORS-safelisted ones. */
static const char exposed[] =
    "Allow, RateLimit, RateLimit-Limit, RateLimit-Policy, RateLimit-Remaining, RateLimit-Reset, "
    "Retry-After, traceparent, WWW-Authenticate";

static const char *header(const struct call *call, const char *name)
{
    return MHD_lookup_connection_value(call->mhd, MHD_HEADER_KIND, name);
}

/* Return the value for Access-Control-Allow-Origin, or NULL if the origin may not read the
 * response. */
static const char *allowed_origin(const struct call *call)
{
    const struct origins *origins = &call->gw->options->origins;
    const char *origin = header(call, MHD_HTTP_HEADER_ORIGIN);
    bool is_open = call->kind == CALL_KIND_HEALTH || call->kind == CALL_KIND_READY ||
                   call->kind == CALL_KIND_METRICS;
    if (origin == NULL || origins_name(origins, origin))
        return origin;
    return origins->any && !is_open ? "*" : NULL;
}

bool cors_preflight(struct call *call, const char *method)
{
    if (!origins_some(&call->gw->options->origins) ||
        strcmp(method, MHD_HTTP_METHOD_OPTIONS) != 0 ||
        header(call, MHD_HTTP_HEADER_ORIGIN) == NULL ||
        header(call, MHD_HTTP_HEADER_ACCESS_CONTROL_REQUEST_METHOD) == NULL)
        return false;
    call->kind = CALL_KIND_PREFLIGHT;
    if (allowed_origin(call) != NULL)
        call_answer_empty(call, MHD_HTTP_NO_CONTENT);
    else
        call_problem(call, &PROBLEM_FORBIDDEN,
                     "web pages of this origin are not served (--allow-origin)");
    return true;
}

/* Add the preflight response headers.  All request headers are allowed because the gateway ignores
 * unknown ones. */
static void add_preflight(const struct call *call, struct MHD_Response *response)
{
    const char *headers = header(call, MHD_HTTP_HEADER_ACCESS_CONTROL_REQUEST_HEADERS);
    (void)MHD_add_response_header(response, MHD_HTTP_HEADER_ACCESS_CONTROL_ALLOW_METHODS,
                                  "GET, HEAD, POST");
    if (headers != NULL && headers[0] != '\0')
        (void)MHD_add_response_header(response, MHD_HTTP_HEADER_ACCESS_CONTROL_ALLOW_HEADERS,
                                      headers);
    (void)MHD_add_response_header(response, MHD_HTTP_HEADER_ACCESS_CONTROL_MAX_AGE, "600");
}

void cors_add(const struct call *call, struct MHD_Response *response)
{
    if (!origins_some(&call->gw->options->origins))
        return;
    const char *origin = allowed_origin(call);
    (void)MHD_add_response_header(response, MHD_HTTP_HEADER_VARY, "Origin");
    if (origin == NULL)
        return;
    (void)MHD_add_response_header(response, MHD_HTTP_HEADER_ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    if (call->kind == CALL_KIND_PREFLIGHT)
        add_preflight(call, response);
    else
        (void)MHD_add_response_header(response, MHD_HTTP_HEADER_ACCESS_CONTROL_EXPOSE_HEADERS,
                                      exposed);
}
