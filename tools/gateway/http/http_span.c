#include "tools/gateway/http/http_span.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

/* Values of http.request.method.  Other methods are reported as _OTHER, so that clients cannot
 * create arbitrary values. */
static const char *const methods[] = {"GET",     "HEAD",  "POST",  "PUT",  "DELETE",
                                      "OPTIONS", "PATCH", "TRACE", "QUERY"};

static const char *const routes[N_ENDPOINTS] = {
    [ENDPOINT_ACQUIRE] = "/locks/acquire",
    [ENDPOINT_ACQUIRE_ANY] = "/locks/acquire-any",
    [ENDPOINT_ACQUIRE_ALL] = "/locks/acquire-all",
    [ENDPOINT_RELEASE] = "/locks/release",
    [ENDPOINT_RENEW] = "/locks/renew",
    [ENDPOINT_WAIT] = "/locks/wait",
    [ENDPOINT_BREAK] = "/locks/break",
    [ENDPOINT_PRE_REBOOT] = "/fleetlock/v1/pre-reboot",
    [ENDPOINT_STEADY_STATE] = "/fleetlock/v1/steady-state",
    [ENDPOINT_TERRAFORM_LOCK] = "/terraform/{name}",
    [ENDPOINT_TERRAFORM_UNLOCK] = "/terraform/{name}",
    [ENDPOINT_SHOW] = "/locks/{lock_id}",
    [ENDPOINT_LIST] = "/locks",
    [ENDPOINT_HISTORY] = "/history",
    [ENDPOINT_EVENTS] = "/locks/{lock_id}/events",
};

/* ---- Queries --------------------------------------------------------------------------- */

static bool is_known(struct bytes name)
{
    static const char *const known[] = {"prefix", "cursor", "limit"};
    for (unsigned i = 0; i < sizeof known / sizeof known[0]; i++)
        if (bytes_equal(name, bytes_str(known[i])))
            return true;
    return false;
}

void http_span_query(struct bytes query, struct buf *out)
{
    static const char hidden[] = "REDACTED"; /* Specified by the OpenTelemetry conventions. */
    const char *p = query.data, *end = p + query.size;
    while (p < end) {
        const char *next = memchr(p, '&', (size_t)(end - p));
        size_t size = (size_t)((next != NULL ? next : end) - p);
        const char *equals = memchr(p, '=', size);
        size_t n_name = equals != NULL ? (size_t)(equals - p) : 0;
        if (out->size > 0)
            buf_add(out, "&", 1);
        if (equals != NULL && is_known(bytes_of(p, n_name))) {
            buf_add(out, p, size);
        } else {
            buf_add(out, p, equals != NULL ? n_name + 1 : 0);
            buf_add(out, hidden, sizeof hidden - 1);
        }
        p = next != NULL ? next + 1 : end;
    }
}

/* ---- Client and server addresses --------------------------------------------------------- */

static const char *header(const struct http_request *request, const char *name)
{
    return MHD_lookup_connection_value(request->mhd, MHD_HEADER_KIND, name);
}

static const char *peer(const struct http_request *request, char out[INET6_ADDRSTRLEN])
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(request->mhd, MHD_CONNECTION_INFO_CLIENT_ADDRESS);
    const struct sockaddr *a = info != NULL ? info->client_addr : NULL;
    const void *address = NULL;
    if (a != NULL && a->sa_family == AF_INET)
        address = &((const struct sockaddr_in *)(const void *)a)->sin_addr;
    else if (a != NULL && a->sa_family == AF_INET6)
        address = &((const struct sockaddr_in6 *)(const void *)a)->sin6_addr;
    return address != NULL ? inet_ntop(a->sa_family, address, out, INET6_ADDRSTRLEN) : NULL;
}

/* Return the first entry of X-Forwarded-For if it is an IP address, or NULL. */
static const char *forwarded(const struct http_request *request, char out[INET6_ADDRSTRLEN])
{
    const char *list = header(request, "X-Forwarded-For");
    uint8_t ignored[sizeof(struct in6_addr)];
    size_t n = list != NULL ? strcspn(list, ", ") : 0;
    if (n == 0 || n >= INET6_ADDRSTRLEN)
        return NULL;
    memcpy(out, list, n);
    out[n] = '\0';
    return inet_pton(AF_INET, out, ignored) == 1 || inet_pton(AF_INET6, out, ignored) == 1 ? out
                                                                                           : NULL;
}

static const char *scheme(const struct http_request *request)
{
    const char *outside = header(request, "X-Forwarded-Proto");
    if (outside != NULL && strcasecmp(outside, "https") == 0)
        return "https";
    return request->gw->options->tls_cert != NULL ? "https" : "http";
}

static void add_addresses(struct http_request *request)
{
    char text[INET6_ADDRSTRLEN];
    struct address server;
    const char *host = header(request, "Host"), *from = peer(request, text);
    if (from != NULL)
        span_text(request->span, "network.peer.address", bytes_str(from));
    const char *client = forwarded(request, text);
    if (client == NULL)
        client = peer(request, text);
    if (client != NULL)
        span_text(request->span, "client.address", bytes_str(client));
    if (host == NULL || strchr(host, '@') != NULL)
        return;
    if (address_parse(host, &server) == 0 && !server.is_unix) {
        span_text(request->span, "server.address", bytes_str(server.host));
        span_number(request->span, "server.port", server.port);
    } else {
        span_text(request->span, "server.address", bytes_str(host));
    }
}

/* ---- Requests -------------------------------------------------------------------------- */

static const char *known_method(const char *method)
{
    for (unsigned i = 0; i < sizeof methods / sizeof methods[0]; i++)
        if (strcmp(method, methods[i]) == 0)
            return methods[i];
    return NULL;
}

void http_span_request(struct http_request *request, const char *method, struct bytes path)
{
    struct buf query = BUF_INIT;
    const char *known = known_method(method), *agent;
    if (request->span == NULL)
        return;
    request->method = known;
    span_text(request->span, "http.request.method", bytes_str(known != NULL ? known : "_OTHER"));
    if (known == NULL)
        span_text(request->span, "http.request.method_original", bytes_str(method));
    span_text(request->span, "url.scheme", bytes_str(scheme(request)));
    span_text(request->span, "url.path", path);
    http_span_query(request->query, &query);
    span_text(request->span, "url.query", buf_bytes(&query));
    buf_deinit(&query);
    agent = header(request, "User-Agent");
    if (agent != NULL)
        span_text(request->span, "user_agent.original", bytes_str(agent));
    add_addresses(request);
}

void http_span_response(struct http_request *request, unsigned status)
{
    char text[16], name[SPAN_NAME_BYTES_MAX];
    const char *route = routes[request->kind], *method = request->method;
    if (request->span == NULL)
        return;
    (void)snprintf(name, sizeof name, "%s%s%s", method != NULL ? method : "HTTP",
                   route != NULL ? " " : "", route != NULL ? route : "");
    span_rename(request->span, name);
    if (route != NULL)
        span_text(request->span, "http.route", bytes_str(route));
    span_text(request->span, "holdfast.lock", buf_bytes(&request->lock_id));
    span_number(request->span, "http.response.status_code", status);
    if (request->caller != NULL)
        span_text(request->span, "enduser.id", request_subject(request));
    if (status < 500)
        return;
    (void)snprintf(text, sizeof text, "%u", status);
    span_text(request->span, "error.type", bytes_str(text));
    span_set_status(request->span, SPAN_ERROR, NULL);
}
