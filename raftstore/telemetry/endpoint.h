/* An HTTP endpoint for a daemon's /metrics, /healthz and /readyz.
 *
 * holdfastd and mount.holdfast run it on their own libuv loop. It accepts only GET and HEAD, in
 * plaintext and without authentication, so it is meant for loopback or a trusted network.
 *
 *     /metrics   200, Prometheus text format 0.0.4
 *     /healthz   200 as long as the event loop runs
 *     /readyz    200, possibly with a warning; or 503 with the reason as a line of text
 *
 * A connection serves one request and lasts at most ENDPOINT_LIFE_MS. At the connection limit, the
 * oldest is closed. /proc is read on the worker pool, so a request occupies the loop only for
 * config.metrics plus some tens of microseconds. */
#ifndef HOLDFAST_TELEMETRY_ENDPOINT_H
#define HOLDFAST_TELEMETRY_ENDPOINT_H

#include "raftstore/base/address.h"
#include "raftstore/base/buf.h"

#include <stdint.h>
#include <uv.h>

#define ENDPOINT_CONNECTIONS_MAX 32u
#define ENDPOINT_LIFE_MS         UINT64_C(10000)

struct endpoint;

struct endpoint_config {
    uv_loop_t *loop;
    struct address address; /* Listen address; port 0 selects a free port. */
    bool insecure;          /* Allow non-loopback addresses. */
    const char *remedy;     /* Name of the option that sets `insecure`, for error messages. */
    const char *data;       /* Directory whose file system usage is reported; NULL = none. */
    const char *component;  /* "node" or "mount": a label of the holdfast_build_info metric. */
    /* Append the daemon's metrics. The endpoint adds the process metrics. */
    void (*metrics)(void *arg, struct buf *out);
    /* Return NULL if ready, otherwise a short reason that is valid until the next loop iteration.
     */
    const char *(*unready)(void *arg);
    /* Append warning lines to the response of a daemon that is ready. May be NULL. */
    void (*warning)(void *arg, struct buf *out);
    void *arg;
};

/* Listen and start serving.
 *
 * @ret_message: malloc()ed error message on failure.
 * Return: 0; -EPERM for a non-loopback address without `insecure`; another negative errno. */
int endpoint_open(const struct endpoint_config *config,
                  struct endpoint **ret_endpoint,
                  char **ret_message);

/* Return the bound address, such as "127.0.0.1:9100". */
const char *endpoint_address(const struct endpoint *e);

/* Close the endpoint. The config callbacks are not called again. `cb` may be NULL, and is called
 * later from the loop. */
void endpoint_close(struct endpoint *e, void (*cb)(void *arg), void *arg);

#endif
