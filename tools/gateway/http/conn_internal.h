/* Connections: their phases, limits and suspension; shared by tools/gateway/server/server.c and conn.c only. */
#ifndef HOLDFAST_TOOLS_GATEWAY_HTTP_CONN_INTERNAL_H
#define HOLDFAST_TOOLS_GATEWAY_HTTP_CONN_INTERNAL_H

#include "tools/gateway/http/conn.h"

#include <bsd/sys/queue.h>
#include <microhttpd.h>
#include <stdint.h>
#include <uv.h>

struct call;
struct metrics;

enum phase { PHASE_FRESH, PHASE_IDLE, PHASE_BODY, PHASE_WORKING, PHASE_ANSWERING, PHASES };

struct conn {
    TAILQ_ENTRY(conn) link; /* In conns.by_phase, oldest first. */
    struct conns *conns;
    struct MHD_Connection *mhd;
    struct call *call; /* From its head to its end; NULL between two. */
    uv_poll_t poll;    /* While MHD does not look at it; set up when first needed. */
    int fd;
    uint8_t peer[16]; /* The client's network, for limits: its IPv4 address or IPv6 /64. */
    enum phase phase;
    uint64_t since_ms; /* Loop time at which the phase began. */
    bool has_poll;
    int events;     /* That `poll` waits for; 0: it is stopped. */
    bool suspended; /* Its request waits. */
    bool leaving;   /* Likewise, but MHD has it until its run is over. */
    bool resting;   /* Between two requests, see conns_ran(). */
    bool answered;  /* It could rest. */
    bool shut;
    bool spared; /* Over its limit, but there was something to read. */
};
TAILQ_HEAD(conn_list, conn);

struct conns {
    uv_loop_t *loop;
    struct metrics *metrics;
    struct conn_list by_phase[PHASES];
    uint64_t limit_ms[PHASES]; /* UINT64_MAX: none. */
    unsigned n;
    unsigned n_max;
    unsigned n_busy;   /* Have a request, and are not suspended. */
    unsigned n_parked; /* Suspended or resting: MHD does not look at them. */
    unsigned n_resting, n_leaving;
    bool tls;                              /* They speak it. */
    bool complains;                        /* MHD, since its last run: it answers garbage itself. */
    bool draining;                         /* Those that get idle are shut. */
    void (*on_hang_up)(struct call *call); /* Its client is gone while it is suspended. */
    void (*on_work)(void *arg);            /* MHD has something to do. */
    void *arg;                             /* For on_work(). */
};

/* @idle_ms: how long a connection may be idle between two requests. */
void conns_init(
    struct conns *cs, uv_loop_t *loop, struct metrics *metrics, unsigned n_max, uint64_t idle_ms);

/* A connection was accepted; makes room if need be. NULL: it could not be set up. */
struct conn *conn_open(struct conns *cs, struct MHD_Connection *mhd);

/* MHD is about to close it. */
void conn_closed(struct conn *c);

void conn_phase(struct conn *c, enum phase phase);

/* Wait for an answer; for the handler of a request, while conn_suspend() is for what reads an answer. */
void conn_wait(struct conn *c);

/* After each MHD_run(), never within.  MHD is made to let go of
 *
 *   - those that wait: within the run it would take them for such as have more to say, and ask their
 *     sockets in vain when it goes on with them;
 *   - those that have been answered, until their next request is there: else it would ask in vain, put
 *     them into its epoll set, and take them out again when that request waits.
 *
 * So a request costs two system calls of its own, and not five. */
void conns_ran(struct conns *cs);

/* It has rested: there is something to read, or it is to end. */
void conn_wake(struct conn *c);

/* Shut those over their limit; call it every second or so. */
void conns_sweep(struct conns *cs);

/* The gateway stops.  A request may be on its way on any connection, since a proxy learns of the end
 * only by it: those without one last for another second, the others until they are answered. */
void conns_drain(struct conns *cs);

#endif
