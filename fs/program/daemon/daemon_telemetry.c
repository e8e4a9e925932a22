/* The mount's metrics, health endpoint and trace exporter. */
#include "fs/program/daemon/daemon_internal.h"
#include "fs/report/control/control.h"
#include "raftstore/base/log.h"
#include "raftstore/base/url.h"
#include "raftstore/node/node.h"
#include "raftstore/telemetry/endpoint.h"
#include "raftstore/telemetry/observe.h"
#include "raftstore/telemetry/otlp.h"
#include "raftstore/telemetry/process.h"
#include "raftstore/tls/expiry.h"

#include <stdio.h>
#include <stdlib.h>

static void on_metrics(void *arg, struct buf *out)
{
    struct daemon *d = arg;
    if (d->client != NULL)
        control_metrics(&d->fs, true, out);
    const struct tls_validity *periods = tls_context_periods(d->tls);
    const struct certificate_end ends[] = {
        {"cluster", periods[TLS_PART_CERTIFICATE].expires_s},
        {"ca", periods[TLS_PART_CA].expires_s},
        {"crl", periods[TLS_PART_CRL].expires_s},
    };
    certificates_write(ends, sizeof ends / sizeof ends[0], out);
    observe_metrics(out, "mount", NULL, d->spans);
    if (d->node != NULL)
        node_metrics(d->node, out);
}

static const char *on_unready(void *arg)
{
    struct daemon *d = arg;
    if (d->stopping)
        return "this mount is shutting down";
    if (!d->ready || d->client == NULL)
        return "not mounted yet";
    if (d->node != NULL && node_unready(d->node) != NULL)
        return node_unready(d->node);
    static_assert(sizeof d->unready >= TLS_EXPIRY_TEXT_BYTES, "the message must fit");
    if (tls_context_expiry(d->tls, d->unready) == TLS_EXPIRY_PAST)
        return d->unready;
    if (!client_in_touch(d->client)) {
        char why[CLIENT_REASON_BYTES];
        client_reason(d->client, why, sizeof why);
        (void)snprintf(d->unready, sizeof d->unready, "no response from the leader (%s)", why);
        return d->unready;
    }
    return NULL;
}

static void on_warning(void *arg, struct buf *out)
{
    const struct daemon *d = arg;
    char text[TLS_EXPIRY_TEXT_BYTES];
    if (tls_context_expiry(d->tls, text) != TLS_EXPIRY_NONE)
        buf_printf(out, "warning: %s\n", text);
}

int daemon_open_endpoint(struct daemon *d, char **ret_message)
{
    const struct options *o = d->config->options;
    struct endpoint_config config = {
        .loop = &d->loop,
        .address = o->http,
        .insecure = o->http_insecure,
        .remedy = "http_insecure",
        .data = d->config->data,
        .component = "mount",
        .metrics = on_metrics,
        .unready = on_unready,
        .warning = on_warning,
        .arg = d,
    };
    if (config.address.host[0] == '\0')
        return 0;
    int r = endpoint_open(&config, &d->endpoint, ret_message);
    if (r == 0)
        LOG_INFO("metrics and health", "http=%s", endpoint_address(d->endpoint));
    return r;
}

int daemon_open_spans(struct daemon *d, char **ret_message)
{
    const struct options *o = d->config->options;
    char *why = NULL;
    struct otlp_config config = {
        .url = o->otlp,
        .headers_file = o->otlp_headers,
        .ratio = o->trace_ratio,
        .service = "mount.holdfast",
        .instance = d->config->dir,
    };
    int r = otlp_start(&config, &d->otlp, &d->spans, &why);
    if (r < 0) {
        char *url = o->otlp != NULL ? url_without_secrets(o->otlp) : xstrdup("");
        *ret_message = xasprintf("otlp=%s: %s", url, why);
        free(url);
        free(why);
    }
    return r;
}
