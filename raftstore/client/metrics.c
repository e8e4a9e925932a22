/* Formats the client library's counters as Prometheus metrics. */
#include "raftstore/client/internal.h"

#include "raftstore/base/prometheus.h"

static void add_classes(
    struct buf *out, const struct client_stats *s, size_t at, const char *name, const char *help)
{
    struct prometheus p = prometheus_begin(out, name, "gauge", help);
    for (unsigned i = 0; i < CLIENT_CLASSES; i++) {
        unsigned value;
        memcpy(&value, (const char *)&s->classes[i] + at, sizeof value);
        prometheus_sample(&p, "");
        prometheus_label(&p, "class", bytes_str(bulkhead_class_names[i]));
        prometheus_u64(&p, value);
    }
}

static void add_refused(struct buf *out, const struct client_stats *s)
{
    struct prometheus p = prometheus_begin(out, "holdfast_client_refused_total", "counter",
                                           "Requests rejected because too many of their class were "
                                           "outstanding.");
    for (unsigned i = 0; i < CLIENT_CLASSES; i++) {
        prometheus_sample(&p, "");
        prometheus_label(&p, "class", bytes_str(bulkhead_class_names[i]));
        prometheus_u64(&p, s->classes[i].refused);
    }
}

static void add_nodes(struct buf *out, const struct client *c)
{
    const struct route *r = &c->route;
    struct prometheus p = prometheus_begin(out, "holdfast_client_breaker_state", "gauge",
                                           "1 for the current state of the node's circuit breaker, "
                                           "0 for the other states.");
    for (unsigned i = 0; i < r->n_peers; i++) {
        for (unsigned state = 0; state < BREAKER_STATES; state++) {
            prometheus_sample(&p, "");
            prometheus_label(&p, "node", bytes_str(r->peers[i]->text));
            prometheus_label(&p, "state", bytes_str(breaker_state_names[state]));
            prometheus_u64(&p, r->peers[i]->breaker.state == state);
        }
    }
    p = prometheus_begin(out, "holdfast_client_breaker_opened_total", "counter",
                         "Times the node's circuit breaker opened.");
    for (unsigned i = 0; i < r->n_peers; i++) {
        prometheus_sample(&p, "");
        prometheus_label(&p, "node", bytes_str(r->peers[i]->text));
        prometheus_u64(&p, r->peers[i]->breaker.n_opened);
    }
    p = prometheus_begin(
        out, "holdfast_client_forwarded", "gauge",
        "1 if the leader is unreachable at this address, and another node forwards the client.");
    for (unsigned i = 0; i < r->n_peers; i++)
        prometheus_labelled(&p, "node", r->peers[i]->text, r->peers[i] == forward_unreachable(c));
}

static void add_latency(struct prometheus *p, const char *kind, const struct client_latency *l)
{
    const struct prometheus_label labels[] = {{"kind", kind}, {0}};
    prometheus_histogram(p, labels, l->buckets, CLIENT_LATENCY_BUCKETS,
                         CLIENT_LATENCY_FIRST_US * NS_PER_US, l->sum_ns);
}

static void add_failures(struct prometheus *p, const char *kind, const struct client_latency *l)
{
    for (unsigned i = 0; i < CLIENT_FAILURE_REASONS; i++) {
        prometheus_sample(p, "");
        prometheus_label(p, "kind", bytes_str(kind));
        prometheus_label(p, "reason", bytes_str(client_failure_names[i]));
        prometheus_u64(p, l->failures[i]);
    }
}

static void add_requests(const struct client_stats *s, struct buf *out)
{
    struct prometheus p = prometheus_begin(
        out, "holdfast_client_request_duration_seconds", "histogram",
        "Latency of requests to the cluster, from the first send to the response.");
    add_latency(&p, "command", &s->commands);
    add_latency(&p, "query", &s->queries);
    p = prometheus_begin(out, "holdfast_client_request_failures_total", "counter",
                         "Requests to the cluster that timed out or were rejected.");
    add_failures(&p, "command", &s->commands);
    add_failures(&p, "query", &s->queries);
}

static void add_link(const struct client *c, struct buf *out)
{
    struct client_info info = client_info(c);
    prometheus_single(out, "holdfast_client_connected", "gauge", "1 if a node is connected.",
                      info.connected);
    prometheus_single(out, "holdfast_client_in_touch", "gauge",
                      "1 if the client has a responsive leader.", client_in_touch(c));
    prometheus_single(out, "holdfast_client_session_live", "gauge",
                      "1 if the session and its locks are valid.", client_session_live(c));
    prometheus_single(out, "holdfast_client_leader_id", "gauge",
                      "Node id of the cluster's leader; 0 if unknown.", info.leader_id);
    prometheus_single(out, "holdfast_client_reconnects_total", "counter",
                      "Connections to nodes that broke.", info.n_reconnects);
    prometheus_single(out, "holdfast_client_keepalives_total", "counter",
                      "Keepalives sent for the session.", info.n_keepalives);
    prometheus_single(out, "holdfast_client_commands_pending", "gauge",
                      "Commands without a final response.", info.n_pending);
}

void client_metrics(const struct client *c, struct buf *out)
{
    const struct client_stats s = client_stats(c);
    add_link(c, out);
    add_requests(&s, out);
    add_classes(out, &s, offsetof(struct client_class_stats, line), "holdfast_client_queued",
                "Requests that wait to be sent.");
    add_classes(out, &s, offsetof(struct client_class_stats, flight), "holdfast_client_in_flight",
                "Requests that await a response.");
    add_classes(out, &s, offsetof(struct client_class_stats, settled), "holdfast_client_waiting",
                "Requests that wait for a lock in the cluster's queue.");
    add_refused(out, &s);
    prometheus_single(out, "holdfast_client_retries_total", "counter",
                      "Requests that were retried.", s.retries);
    prometheus_single(out, "holdfast_client_retries_refused_total", "counter",
                      "Retries denied by the retry budget.", s.retries_refused);
    add_nodes(out, c);
}
