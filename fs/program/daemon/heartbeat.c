#include "fs/program/daemon/heartbeat.h"

#include "fs/calls/command/lease_reinstate.h"
#include "fs/program/supervisor/supervisor.h"
#include "fs/program/supervisor/watchdog.h"
#include "raftstore/base/clock.h"

/* The longest timeout soon after a crash.  Other programs wait for each stall, also with their
 * explicit renewals. */
#define ALERT_TIMEOUT_MS 500u

static uint64_t earlier(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t lease_deadline_boot_ns(const struct fs *fs)
{
    return client_leases_first_deadline_boot_ns(fs->client, !stop_plan_applies(fs->options, false));
}

static uint64_t next_deadline_boot_ns(const struct heartbeat *h, uint64_t now_boot_ns)
{
    struct client_info info = client_info(h->fs->client);
    uint64_t deadline =
        earlier(lease_deadline_boot_ns(h->fs), lease_reinstate_next_deadline_boot_ns(h->fs));
    if (info.session_id != 0 && !info.session_lost)
        deadline = earlier(deadline, info.session_deadline_boot_ns);
    /* A proxy client sends a keepalive after a third of its TTL, so its session has at least two
     * thirds of the TTL left. */
    uint64_t ttl_ms = h->proxy != NULL ? proxy_shortest_ttl_ms(h->proxy) : 0;
    if (ttl_ms != 0)
        deadline = earlier(deadline, now_boot_ns + ttl_ms * 2 / 3 * NS_PER_MS);
    return deadline;
}

static void on_timer(uv_timer_t *timer)
{
    struct heartbeat *h = timer->data;
    stopping_sync(&h->fs->jobs.stopping);
    heartbeat_send(h);
}

void heartbeat_send(struct heartbeat *h)
{
    if (h->link == NULL)
        return;
    uint64_t now_boot_ns = clock_boot_ns(clock_system());
    h->deadline_boot_ns = next_deadline_boot_ns(h, now_boot_ns);
    uint64_t timeout_ms = watchdog_timeout_ms(h->deadline_boot_ns, now_boot_ns);
    if (now_boot_ns < h->alert_until_boot_ns)
        timeout_ms = earlier(timeout_ms, ALERT_TIMEOUT_MS);
    /* A due signal does not shorten the timeout, because the supervisor can send it. */
    daemon_link_heartbeat(
        h->link, timeout_ms,
        earlier(stop_plan_applies(h->fs->options, true) ? h->deadline_boot_ns : STOP_NEVER,
                stopping_deadline_boot_ns(&h->fs->jobs.stopping)));
    (void)uv_timer_start(&h->timer, on_timer, timeout_ms / WATCHDOG_CHECKS, 0); /* Never fails. */
}

void heartbeat_start(struct heartbeat *h,
                     struct daemon_link *link,
                     struct fs *fs,
                     const struct proxy *proxy,
                     bool follows_crash)
{
    *h = (struct heartbeat){.link = link, .fs = fs, .proxy = proxy};
    if (follows_crash)
        h->alert_until_boot_ns = clock_boot_ns(clock_system()) + SUPERVISOR_SOUND_MS * NS_PER_MS;
    (void)uv_timer_init(fs->loop, &h->timer); /* Never fails. */
    h->timer.data = h;
    heartbeat_send(h);
}

void heartbeat_check_leases(struct heartbeat *h)
{
    if (h->link != NULL && lease_deadline_boot_ns(h->fs) < h->deadline_boot_ns)
        heartbeat_send(h);
}

void heartbeat_close(struct heartbeat *h)
{
    if (h->link != NULL)
        uv_close((uv_handle_t *)&h->timer, NULL);
    h->link = NULL;
}
