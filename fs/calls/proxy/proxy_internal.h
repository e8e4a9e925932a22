/* Declarations shared by the files that implement the mount's proxy for local clients.
 *
 *     proxy.c           accepting connections, timeouts, shutdown
 *     socket_dir.c      the listening socket, in the supervisor
 *     quota.c           limits on connections
 *     admission.c       counting each process's connections against those limits
 *     connection.c      one client and its node: handshake and forwarding
 *     spare.c           a connection to the leader for the next client
 *     request.c         authorizing and forwarding requests in order
 *     lookup.c          querying the facts that authorization needs
 *     permissions.c     the authorization rules
 *     response.c        filtering responses; tracking sessions */
#ifndef HOLDFAST_FS_CALLS_PROXY_PROXY_INTERNAL_H
#define HOLDFAST_FS_CALLS_PROXY_PROXY_INTERNAL_H

#include "fs/calls/proxy/permissions.h"
#include "fs/calls/proxy/proxy.h"
#include "fs/calls/proxy/quota.h"
#include "raftstore/stream/dial.h"
#include "raftstore/stream/stream.h"

/* Limit on the nodes that a connection tries, and on remembered cluster members. */
#define PROXY_NODES_MAX 64u
/* Limit on a client's pending requests whose responses the proxy must inspect or filter. */
#define PROXY_AWAITED_MAX 64u

#define PROXY_DIAL_MS         1000u
#define PROXY_USER_TIMEOUT_MS 10000u

/* A session that an unprivileged user opened through the proxy. No other unprivileged user may use
 * it. */
struct proxy_session {
    struct saved saved;
    uint64_t id; /* Session ID; the hash key. */
    uid_t uid;
    uint64_t ttl_ms;
    uint64_t used_ms; /* Event loop time of the last use. */
    UT_hash_handle hh;
};

struct proxy_node {
    uint64_t id;
    char address[300];
};

struct proxy_spare {
    char address[300];
    char *host;        /* Owned.  Like any connection, it names one host from its first frame on. */
    struct dial *dial; /* NULL unless the connection is being made. */
    struct stream *stream; /* NULL unless it is made. */
};

struct proxy {
    struct fs *fs;
    const char *host;
    void (*on_session)(void *arg);
    void *arg;
    struct stream_hub hub;
    uv_pipe_t server;
    uv_prepare_t prepare; /* Flushes output before the event loop blocks. */
    uv_idle_t idle;       /* Resumes the deferred connections. */
    uv_timer_t sweep;
    struct proxy_budget budget;
    TAILQ_HEAD(, proxy_connection) deferred; /* Connections that wait for a later turn. */
    LIST_HEAD(, proxy_connection) links;
    struct proxy_quota quota;
    struct proxy_quota upkeep;                 /* The reserve for upkeep clients (quota.h). */
    TAILQ_HEAD(, proxy_connection) in_reserve; /* Its connections, oldest first. */
    struct proxy_process *processes; /* uthash: the processes that count against the quota. */
    struct proxy_spare spare;
    unsigned n_sessions;         /* Connections whose session_ttl_ms is set. */
    struct active_request fatal; /* The request that the previous daemon died in. */
    uint64_t barred_until_ms;    /* Loop time until which that request's user is refused. */
    /* All users get the mount's full rights, because they could connect to the nodes directly over
     * plaintext TCP anyway. */
    bool is_open;
    struct proxy_session *sessions; /* Hash table by ID. */
    /* The cluster's members, from the most recent handshake with a node. */
    struct proxy_node members[PROXY_NODES_MAX];
    unsigned n_members;
    bool serves_all; /* See proxy_serve_all(). */
    bool read_only;  /* The mount is read-only, so acquires are rejected. */
    bool closed;
};

/* A request that is queued for authorization. */
struct proxy_request {
    TAILQ_ENTRY(proxy_request) entry;
    size_t size;
    uint8_t body[]; /* A packed ClientFrame. */
};

enum proxy_awaited_what {
    PROXY_OPEN,
    PROXY_KEEPALIVE,
    PROXY_CLOSE,
    PROXY_SHOW,
    PROXY_LIST,
    PROXY_TOKEN
};

#define PROXY_MAY_BREAK 1u /* The argument of PROXY_SHOW if the user may break the lock. */

struct proxy_awaited {
    uint64_t id;  /* The proxy's own frame ID, which no client request can have. */
    uint64_t own; /* The client's original frame ID. */
    enum proxy_awaited_what what;
    uint64_t argument; /* PROXY_OPEN: the session's TTL.  PROXY_CLOSE: its ID. */
};

struct proxy_connection {
    LIST_ENTRY(proxy_connection) entry;
    TAILQ_ENTRY(proxy_connection) in_deferred;
    bool is_deferred;
    struct proxy_budget budget;
    struct proxy *proxy;
    struct access_user user;
    struct proxy_process *process; /* NULL unless the connection is open and within the quota. */
    /* Owned: why the quota does not admit this connection, which is in the reserve; or NULL. */
    char *refusal;
    TAILQ_ENTRY(proxy_connection) in_reserve;
    /* Reference count: one until the connection closes, and one while permission lookups run or
     * while it is deferred. */
    unsigned n_refs;
    struct stream *near; /* The connection to the client. */
    struct stream *far;  /* The connection to the node; NULL until established. */
    struct dial *dial;
    struct proxy_node *nodes; /* The nodes to try to connect to, in order. Owned. */
    unsigned n_nodes, n_tried;
    struct buf hello; /* The hello frame to send to the node. */
    char *host;       /* Owned: the host that this frame names. */
    bool took_spare;  /* `far` was the spare connection, which may have died unnoticed. */
    bool greeted;     /* The handshake with the node is complete. */
    bool closed;
    bool far_paused;         /* Reading from the node is paused for a slow client. */
    uint64_t session_ttl_ms; /* TTL of the client's session; 0 if unknown or none. */
    uint64_t began_ms;
    /* Loop time at which the client's unread output exceeded the limit; 0 once it has drained. */
    uint64_t stuck_ms;
    TAILQ_HEAD(, proxy_request) requests;
    unsigned n_requests;
    size_t request_bytes; /* The size of `requests`. */
    /* The permission lookups for the first queued request, or NULL. Owned. */
    struct proxy_check *check;
    struct proxy_awaited awaited[PROXY_AWAITED_MAX];
    unsigned n_awaited;
    uint64_t n_ids; /* Number of proxy frame IDs assigned. */
};

/* ---- proxy.c ---- */

/* Return true if this turn of the event loop has room for one of the connection's frames.
 * Otherwise a later turn resumes the connection's streams and its queued requests. */
bool proxy_turn_admits(struct proxy_connection *l, size_t size_bytes);

/* ---- admission.c ---- */

/* Count a new connection against the quota, or else against the reserve for upkeep clients.
 * Return: false if the connection has been refused and closed. */
bool proxy_admission_begin(struct proxy_connection *l);

/* Send and log the message of an exceeded quota, and close the connection. */
void proxy_admission_refuse(struct proxy_connection *l, const char *refusal);

/* Count a process that had a session with the previous daemon.  @place: its saved record. */
void proxy_admission_restore(struct proxy *r, uid_t uid, uint32_t pid, uint64_t place);

/* Record whether the process of an admitted connection has an open session. */
void proxy_admission_set_session(struct proxy_connection *l, bool has_session);

/* Stop counting a connection.  Does nothing if it was not admitted. */
void proxy_admission_end(struct proxy_connection *l);

/* Forget the processes without a connection that have exited; all of them if the proxy is closed. */
void proxy_admission_sweep(struct proxy *r);

/* ---- connection.c ------------------------------------------------------------------------- */

/* Accept a client connection. */
void proxy_connection_accept(struct proxy *r, uv_stream_t *server);
void proxy_connection_close(struct proxy_connection *l);
void proxy_connection_unref(struct proxy_connection *l);

/* Send a failure to the client for request `id`, or for the whole connection if `id` is 0. */
void proxy_fail(struct proxy_connection *l, uint64_t id, Hf__Failure__Code code, const char *text);

/* Record the TTL of the client's session. */
void proxy_connection_set_ttl(struct proxy_connection *l, uint64_t ttl_ms);

/* Apply flow control: pause reading from the client while the handshake is incomplete, too many of
 * its requests are queued, or too much output to either side is unsent. Otherwise resume reading. */
void proxy_connection_pace(struct proxy_connection *l);

/* ---- spare.c ---- */

/* Make a spare connection to this node, unless there is one.  A failure is ignored. */
void proxy_spare_prepare(struct proxy *r, const char *host, const char *address);

/* Return the spare connection from this host to this node, or NULL.  The caller must start the stream. */
struct stream *proxy_spare_take(struct proxy *r, const char *host, const char *address);
void proxy_spare_close(struct proxy *r);

/* ---- request.c ---------------------------------------------------------------------- */

/* Handle a frame from the client. Return: 0; a negative errno, which closes the connection. */
int proxy_request(struct proxy_connection *l, struct bytes body);

/* Authorize and forward the client's queued requests until one has to wait for permission
 * lookups or for a later turn. */
void proxy_requests_run(struct proxy_connection *l);
void proxy_requests_clear(struct proxy_connection *l);

/* ---- lookup.c ------------------------------------------------------------------------ */

/* Start the cluster queries that are needed to authorize the client's first queued request.
 * When they have completed, proxy_requests_run() is called. */
void proxy_check_begin(struct proxy_connection *l, const struct proxy_lookups *lookups);

/* Return the results of the lookups, or NULL if they have not completed. */
const struct proxy_facts *proxy_check_facts(const struct proxy_check *k);

/* Free the connection's completed lookups, if it has any. */
void proxy_check_end(struct proxy_connection *l);

/* ---- response.c ----------------------------------------------------------------------- */

/* Frame IDs from this value up are reserved for the proxy. */
#define PROXY_IDS (UINT64_C(1) << 62)

/* Register a request whose response the proxy must inspect or filter before the client gets it.
 *
 * Return: the frame ID to send the request with; 0 if too many responses are pending. */
uint64_t proxy_await(struct proxy_connection *l,
                     uint64_t id,
                     enum proxy_awaited_what what,
                     uint64_t argument);

/* If a frame from the node responds to a request registered with proxy_await(), process it and
 * respond to the client.
 *
 * Return: true if the frame was handled; otherwise the caller forwards it. */
bool proxy_intercept_response(struct proxy_connection *l, struct bytes body);

/* ---- sessions.c ----------------------------------------------------------------------- */

/* Record that the cluster has opened or closed a session of an unprivileged user. */
void proxy_session_on_opened(struct proxy *r, uint64_t id, uid_t uid, uint64_t ttl_ms);
void proxy_session_on_closed(struct proxy *r, uint64_t id);

/* Return true if the session belongs to this user, and if so mark it as used. */
bool proxy_session_is_own(struct proxy *r, uint64_t id, uid_t uid);
void proxy_sessions_sweep(struct proxy *r);

/* Restore the sessions that users opened through the previous daemon. */
void proxy_sessions_restore(struct proxy *r);
void proxy_sessions_free(struct proxy *r);

#endif
