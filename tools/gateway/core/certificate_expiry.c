#include "tools/gateway/core/certificate_expiry.h"

#include "raftstore/base/log.h"
#include "tools/gateway/core/certificate.h"

#define REPEAT_S 86400
#define CHECK_NS NS_PER_S

static void check_expiry(const char *which, struct tls_validity validity, struct expiry *e)
{
    int64_t now_s = (int64_t)(clock_wall_ns(clock_system()) / NS_PER_S);
    int64_t left_s = validity.expires_s - now_s;
    if (tls_expiry_at(validity, now_s) == TLS_EXPIRY_NONE)
        return;
    bool ended = left_s < 0;
    if (e->warned_s != 0 && ended == e->ended && now_s >= e->warned_s &&
        now_s - e->warned_s < REPEAT_S)
        return;
    e->warned_s = now_s;
    e->ended = ended;
    if (ended)
        LOG_ERROR("a certificate has expired: new connections with it are refused",
                  "certificate=%s remedy=\"install a new certificate\"", which);
    else
        LOG_WARN("a certificate expires soon",
                 "certificate=%s days=%lld remedy=\"install a new certificate\"", which,
                 (long long)(left_s / 86400));
}

static void on_check(struct boot_timer *timer)
{
    struct gateway *gw = timer->arg;
    /* Holdfast does not renew the HTTPS certificate, so the log warns for the full 14 days. */
    struct tls_validity https = {.expires_s = certificate_validity().expires_s};
    check_expiry("https", https, &gw->https_expiry);
    check_expiry("cluster", tls_context_validity(gw->tls), &gw->cluster_expiry);
    tls_log_expiry(gw->tls, TLS_PART_CA);
    tls_log_expiry(gw->tls, TLS_PART_CRL);
    boot_timer_set(&gw->timers, timer, clock_boot_ns(clock_system()) + CHECK_NS);
}

void certificate_expiry_start(struct gateway *gw)
{
    gw->expiry = (struct boot_timer){.cb = on_check, .arg = gw};
    on_check(&gw->expiry);
}

void certificate_expiry_reset(struct gateway *gw)
{
    gw->https_expiry.warned_s = gw->cluster_expiry.warned_s = 0;
}
