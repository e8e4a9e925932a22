#include "tools/gateway/http/cors.h"

#include <string.h>

/* Response headers exposed to scripts in addition to the CORS-safelisted ones. */
static const char exposed[] =
    "Allow, Holdfast-Grant, RateLimit, RateLimit-Limit, RateLimit-Policy, RateLimit-Remaining, "
    "RateLimit-Reset, Retry-After, traceparent, WWW-Authenticate";

static const char *header(const struct http_request *request, const char *name)
{
    return MHD_lookup_connection_value(request->mhd, MHD_HEADER_KIND, name);
}

/* Return the value for Access-Control-Allow-Origin, or NULL if the origin may not read the
 * response. */
static const char *allowed_origin(const struct http_request *request)
{
    const struct origins *origins = &request->gw->options->origins;
    const char *origin = header(request, MHD_HTTP_HEADER_ORIGIN);
    bool is_open = request->kind == ENDPOINT_HEALTH || request->kind == ENDPOINT_READY ||
                   request->kind == ENDPOINT_METRICS;
    if (origin == NULL || origins_contains(origins, origin))
        return origin;
    return origins->any && !is_open ? "*" : NULL;
}

bool cors_preflight(struct http_request *request, const char *method)
{
    if (!origins_some(&request->gw->options->origins) ||
        strcmp(method, MHD_HTTP_METHOD_OPTIONS) != 0 ||
        header(request, MHD_HTTP_HEADER_ORIGIN) == NULL ||
        header(request, MHD_HTTP_HEADER_ACCESS_CONTROL_REQUEST_METHOD) == NULL)
        return false;
    request->kind = ENDPOINT_PREFLIGHT;
    if (allowed_origin(request) != NULL)
        request_respond_empty(request, MHD_HTTP_NO_CONTENT);
    else
        problem_respond(request, &PROBLEM_FORBIDDEN,
                        "CORS request denied: this origin is not listed in --allow-origin");
    return true;
}

/* Add the preflight response headers.  All request headers are allowed because the gateway ignores
 * unknown ones. */
static void add_preflight(const struct http_request *request, struct MHD_Response *response)
{
    const char *headers = header(request, MHD_HTTP_HEADER_ACCESS_CONTROL_REQUEST_HEADERS);
    (void)MHD_add_response_header(response, MHD_HTTP_HEADER_ACCESS_CONTROL_ALLOW_METHODS,
                                  "GET, HEAD, POST");
    if (headers != NULL && headers[0] != '\0')
        (void)MHD_add_response_header(response, MHD_HTTP_HEADER_ACCESS_CONTROL_ALLOW_HEADERS,
                                      headers);
    (void)MHD_add_response_header(response, MHD_HTTP_HEADER_ACCESS_CONTROL_MAX_AGE, "600");
}

void cors_add(const struct http_request *request, struct MHD_Response *response)
{
    if (!origins_some(&request->gw->options->origins))
        return;
    const char *origin = allowed_origin(request);
    (void)MHD_add_response_header(response, MHD_HTTP_HEADER_VARY, "Origin");
    if (origin == NULL)
        return;
    (void)MHD_add_response_header(response, MHD_HTTP_HEADER_ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    if (request->kind == ENDPOINT_PREFLIGHT)
        add_preflight(request, response);
    else
        (void)MHD_add_response_header(response, MHD_HTTP_HEADER_ACCESS_CONTROL_EXPOSE_HEADERS,
                                      exposed);
}
