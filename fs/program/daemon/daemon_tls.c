/* Loads, checks and reloads the mount's certificates. */
#include "fs/calls/proxy/proxy.h"
#include "fs/program/daemon/daemon_internal.h"
#include "raftstore/base/clock.h"
#include "raftstore/base/log.h"
#include "raftstore/tls/certificate.h"
#include "raftstore/tls/expiry.h"
#include "raftstore/tls/renewal.h"

#include <errno.h>
#include <stdlib.h>

int daemon_check_host(const char *tls,
                      const struct identity *own,
                      const char *requested,
                      char **ret_message)
{
    if (requested == NULL || own->kind != IDENTITY_MOUNT || requested[0] == ':' ||
        identity_speaks_for(own, bytes_str(requested)))
        return 0;
    *ret_message = xasprintf("%s/tls.crt is issued to mount/%s and is not valid for host=%s", tls,
                             own->name, requested);
    return -EINVAL;
}

/* Check that a certificate is currently valid and matches the mount's identity and `host=`.  The
 * cluster would refuse the mount otherwise. */
static int check_tls(const struct daemon *d, const struct tls_context *tls, char **ret_message)
{
    const struct identity *own = tls_context_identity(tls);
    const char *requested = d->config->options->host;
    const struct identity *before = d->tls != NULL ? tls_context_identity(d->tls) : NULL;
    if (before != NULL && (before->kind != own->kind || strcmp(before->name, own->name) != 0)) {
        *ret_message =
            xasprintf("%s/tls.crt is now issued to %s/%s, but this mount started as %s/%s",
                      d->config->tls, identity_kind_name(own->kind), own->name,
                      identity_kind_name(before->kind), before->name);
        return -EINVAL;
    }
    if (daemon_check_host(d->config->tls, own, requested, ret_message) < 0)
        return -EINVAL;
    return tls_context_check_time(tls, (int64_t)(clock_wall_ns(clock_system()) / NS_PER_S),
                                  ret_message);
}

int daemon_load_tls(struct daemon *d, char **ret_message)
{
    struct tls_context *tls = NULL;
    *ret_message = NULL;
    if (d->config->tls == NULL)
        return 0;
    d->renewal.dir = d->config->tls;
    renewal_begin(&d->renewal);
    int r = tls_context_load(d->config->tls, &tls, ret_message);
    if (r == 0)
        r = check_tls(d, tls, ret_message);
    if (r < 0) {
        tls_context_unref(tls);
        return r;
    }
    certificate_log_dropped_revocations(d->tls, tls);
    tls_context_unref(d->tls);
    d->tls = tls;
    renewal_end(&d->renewal);
    return 0;
}

void daemon_reload_tls(struct daemon *d)
{
    char *message = NULL;
    if (d->config->tls == NULL) {
        LOG_INFO("nothing to reload: this mount has no certificates", "%s", "");
        return;
    }
    if (daemon_load_tls(d, &message) < 0) {
        LOG_ERROR("certificates not reloaded; keeping the old ones", "why=%s",
                  log_quote(bytes_str(message)));
    } else if (d->client != NULL) {
        client_set_tls(d->client, d->tls);
        proxy_set_tls(d->proxy, d->tls);
        memcpy(d->fs.tls_periods, tls_context_periods(d->tls), sizeof d->fs.tls_periods);
        LOG_INFO("certificates reloaded", "expires=%lld", (long long)tls_context_expires_s(d->tls));
    }
    free(message);
}

void daemon_on_renewed(void *arg)
{
    daemon_reload_tls(arg);
}

void daemon_on_certificate_timer(uv_timer_t *timer)
{
    struct daemon *d = timer->data;
    renewal_poll(&d->renewal, &d->loop);
    for (enum tls_part part = 0; part < TLS_PARTS; part++)
        tls_log_expiry(d->tls, part);
}
