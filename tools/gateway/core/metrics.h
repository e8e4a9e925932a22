/* The gateway's request and connection metrics, exported in the Prometheus text format. */
#ifndef HOLDFAST_TOOLS_GATEWAY_CORE_METRICS_H
#define HOLDFAST_TOOLS_GATEWAY_CORE_METRICS_H

#include "raftstore/base/buf.h"

#include <stdint.h>

enum endpoint_kind {
    ENDPOINT_OTHER = 0, /* Unknown path or method. */
    ENDPOINT_ACQUIRE,
    ENDPOINT_ACQUIRE_ANY,
    ENDPOINT_ACQUIRE_ALL,
    ENDPOINT_RELEASE,
    ENDPOINT_RENEW,
    ENDPOINT_WAIT,
    ENDPOINT_BREAK,
    ENDPOINT_PRE_REBOOT,
    ENDPOINT_STEADY_STATE,
    ENDPOINT_TERRAFORM_LOCK,
    ENDPOINT_TERRAFORM_UNLOCK,
    ENDPOINT_SHOW,
    ENDPOINT_LIST,
    ENDPOINT_HISTORY,
    ENDPOINT_EVENTS,
    ENDPOINT_HEALTH,
    ENDPOINT_READY,
    ENDPOINT_METRICS,
    ENDPOINT_OPENAPI,
    ENDPOINT_UI,
    ENDPOINT_PREFLIGHT,
    N_ENDPOINTS,
};

const char *endpoint_name(enum endpoint_kind kind);

#define METRICS_STATUS_MAX 600u
#define METRICS_BUCKETS    14u

struct metrics {
    uint64_t requests[N_ENDPOINTS][METRICS_STATUS_MAX];
    uint64_t buckets[N_ENDPOINTS][METRICS_BUCKETS + 1]; /* The last bucket is +Inf. */
    uint64_t took_ns[N_ENDPOINTS];
    uint64_t hang_ups;     /* Clients that disconnected before the response. */
    uint64_t timed_out;    /* Connections closed on a timeout. */
    uint64_t evicted;      /* Idle or slow connections closed to make room. */
    uint64_t rate_limited; /* Responses with status 429. */
    uint64_t denied;       /* Responses with status 401 or 403. */
    uint64_t undone;       /* Grants released because the client was no longer waiting. */
    uint64_t in_flight;    /* Gauge: requests with headers received and no response yet. */
    uint64_t waiting;      /* Gauge: requests waiting for a lock. */
    uint64_t streams;      /* Gauge: open server-sent event streams. */
    uint64_t connections;  /* Gauge: open connections. */
};

/* Record the status and duration of a completed request. */
void metrics_record_response(struct metrics *m,
                             enum endpoint_kind kind,
                             unsigned status,
                             uint64_t took_ns);

void metrics_write(const struct metrics *m, struct buf *out);

#endif
