/* holdfast-gateway: the lock table over HTTP.
 *
 * How it lives.  One thread runs one libuv loop and owns everything.  On that loop live the client
 * library (client.h), libmicrohttpd and the auth layer.  libmicrohttpd has no thread of its own: it
 * runs in its external epoll mode, its epoll descriptor is a uv_poll, MHD_run() is called from the
 * loop (tools/gateway/server/server.h).  A call that waits for the cluster suspends its connection: it costs memory, no
 * thread; while suspended, the gateway itself watches the connection for the client's hang-up.
 *
 * So nothing here may block the loop: no file, no name and no URL is read on it after the start.
 * What the auth layer fetches (a JWKS) it fetches on the loop's thread pool or with libuv I/O, and
 * its functions that a request calls (jwt_verify(), policy_allows(), rate_take()) only compute.
 * A pointer to keys or policy is taken anew for each request and never kept across a return to the
 * loop: a refresh may replace what it points to at any turn.
 *
 * The gateway keeps no state that matters: locks made through it are leases of an owner made from
 * the token's subject and the request's owner_id (tools/gateway/codec/owner_id.h), so that any number of gateways behave
 * as one, and one that dies takes nothing with it. */
#ifndef HOLDFAST_TOOLS_GATEWAY_CORE_GATEWAY_H
#define HOLDFAST_TOOLS_GATEWAY_CORE_GATEWAY_H

#include "raftstore/client/boot_timer.h"
#include "raftstore/client/client.h"
#include "raftstore/client/outage.h"
#include "raftstore/telemetry/audit.h"
#include "raftstore/telemetry/otlp.h"
#include "raftstore/tls/renewal.h"
#include "tools/gateway/config/options.h"
#include "tools/gateway/core/grant_cache.h"

#include <bsd/sys/queue.h>
#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#define GATEWAY_SHOWS 64u

struct acquire;
struct acquire_any;
struct guard;
struct metrics;
struct server;
struct share;
struct show;
struct streams;
TAILQ_HEAD(acquire_list, acquire);
TAILQ_HEAD(acquire_any_list, acquire_any);

/* What was told of a certificate's end. */
struct expiry {
    int64_t told_s; /* When; 0 = nothing yet. */
    bool ended;     /* That it has ended. */
};

struct gateway {
    uv_loop_t *loop;               /* The caller's. */
    const struct options *options; /* Likewise. */
    struct tls_context *tls;       /* For the nodes; NULL = in the clear. */
    struct client *client;         /* Commands and reads; has a session. */
    struct client_outage outage;   /* Of `client`. */
    struct guard *guard;           /* Tokens, policy, rate limits. */
    struct server *server;         /* HTTP. */
    struct streams *streams;       /* Server-sent events. */
    struct metrics *metrics;
    struct share *shares; /* By subject: calls under way (tools/gateway/http/subject_quota.h). */
    uint64_t process_start_ns; /* As it was told first, so that it never moves; 0 = not yet. */
    struct audit *audit;       /* NULL: none. */
    struct spans *spans;       /* NULL: none are made. */
    struct otlp *otlp;         /* Likewise. */
    uint32_t uid, gid;         /* Of this process: the locks that it takes are theirs. */
    struct random random;      /* For traces that begin here. */
    struct boot_timers timers;
    struct boot_timer expiry; /* When to look at the certificates' ends again. */
    struct expiry https_expiry, cluster_expiry;
    struct boot_timer renewal; /* When to look again whether their files are new. */
    struct renewal https_renewal, cluster_renewal;
    struct acquire_list acquires;         /* Acquires without an answer of the cluster. */
    struct acquire_any_list any_acquires; /* The same of any one lock of several. */
    uint64_t n_runs;                      /* Of libmicrohttpd. */
    struct show *shows
        [GATEWAY_SHOWS]; /* Reads under way, the latest for each hash (tools/gateway/api/show.c). */
    struct grants grants;          /* Of late. */
    bool draining;                 /* No new calls: what was accepted is being finished. */
    unsigned n_commands;           /* Under way at the cluster though their call has ended. */
    void (*on_stopped)(void *arg); /* Behind gateway_stop(), when everything is closed. */
    void *arg;
    uv_timer_t drain; /* While draining: is all finished? */
    uint64_t drain_end_ms;
};

#endif
