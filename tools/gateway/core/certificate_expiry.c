#include "tools/gateway/core/certificate_expiry.h"

#include "raftstore/base/log.h"
#include "tools/gateway/core/certificate.h"

#define WARN_S   (14 * 86400)
#define REPEAT_S 86400
#define CHECK_NS NS_PER_S

static void check_expiry(const char *which, int64_t expires_s, struct expiry *e)
{
    int64_t now_s = (int64_t)(clock_wall_ns(clock_system()) / NS_PER_S);
    int64_t left_s = expires_s - now_s;
    if (expires_s == 0 || left_s > WARN_S)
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
    check_expiry("https", certificate_expires_s(), &gw->https_expiry);
    check_expiry("cluster", gw->tls != NULL ? tls_context_expires_s(gw->tls) : 0,
                 &gw->cluster_expiry);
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
