#include "tools/gateway/http/auth.h"

#include "raftstore/base/log.h"
#include "tools/gateway/codec/buf_view.h"
#include "tools/gateway/http/conn.h"
#include "tools/gateway/http/subject_quota.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <stdlib.h>
#include <strings.h>

/* A request that waits for a JWKS refresh.  Outlives the request if the client disconnects. */
struct keys_wait {
    struct jwks_waiter waiter;
    struct call *call; /* NULL after the client disconnects. */
    void (*next)(struct call *call);
};

static const char *header(const struct call *call, const char *name)
{
    return MHD_lookup_connection_value(call->mhd, MHD_HEADER_KIND, name);
}

/* Add the client address, such as "192.0.2.1:4711", to an audit record. */
static void add_client(struct buf *line, const struct call *call)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(call->mhd, MHD_CONNECTION_INFO_CLIENT_ADDRESS);
    char host[INET6_ADDRSTRLEN + 2], port[8], text[sizeof host + sizeof port + 4];
    socklen_t size;
    if (info == NULL || info->client_addr == NULL)
        return;
    bool is_v6 = info->client_addr->sa_family == AF_INET6;
    size = is_v6 ? sizeof(struct sockaddr_in6) : sizeof(struct sockaddr_in);
    if (getnameinfo(info->client_addr, size, host, sizeof host, port, sizeof port,
                    NI_NUMERICHOST | NI_NUMERICSERV) != 0)
        return;
    (void)snprintf(text, sizeof text, is_v6 ? "[%s]:%s" : "%s:%s", host, port);
    audit_text(line, "client", text);
}

/* Add the subject, client address and trace ID to an audit record. */
static void add_caller(struct buf *line, const struct call *call)
{
    char id[TRACE_ID_HEX + 1];
    if (call->caller != NULL)
        audit_bytes(line, "subject", call_subject(call));
    add_client(line, call);
    audit_text(line, "trace_id", trace_hex(call->trace.trace_id, TRACE_ID_BYTES, id));
}

void access_audit(const struct call *call,
                  const char *what,
                  struct bytes lock_id,
                  const char *reason)
{
    struct audit *audit = call->gw->audit;
    if (audit == NULL)
        return;
    struct buf *line = audit_begin(audit, "denied");
    audit_text(line, "by", "gateway");
    audit_text(line, "what", what);
    audit_bytes(line, "path", lock_id);
    add_caller(line, call);
    audit_text(line, "reason", reason);
    audit_end(audit);
}

void access_audit_break(const struct call *call,
                        struct bytes lock_id,
                        uint64_t token,
                        struct bytes reason)
{
    struct audit *audit = call->gw->audit;
    LOG_INFO("asked to break a lock", "lock=%s token=%llu subject=%s reason=%s", log_quote(lock_id),
             (unsigned long long)token, log_quote(call_subject(call)), log_quote(reason));
    if (audit == NULL)
        return;
    struct buf *line = audit_begin(audit, "break");
    audit_text(line, "by", "gateway");
    audit_bytes(line, "path", lock_id);
    audit_u64(line, "token", token);
    add_caller(line, call);
    audit_bytes(line, "reason", reason);
    audit_end(audit);
}

/* Send the error response for an authentication, authorization or rate limit failure.  `what` (the
 * policy verb or request kind) and `lock_id` are for the audit log. */
static void
refuse(struct call *call, const struct guard_refusal *r, const char *what, struct bytes lock_id)
{
    const struct problem *p = r->status == 401   ? &PROBLEM_UNAUTHORIZED
                              : r->status == 403 ? &PROBLEM_FORBIDDEN
                              : r->status == 429 ? &PROBLEM_RATE
                                                 : &PROBLEM_NO_KEYS;
    call->rates[CALL_RATE_ADDRESS] = r->failed;
    if (r->challenge[0] != '\0')
        call_header(call, "WWW-Authenticate", "%s", r->challenge);
    if (r->retry_after_s != 0)
        call_header(call, "Retry-After", "%llu", (unsigned long long)r->retry_after_s);
    if (r->status == 401 || r->status == 403)
        access_audit(call, what, lock_id, r->reason[0] != '\0' ? r->reason : r->detail);
    if (r->status == 403 && call->kind == CALL_KIND_ACQUIRE_ANY && lock_id.size > 0)
        call_problem(call, p, "%s: %.*s", r->detail, (int)lock_id.size, (const char *)lock_id.data);
    else
        call_problem(call, p, "%s", r->detail);
}

/* ---- Cross-site request protection for --no-auth ----------------------------------------- */

/* Return the length of a header value without the trailing white space that libmicrohttpd 0.9.75
 * leaves in. */
static size_t trimmed(const char *text)
{
    size_t n = strlen(text);
    while (n > 0 && (text[n - 1] == ' ' || text[n - 1] == '\t'))
        n--;
    return n;
}

/* Return true if a Host header names loopback, such as "127.0.0.1:8080", "[::1]" or "localhost". */
static bool is_loopback_host(const char *host)
{
    char text[300];
    struct address a;
    size_t n = trimmed(host);
    if (n + sizeof ":80" > sizeof text)
        return false;
    bool has_port = memrchr(host, ':', n) != NULL && host[n - 1] != ']';
    memcpy(text, host, n);
    memcpy(text + n, has_port ? "" : ":80", has_port ? 1 : sizeof ":80");
    return address_parse(text, &a) == 0 && !a.is_unix && address_is_loopback(&a);
}

/* Return true if `origin` is the gateway's own origin when it is reached as `host`. */
static bool is_own_origin(const struct call *call, const char *origin, const char *host)
{
    const char *scheme = call->gw->options->tls_cert != NULL ? "https://" : "http://";
    size_t n = strlen(scheme), n_host = host != NULL ? trimmed(host) : 0;
    return n_host > 0 && strncasecmp(origin, scheme, n) == 0 && trimmed(origin + n) == n_host &&
           strncasecmp(origin + n, host, n_host) == 0;
}

/* Detect a browser request made by a foreign web page.  A cross-origin request shows in Origin or
 * Sec-Fetch-Site, and DNS rebinding shows as a non-loopback name in Host.  Only the gateway's own
 * web UI is trusted. */
static bool from_a_web_page(const struct call *call)
{
    const char *host = header(call, MHD_HTTP_HEADER_HOST);
    const char *origin = header(call, MHD_HTTP_HEADER_ORIGIN);
    const char *site = header(call, "Sec-Fetch-Site");
    return (origin != NULL && !is_own_origin(call, origin, host)) ||
           (site != NULL && strcmp(site, "none") != 0 && strcmp(site, "same-origin") != 0) ||
           (host != NULL && !is_loopback_host(host));
}

bool access_may_open_page(struct call *call)
{
    const char *host = header(call, MHD_HTTP_HEADER_HOST);
    if (!call->gw->options->no_auth || host == NULL || is_loopback_host(host))
        return true;
    call_problem(call, &PROBLEM_FORBIDDEN,
                 "without tokens this page is for the gateway's own machine: open it there, as "
                 "http://localhost:PORT/ui");
    return false;
}

/* ---- Authentication ---------------------------------------------------------------------- */

static void on_keys(struct jwks_waiter *waiter);

static void on_gone(struct call *call)
{
    struct keys_wait *e = call->op;
    e->call = NULL;
}

static void enter(struct call *call, struct keys_wait *again, void (*next)(struct call *call))
{
    struct gateway *gw = call->gw;
    struct guard_refusal refusal;
    int rv = 0;
    if (call->caller == NULL) {
        struct keys_wait *e = again == NULL ? xcalloc(1, sizeof *e) : NULL;
        if (e != NULL)
            *e = (struct keys_wait){.waiter = {.fn = on_keys}, .call = call, .next = next};
        rv = guard_authenticate(gw->guard, header(call, MHD_HTTP_HEADER_AUTHORIZATION),
                                conn_peer(call->conn), e != NULL ? &e->waiter : NULL, &call->caller,
                                &refusal);
        if (rv == -EAGAIN) {
            call->op = e;
            call->on_gone = on_gone;
            return;
        }
        free(e);
    }
    if (rv != 0 ||
        !guard_take_subject(gw->guard, call->caller, &call->rates[CALL_RATE_SUBJECT], &refusal)) {
        refuse(call, &refusal, call_kind_name(call->kind), buf_bytes(&call->lock_id));
    } else if (!share_take(gw, call_subject(call), &call->share)) {
        refusal = (struct guard_refusal){
            .status = 429,
            .detail = "half of this gateway's connections are in use by requests of this subject",
            .retry_after_s = 1,
        };
        refuse(call, &refusal, call_kind_name(call->kind), buf_bytes(&call->lock_id));
    } else {
        next(call);
    }
}

static void on_keys(struct jwks_waiter *waiter)
{
    struct keys_wait *e = (struct keys_wait *)(void *)waiter; /* `waiter` is the first member. */
    struct call *call = e->call;
    if (call != NULL) {
        call->op = NULL;
        call->on_gone = NULL;
        enter(call, e, e->next);
    }
    free(e);
}

void access_look(struct call *call)
{
    struct guard_refusal refusal;
    int rv = guard_look(call->gw->guard, header(call, MHD_HTTP_HEADER_AUTHORIZATION),
                        conn_peer(call->conn), &call->caller, &refusal);
    if (rv > 0)
        refuse(call, &refusal, call_kind_name(call->kind), buf_bytes(&call->lock_id));
}

void access_enter(struct call *call, void (*next)(struct call *call))
{
    if (call->gw->options->no_auth && from_a_web_page(call)) {
        access_audit(call, call_kind_name(call->kind), buf_bytes(&call->lock_id),
                     "a web page, or another name than loopback's");
        call_problem(call, &PROBLEM_FORBIDDEN,
                     "without tokens no web pages but the gateway's own are served, and none but "
                     "loopback names");
        return;
    }
    enter(call, NULL, next);
}

/* ---- Authorization ----------------------------------------------------------------------- */

bool access_may(struct call *call, enum policy_verb verb, struct bytes lock_id)
{
    struct guard_refusal refusal;
    if (guard_allows(call->gw->guard, call->caller, verb, lock_id, &refusal))
        return true;
    refuse(call, &refusal, policy_verb_name(verb), lock_id);
    return false;
}

bool access_may_change(struct call *call, struct bytes lock_id, struct bytes owner_id)
{
    struct guard_refusal refusal;
    if (!guard_take_owner(call->gw->guard, call->caller, owner_id, &call->rates[CALL_RATE_OWNER],
                          &refusal)) {
        refuse(call, &refusal, NULL, lock_id);
        return false;
    }
    return access_may(call, POLICY_ACQUIRE, lock_id);
}

void access_charge(struct call *call, struct bytes owner_id, unsigned times)
{
    guard_charge(call->gw->guard, call->caller, owner_id, times, &call->rates[CALL_RATE_SUBJECT],
                 &call->rates[CALL_RATE_OWNER]);
}

bool access_could(const struct call *call, enum policy_verb verb, struct bytes lock_id)
{
    return guard_permits(call->gw->guard, call->caller, verb, lock_id);
}

bool access_sees(const struct call *call, struct bytes lock_id)
{
    return guard_sees(call->gw->guard, call->caller, lock_id);
}
