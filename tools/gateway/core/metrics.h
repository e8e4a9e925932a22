/* The gateway's request and connection metrics, exported in the Prometheus text format. */
#ifndef HOLDFAST_TOOLS_GATEWAY_CORE_METRICS_H
#define HOLDFAST_TOOLS_GATEWAY_CORE_METRICS_H

#include "raftstore/base/buf.h"

#include <stdint.h>

enum call_kind {
    CALL_KIND_OTHER = 0, /* Unknown path or method. */
    CALL_KIND_ACQUIRE,
    CALL_KIND_ACQUIRE_ANY,
    CALL_KIND_RELEASE,
    CALL_KIND_RENEW,
    CALL_KIND_BREAK,
    CALL_KIND_PRE_REBOOT,
    CALL_KIND_STEADY_STATE,
    CALL_KIND_STATE_LOCK,
    CALL_KIND_STATE_UNLOCK,
    CALL_KIND_SHOW,
    CALL_KIND_LIST,
    CALL_KIND_EVENTS,
    CALL_KIND_HEALTH,
    CALL_KIND_READY,
    CALL_KIND_METRICS,
    CALL_KIND_OPENAPI,
    CALL_KIND_UI,
    CALL_KIND_PREFLIGHT,
    CALL_KINDS,
};

const char *call_kind_name(enum call_kind kind);

#define METRICS_STATUS_MAX 600u
#define METRICS_BUCKETS    14u

struct metrics {
    uint64_t requests[CALL_KINDS][METRICS_STATUS_MAX];
    uint64_t buckets[CALL_KINDS][METRICS_BUCKETS + 1]; /* The last bucket is +Inf. */
    uint64_t took_ns[CALL_KINDS];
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
void metrics_answered(struct metrics *m, enum call_kind kind, unsigned status, uint64_t took_ns);

void metrics_write(const struct metrics *m, struct buf *out);

#endif
