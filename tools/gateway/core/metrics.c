#include "tools/gateway/core/metrics.h"

#include "raftstore/base/clock.h"
#include "raftstore/base/prometheus.h"

#include <stdio.h>

static const double bounds[METRICS_BUCKETS] = {0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05,
                                               0.1,    0.25,  0.5,    1,     2.5,  5,     10};

const char *endpoint_name(enum endpoint_kind kind)
{
    static const char *const names[N_ENDPOINTS] = {
        [ENDPOINT_OTHER] = "other",
        [ENDPOINT_ACQUIRE] = "acquire",
        [ENDPOINT_ACQUIRE_ANY] = "acquire_any",
        [ENDPOINT_ACQUIRE_ALL] = "acquire_all",
        [ENDPOINT_RELEASE] = "release",
        [ENDPOINT_RENEW] = "renew",
        [ENDPOINT_WAIT] = "wait",
        [ENDPOINT_BREAK] = "break",
        [ENDPOINT_PRE_REBOOT] = "pre_reboot",
        [ENDPOINT_STEADY_STATE] = "steady_state",
        [ENDPOINT_TERRAFORM_LOCK] = "terraform_lock",
        [ENDPOINT_TERRAFORM_UNLOCK] = "terraform_unlock",
        [ENDPOINT_SHOW] = "show",
        [ENDPOINT_LIST] = "list",
        [ENDPOINT_HISTORY] = "history",
        [ENDPOINT_EVENTS] = "events",
        [ENDPOINT_HEALTH] = "healthz",
        [ENDPOINT_READY] = "readyz",
        [ENDPOINT_METRICS] = "metrics",
        [ENDPOINT_OPENAPI] = "openapi",
        [ENDPOINT_UI] = "ui",
        [ENDPOINT_PREFLIGHT] = "preflight",
    };
    return names[kind];
}

void metrics_record_response(struct metrics *m,
                             enum endpoint_kind kind,
                             unsigned status,
                             uint64_t took_ns)
{
    double seconds = (double)took_ns / (double)NS_PER_S;
    unsigned i = 0;
    while (i < METRICS_BUCKETS && seconds > bounds[i])
        i++;
    m->requests[kind][status < METRICS_STATUS_MAX ? status : 0]++;
    m->buckets[kind][i]++;
    m->took_ns[kind] += took_ns;
    m->rate_limited += status == 429;
    m->denied += status == 401 || status == 403;
}

static void write_requests(const struct metrics *m, struct buf *out)
{
    struct prometheus p = prometheus_begin(out, "holdfast_gateway_requests_total", "counter",
                                           "Completed HTTP requests.");
    for (unsigned k = 0; k < N_ENDPOINTS; k++) {
        for (unsigned s = 0; s < METRICS_STATUS_MAX; s++) {
            char status[16];
            /* Omit counters that are zero, except for status 200, because the Prometheus rate()
             * function needs an initial sample. */
            if (m->requests[k][s] == 0 && s != 200)
                continue;
            (void)snprintf(status, sizeof status, "%u", s);
            prometheus_sample(&p, "");
            prometheus_label(&p, "call", bytes_str(endpoint_name((enum endpoint_kind)k)));
            prometheus_label(&p, "status", bytes_str(status));
            prometheus_u64(&p, m->requests[k][s]);
        }
    }
}

static void write_durations(const struct metrics *m, struct buf *out)
{
    struct prometheus p =
        prometheus_begin(out, "holdfast_gateway_request_duration_seconds", "histogram",
                         "Time from request headers to response, including lock waits.");
    for (unsigned k = 0; k < N_ENDPOINTS; k++) {
        struct bytes request = bytes_str(endpoint_name((enum endpoint_kind)k));
        uint64_t n = 0;
        for (unsigned i = 0; i <= METRICS_BUCKETS; i++) {
            char bound[16] = "+Inf";
            if (i < METRICS_BUCKETS)
                (void)snprintf(bound, sizeof bound, "%g", bounds[i]);
            n += m->buckets[k][i];
            prometheus_sample(&p, "_bucket");
            prometheus_label(&p, "call", request);
            prometheus_label(&p, "le", bytes_str(bound));
            prometheus_u64(&p, n);
        }
        prometheus_sample(&p, "_sum");
        prometheus_label(&p, "call", request);
        prometheus_seconds(&p, m->took_ns[k]);
        prometheus_sample(&p, "_count");
        prometheus_label(&p, "call", request);
        prometheus_u64(&p, n);
    }
}

void metrics_write(const struct metrics *m, struct buf *out)
{
    write_requests(m, out);
    write_durations(m, out);
    prometheus_single(out, "holdfast_gateway_requests_in_flight", "gauge", "Requests in flight.",
                      m->in_flight);
    prometheus_single(out, "holdfast_gateway_waiting", "gauge", "Requests waiting for a lock.",
                      m->waiting);
    prometheus_single(out, "holdfast_gateway_event_streams", "gauge",
                      "Open streams of server-sent events.", m->streams);
    prometheus_single(out, "holdfast_gateway_connections", "gauge", "Open connections.",
                      m->connections);
    prometheus_single(out, "holdfast_gateway_hang_ups_total", "counter",
                      "Clients that disconnected before the response.", m->hang_ups);
    prometheus_single(out, "holdfast_gateway_slow_connections_closed_total", "counter",
                      "Connections closed because a request or response timed out.", m->timed_out);
    prometheus_single(out, "holdfast_gateway_idle_connections_evicted_total", "counter",
                      "Idle or slow connections closed to make room for others.", m->evicted);
    prometheus_single(out, "holdfast_gateway_rate_limited_total", "counter",
                      "Requests rejected by a rate limit.", m->rate_limited);
    prometheus_single(out, "holdfast_gateway_denied_total", "counter",
                      "Requests that failed authentication or authorization.", m->denied);
    prometheus_single(out, "holdfast_gateway_grants_undone_total", "counter",
                      "Grants released because the client had disconnected.", m->undone);
}
