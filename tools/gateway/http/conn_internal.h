/* HTTP connection phases, timeouts and suspension.  Private to conn.c and server/. */
#ifndef HOLDFAST_TOOLS_GATEWAY_HTTP_CONN_INTERNAL_H
#define HOLDFAST_TOOLS_GATEWAY_HTTP_CONN_INTERNAL_H

#include "raftstore/telemetry/user_counts.h"
#include "tools/gateway/http/conn.h"

#include <bsd/sys/queue.h>
#include <microhttpd.h>
#include <stdint.h>
#include <uv.h>

struct http_request;
struct metrics;

enum phase { PHASE_FRESH, PHASE_IDLE, PHASE_BODY, PHASE_WORKING, PHASE_RESPONDING, PHASES };

struct conn {
    TAILQ_ENTRY(conn) link;            /* In conns.by_phase, oldest first. */
    TAILQ_ENTRY(conn) gone_link;       /* In conns.gone while `is_gone`. */
    TAILQ_ENTRY(conn) expendable_link; /* In conns.expendable while `is_expendable`. */
    struct conns *conns;
    struct MHD_Connection *mhd;
    struct http_request *request; /* The current request; NULL between requests. */
    int fd;
    uint8_t peer[16]; /* The client's IPv4 address or IPv6 /64 prefix, for rate limiting. */
    enum phase phase;
    uint64_t since_ms; /* Loop time at which the phase began. */
    uint32_t events;   /* The socket's events in conns.epoll_fd; 0 if it is not in that set. */
    /* The connection is suspended while its request waits for a response or for stream data. */
    bool suspended;
    /* The connection is to be suspended in libmicrohttpd once the current MHD_run() returns. */
    bool park_pending;
    bool idle_parked; /* Suspended in libmicrohttpd between requests; see conns_ran(). */
    bool answered;    /* Has just sent a response and can be suspended until its next request. */
    bool shut;
    bool is_gone;       /* The client has disconnected, and the connection waits to be closed. */
    bool is_waiter;     /* See conn_set_waiting(). */
    bool is_expendable; /* See conn_set_expendable(). */
    /* The connection's timeout was already skipped once, because its socket had unread data. */
    bool spared;
    struct user_label user; /* See server/http_users.h. */
};
TAILQ_HEAD(conn_list, conn);

struct conns {
    uv_loop_t *loop;
    struct metrics *metrics;
    struct conn_list by_phase[PHASES];
    struct conn_list gone;
    struct conn_list expendable;
    /* Watches the sockets that libmicrohttpd has suspended.  libuv would deliver the events of
     * thousands of sockets in one turn, whereas this set is read in batches. */
    int epoll_fd;
    uv_poll_t poll; /* Of `epoll_fd`. */
    /* Maximum time that a connection may stay in each phase; UINT64_MAX for no limit. */
    uint64_t limit_ms[PHASES];
    unsigned n;
    unsigned n_max;
    unsigned n_busy;   /* Connections that have a request and are not suspended. */
    unsigned n_parked; /* Connections suspended in libmicrohttpd, waiting or idle. */
    unsigned n_idle_parked, n_park_pending;
    bool tls; /* Connections use TLS. */
    /* libmicrohttpd logged an error in this run and may be rejecting malformed input. */
    bool mhd_error;
    bool draining; /* Shut connections down when they become idle. */
    /* Called when a suspended request's client disconnects. */
    void (*on_hang_up)(struct http_request *request);
    void (*on_work)(void *arg); /* Called when libmicrohttpd needs to run. */
    void *arg;                  /* Argument for on_work(). */
};

/* Initialize the connection set.  `idle_ms` is the maximum idle time between requests. */
void conns_init(
    struct conns *cs, uv_loop_t *loop, struct metrics *metrics, unsigned n_max, uint64_t idle_ms);

/* Start watching suspended connections.  Returns 0 or a negative errno. */
int conns_start(struct conns *cs);

/* Stop watching, after all connections have closed.  `cb` receives a handle whose data is `arg`. */
void conns_stop(struct conns *cs, uv_close_cb cb, void *arg);

/* Register an accepted connection, evicting another if necessary.  Returns NULL on failure. */
struct conn *conn_open(struct conns *cs, struct MHD_Connection *mhd);

/* Unregister and free a connection that libmicrohttpd is about to close. */
void conn_closed(struct conn *c);

void conn_phase(struct conn *c, enum phase phase);

/* Suspend the connection after the current MHD_run(), until its response is ready.  Call this from
 * libmicrohttpd's request callback.  A callback that streams a response body uses conn_suspend()
 * instead. */
void conn_wait(struct conn *c);

/* Call after each MHD_run(), never during one.  Parks (suspends in libmicrohttpd) two kinds of
 * connection:
 *
 *   - Connections that wait for a response.  If they were suspended during the run,
 *     libmicrohttpd would consider them readable and make a useless read on resuming.
 *   - Connections that have just sent a response, until their next request arrives.  This
 *     avoids a useless read, and adding the socket to the epoll set only to remove it again.
 *
 * This reduces the system calls per request from five to two. */
void conns_ran(struct conns *cs);

/* Resume an idle connection that conns_ran() suspended, because it is readable or must be closed.
 */
void conn_wake(struct conn *c);

/* Shut down connections that have timed out.  Call about once a second. */
void conns_sweep(struct conns *cs);

/* Start a graceful shutdown.  A proxy learns of the shutdown only when a connection closes, so a
 * request may be in flight on any connection.  Idle connections therefore stay open for one more
 * second, and the others until their response is sent. */
void conns_drain(struct conns *cs);

#endif
