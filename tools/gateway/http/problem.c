/* Builds the gateway's error responses as problem documents (RFC 9457). */
#include "tools/gateway/codec/json_write.h"
#include "tools/gateway/http/request.h"

#include <errno.h>
#include <stdlib.h>

#define RETRY_AFTER_S 1

const struct problem PROBLEM_BAD_REQUEST = {400, "bad-request", "The request is malformed"};
const struct problem PROBLEM_BAD_LOCK_ID = {400, "bad-lock-id", "Invalid lock name"};
const struct problem PROBLEM_NOT_FOUND = {404, "not-found", "Not found"};
const struct problem PROBLEM_FREE = {404, "free", "The lock is not held"};
const struct problem PROBLEM_METHOD = {405, "method", "Method not allowed"};
const struct problem PROBLEM_TOO_LARGE = {413, "too-large", "The request is too large"};
const struct problem PROBLEM_UNAUTHORIZED = {401, "unauthorized", "No valid access token"};
const struct problem PROBLEM_FORBIDDEN = {403, "forbidden", "Not allowed"};
const struct problem PROBLEM_OTHER_SUBJECT = {403, "other-subject",
                                              "The hold belongs to another subject"};
const struct problem PROBLEM_RATE = {429, "rate", "Too many requests"};
const struct problem PROBLEM_HELD = {409, "held", "The lock is not available"};
const struct problem PROBLEM_DEADLOCK = {409, "deadlock", "Two requests would wait for each other"};
const struct problem PROBLEM_NOT_HELD = {409, "not-held", "This owner does not hold the lock"};
const struct problem PROBLEM_NO_LOCK = {404, "not-held", "This owner does not hold the lock"};
const struct problem PROBLEM_NO_MAJORITY = {503, "no-majority",
                                            "The cluster did not respond in time"};
const struct problem PROBLEM_NO_KEYS = {503, "no-keys",
                                        "The authorization server's keys are unavailable"};
const struct problem PROBLEM_NO_USERS = {503, "no-users", "The cluster's users are unavailable"};
const struct problem PROBLEM_BUSY = {503, "busy", "The cluster is too busy"};
const struct problem PROBLEM_LIMIT = {503, "limit", "A cluster limit has been reached"};
const struct problem PROBLEM_STOPPING = {503, "stopping", "The gateway is shutting down"};
const struct problem PROBLEM_CERTIFICATE = {503, "certificate-expired",
                                            "The gateway's certificate has expired"};
const struct problem PROBLEM_INTERNAL = {500, "internal", "Internal gateway error"};

static struct buf document(const struct problem *p, struct bytes detail)
{
    char type[64];
    struct buf o = json_begin();
    (void)snprintf(type, sizeof type, "urn:holdfast:problem:%s", p->name);
    json_add_text(&o, "type", type);
    json_add_text(&o, "title", p->title);
    json_add_u64(&o, "status", p->status);
    json_add_bytes(&o, "detail", detail);
    return o;
}

struct buf problem_begin(const struct problem *p, const char *format, ...)
{
    va_list args;
    struct buf detail = BUF_INIT;
    va_start(args, format);
    buf_vprintf(&detail, format, args);
    va_end(args);
    struct buf o = document(p, buf_bytes(&detail));
    buf_deinit(&detail);
    return o;
}

void problem_respond_json(struct http_request *request, const struct problem *p, struct buf *o)
{
    json_close(o, '}');
    /* For PROBLEM_NO_KEYS (access token keys unavailable), the caller sets Retry-After itself. */
    if (p->status == 503 && p != &PROBLEM_NO_KEYS)
        request_header(request, "Retry-After", "%d", RETRY_AFTER_S);
    request_respond_text(request, p->status, "application/problem+json", o);
}

void problem_respond(struct http_request *request, const struct problem *p, const char *format, ...)
{
    va_list args;
    struct buf text = BUF_INIT;
    va_start(args, format);
    buf_vprintf(&text, format, args);
    va_end(args);
    struct bytes detail = buf_bytes(&text);
    struct buf o = document(p, detail);
    if (request->kind == ENDPOINT_PRE_REBOOT || request->kind == ENDPOINT_STEADY_STATE) {
        json_add_text(&o, "kind", p->name); /* Error members of the FleetLock protocol. */
        json_add_bytes(&o, "value", detail);
    }
    buf_deinit(&text);
    problem_respond_json(request, p, &o);
}

void problem_respond_errno(struct http_request *request, int status)
{
    switch (status) {
    case -ETIMEDOUT:
        problem_respond(request, &PROBLEM_NO_MAJORITY,
                        "a quorum of the nodes did not respond within %llu ms; the outcome is "
                        "unknown: retry the request",
                        (unsigned long long)request->gw->options->timeout_ms);
        break;
    case -EBUSY:
        problem_respond(request, &PROBLEM_BUSY,
                        "the gateway or the cluster is overloaded and the request was not "
                        "executed: try again later");
        break;
    case -ECANCELED:
    case -ESHUTDOWN:
        problem_respond(request, &PROBLEM_STOPPING,
                        "the gateway is shutting down; the outcome is unknown: retry the request");
        break;
    case -EPERM:
    case -EACCES:
        problem_respond(request, &PROBLEM_FORBIDDEN,
                        "the cluster denied this gateway's request: check the nodes' policy");
        break;
    case -EMSGSIZE:
        problem_respond(request, &PROBLEM_BAD_REQUEST,
                        "the request is too large for the cluster: use fewer or shorter lock "
                        "names, with at most 63488 bytes in total");
        break;
    case -EINVAL:
        problem_respond(request, &PROBLEM_BAD_REQUEST,
                        "the cluster rejected the request as malformed");
        break;
    default:
        problem_respond(request, &PROBLEM_INTERNAL, "%s", strerror(-status));
        break;
    }
}
