/* State of one HTTP request, from the request line to the end of the response.
 *
 * libmicrohttpd delivers the headers, the body and the end of the request in separate callbacks
 * (server/server.c).  The router (server/router.h) then runs the handler once.  The handler
 * responds, immediately or later, with exactly one of the request_respond_*() functions.  If it
 * returns without a response, the request is parked: its connection is suspended and watched for a
 * disconnect.
 *
 *     head -> body -> handler -> responded -> (freed)
 *                        |          ^
 *                        v          |
 *                      parked ------+
 *                        |
 *                        v
 *                       gone: on_gone() -> (freed)
 *
 * A handler that responds later sets on_gone and op.  on_gone() is called at most once, if the
 * client disconnects or the gateway shuts down before the response.  The handler must not use the
 * request after on_gone() or after responding. */
#ifndef HOLDFAST_TOOLS_GATEWAY_HTTP_REQUEST_H
#define HOLDFAST_TOOLS_GATEWAY_HTTP_REQUEST_H

#include "raftstore/base/buf.h"
#include "tools/gateway/core/gateway.h"
#include "tools/gateway/core/metrics.h"
#include "tools/gateway/http/subject_quota.h"
#include "tools/gateway/token/authenticator.h"

#include <microhttpd.h>

#define REQUEST_BODY_BYTES_MAX 65536u /* Larger bodies get status 413. */
/* Maximum size of a rejected body to read and discard. */
#define REQUEST_DISCARD_MAX     UINT64_C(33554432)
#define REQUEST_OWNER_BYTES_MAX 1024u /* Maximum length of an owner_id. */

enum http_request_state {
    REQUEST_STATE_HEAD,
    REQUEST_STATE_BODY,
    REQUEST_STATE_RUNNING,
    REQUEST_STATE_PARKED,
    REQUEST_STATE_RESPONDED,
    REQUEST_STATE_GONE
};

struct request_header {
    const char *name;
    /* The header's value; owned by the request and freed with it. */
    char *value;
};

struct conn;
struct upkeep;

/* The rate limits that can apply to a request. */
enum request_rate { REQUEST_RATE_SUBJECT, REQUEST_RATE_OWNER, REQUEST_RATE_ADDRESS, REQUEST_RATES };

struct http_request {
    struct gateway *gw;
    TAILQ_ENTRY(http_request) large_link; /* In the queue of large bodies (server/server.c). */
    /* The request's connection; NULL only if the server could not track it and will close it. */
    struct conn *conn;
    /* libmicrohttpd's handle for the connection; NULL until the headers have arrived. */
    struct MHD_Connection *mhd;
    enum http_request_state state;
    enum endpoint_kind kind;
    /* HTTP method name for the tracing span; NULL if the method is nonstandard. */
    const char *method;
    bool head_only; /* The method is HEAD. */
    /* Counted reference to the client's identity; NULL if unauthenticated. */
    struct authenticator_caller *caller;
    struct quota_use use;
    /* The acquire has a ticket, and has joined the queue or found the lock free. */
    bool begins_wait;
    /* NULL unless the request is served although it exceeds a limit (http/upkeep.h). */
    struct upkeep *upkeep;
    struct trace_context trace; /* Trace context passed on to cluster requests. */
    struct span *span;          /* NULL if the span is not recorded or has ended. */
    /* State of each rate limit, for the RateLimit response headers.  `limit` is 0 if the request
     * did not count against that rate limit. */
    struct rate_state rates[REQUEST_RATES];
    char *uri; /* The undecoded request target; owned. */
    /* The undecoded URL path; points into `uri`. */
    struct bytes path;
    /* The undecoded query string, without the '?'; points into `uri`. */
    struct bytes query;
    struct buf lock_id; /* Lock name decoded from the path. */
    /* The request body received so far; empty if it is too large or the request was rejected. */
    struct buf body;
    uint64_t body_bytes; /* Body bytes received, including discarded ones. */
    bool too_large;
    /* CLOCK_BOOTTIME time at which the request headers arrived. */
    uint64_t boot_ns;
    unsigned status; /* HTTP status of the response. */
    struct MHD_Response *response;
    struct request_header headers[8];
    unsigned n_headers;
    void (*on_gone)(struct http_request *request);
    void *op; /* The handler's private state. */
};

/* Create a request when its request line arrives.  Copies `uri`. */
struct http_request *request_create(struct gateway *gw, const char *uri);
/* Append a chunk of the request body. */
void request_add_body(struct http_request *request, const void *data, size_t size);
/* Notify the handler that the client has disconnected or the gateway is shutting down. */
void request_abort(struct http_request *request);
void request_destroy(struct http_request *request);

/* Return the authenticated subject, or "" if authentication is disabled. */
static inline struct bytes request_subject(const struct http_request *request)
{
    return bytes_str(authenticator_caller_subject(request->caller));
}

/* Add a header to the response.  Call before responding. */
[[gnu::format(printf, 3, 4)]] void
request_header(struct http_request *request, const char *name, const char *format, ...);

/* Respond with JSON.  Closes the open object (codec/json_write.h) and takes ownership of its
 * buffer. */
void request_respond_json(struct http_request *request, unsigned status, struct buf *object);
void request_respond_text(struct http_request *request,
                          unsigned status,
                          const char *type,
                          struct buf *text);
void request_respond_empty(struct http_request *request, unsigned status);
void request_respond_static(struct http_request *request, const char *type, struct bytes text);
void request_respond_stream(struct http_request *request,
                            const char *type,
                            MHD_ContentReaderCallback reader,
                            void *arg,
                            MHD_ContentReaderFreeCallback end);

/* An error type for RFC 9457 problem documents. */
struct problem {
    unsigned status;
    const char *name;  /* NAME in the type urn:holdfast:problem:NAME. */
    const char *title; /* Fixed summary of the error type. */
};
extern const struct problem PROBLEM_BAD_REQUEST, PROBLEM_BAD_LOCK_ID, PROBLEM_NOT_FOUND,
    PROBLEM_FREE, PROBLEM_METHOD, PROBLEM_TOO_LARGE, PROBLEM_UNAUTHORIZED, PROBLEM_FORBIDDEN,
    PROBLEM_OTHER_SUBJECT, PROBLEM_RATE, PROBLEM_HELD, PROBLEM_DEADLOCK, PROBLEM_NOT_HELD,
    PROBLEM_NO_LOCK, PROBLEM_NO_MAJORITY, PROBLEM_NO_KEYS, PROBLEM_NO_USERS, PROBLEM_BUSY,
    PROBLEM_LIMIT, PROBLEM_STOPPING, PROBLEM_CERTIFICATE, PROBLEM_INTERNAL;

/* Return a problem document as an open JSON object, so that the caller can add members.  `format`
 * produces the `detail` member. */
[[gnu::format(printf, 2, 3)]] struct buf
problem_begin(const struct problem *p, const char *format, ...);

/* Respond with a problem document.  Status 503 includes Retry-After. */
[[gnu::format(printf, 3, 4)]] void
problem_respond(struct http_request *request, const struct problem *p, const char *format, ...);
/* Respond with a document from problem_begin(), and take ownership of it. */
void problem_respond_json(struct http_request *request,
                          const struct problem *p,
                          struct buf *document);

/* Respond with the problem document for a negative errno from the client library. */
void problem_respond_errno(struct http_request *request, int status);

/* Return the milliseconds until a request's deadline, rounded up, or 0 if it has passed. */
uint64_t wait_left_ms(uint64_t end_boot_ns);

#endif
