/* Load and reload the TLS certificates of a node, and warn before they expire. */
#include "raftstore/node/node_internal.h"

#include "raftstore/base/clock.h"
#include "raftstore/base/log.h"
#include "raftstore/tls/certificate.h"
#include "raftstore/tls/expiry.h"

#include <errno.h>
#include <stdlib.h>

static int64_t wall_s(void)
{
    return (int64_t)(clock_wall_ns(clock_system()) / NS_PER_S);
}

int node_check_owner(const struct node_config *config,
                     const struct tls_context *tls,
                     char **ret_message)
{
    const struct identity *own = tls_context_identity(tls);
    if (own->kind == IDENTITY_NODE && own->node_id == config->id)
        return 0;
    *ret_message =
        xasprintf("%s/tls.crt is the certificate of %s/%s, not of node/%llu", config->tls,
                  identity_kind_name(own->kind), own->name, (unsigned long long)config->id);
    return -EINVAL;
}

static void on_renewed(void *arg);

int node_load_tls(struct node *n, char **ret_message)
{
    struct tls_context *tls = NULL;
    *ret_message = NULL;
    if (n->config.tls == NULL)
        return 0;
    n->renewal.dir = n->config.tls;
    n->renewal.on_renewed = on_renewed;
    n->renewal.arg = n;
    renewal_begin(&n->renewal);
    int rv = tls_context_load(n->config.tls, &tls, ret_message);
    if (rv < 0)
        return rv;
    rv = node_check_owner(&n->config, tls, ret_message);
    if (rv == 0) /* Peers would reject an expired or not yet valid certificate. */
        rv = tls_context_check_time(tls, wall_s(), ret_message);
    if (rv == 0) {
        certificate_log_dropped_revocations(n->hub.tls, tls);
        stream_hub_set_tls(&n->hub, tls);
        renewal_end(&n->renewal);
        LOG_INFO("certificate loaded", "node=%llu expires=%lld", (unsigned long long)n->config.id,
                 (long long)tls_context_expires_s(tls));
    }
    tls_context_unref(tls);
    return rv;
}

int node_reload_tls(struct node *n, char **ret_message)
{
    int rv = node_load_tls(n, ret_message);
    if (rv == 0 && n->config.tls != NULL)
        stream_hub_recheck(&n->hub);
    return rv;
}

static void on_renewed(void *arg)
{
    struct node *n = arg;
    char *message = NULL;
    if (node_reload_tls(n, &message) < 0)
        LOG_ERROR("cannot use the new certificate; keeping the old one", "why=%s",
                  log_quote(bytes_str(message)));
    free(message);
}

void node_tls_sweep(struct node *n)
{
    if (n->hub.tls == NULL)
        return;
    if (uv_now(n->config.loop) >= n->renewal_ms) {
        n->renewal_ms = uv_now(n->config.loop) + RENEWAL_POLL_MS;
        renewal_poll(&n->renewal, n->config.loop);
    }
    for (enum tls_part part = 0; part < TLS_PARTS; part++)
        tls_log_expiry(n->hub.tls, part);
}
