/* Creates the FUSE mount, or resumes that of a previous daemon. */
#include "fs/calls/proxy/proxy.h"
#include "fs/host/job/descriptors.h"
#include "fs/host/saved/saved_compat.h"
#include "fs/program/daemon/daemon_internal.h"
#include "fs/program/daemon/fuse_session.h"
#include "fs/program/daemon/heartbeat.h"
#include "fs/program/daemon/restart_gate.h"
#include "fs/program/recovery/restore.h"
#include "fs/program/supervisor/daemon_link.h"
#include "fs/report/cache/state.h"
#include "fs/report/loss/lock_lost.h"
#include "raftstore/base/clock.h"
#include "raftstore/base/log.h"
#include "raftstore/tls/expiry.h"

#include <stdlib.h>

#define CRASHES_RECENT 2u /* Consecutive crashes after which ISOLATE_RECENT applies. */
#define CRASHES_ALL 4u /* Consecutive crashes outside any request after which ISOLATE_ALL does. */

static void on_proxy_session(void *arg)
{
    struct daemon *d = arg;
    heartbeat_send(&d->heartbeat);
}

static void on_deadline(void *arg, uint64_t boot_ns)
{
    struct daemon *d = arg;
    if (boot_ns < d->heartbeat.deadline_boot_ns)
        heartbeat_send(&d->heartbeat);
}

/* A keepalive extends a running session to longer times, but nothing shortens it. */
static void check_session(struct daemon *d)
{
    struct client_info info = client_info(d->client);
    uint64_t grace_ms = d->config->options->grace_ms;
    if (info.session_id == 0)
        return;
    if (info.session_grace_ms > grace_ms || info.session_ttl_ms > info.next_session_ttl_ms)
        daemon_warn(d,
                    "cannot shorten the times of the mount's session, which has session_ttl=%llums "
                    "and grace=%llums; when %s has no holders, stop the mount and start it again",
                    (unsigned long long)info.session_ttl_ms,
                    (unsigned long long)info.session_grace_ms, d->config->dir);
    else if (info.session_grace_ms < grace_ms || info.session_ttl_ms < info.next_session_ttl_ms)
        LOG_INFO("extending the mount's session, as soon as all nodes run Holdfast 2.0 or later",
                 "session_ttl_ms=%llu grace_ms=%llu", (unsigned long long)info.next_session_ttl_ms,
                 (unsigned long long)grace_ms);
}

static void open_socket(struct daemon *d)
{
    proxy_listen(d->proxy);
    proxy_serve_all(d->proxy);
}

static void on_mount_usable(void *arg)
{
    struct daemon *d = arg;
    const struct proxy_config proxy = {.listen_fd = d->config->inherited->socket_fd,
                                       .path = d->config->inherited->socket_path,
                                       .host = d->host,
                                       .tls = d->tls,
                                       .fatal = d->config->inherited->fatal,
                                       .on_session = on_proxy_session,
                                       .arg = d};
    if (d->fs.fuse.locks_stay_local)
        return; /* The FUSE session has exited, and daemon_on_unmounted() reports the failure. */
    memcpy(d->fs.tls_periods, tls_context_periods(d->tls), sizeof d->fs.tls_periods);
    if (d->fs.mount_state.device == 0)
        mount_state_set_device(&d->fs, descriptors_device_of(d->config->dir));
    check_session(d);
    if (proxy.listen_fd >= 0)
        d->proxy = proxy_open(&d->fs, &proxy);
    if (!daemon_is_restarted(d))
        open_socket(d);
    heartbeat_start(&d->heartbeat, d->config->inherited->link, &d->fs, d->proxy,
                    d->config->inherited->n_crashes > 0);
    d->channel.heartbeat = &d->heartbeat;
    d->fs.driver.on_deadline = on_deadline;
    if (daemon_is_restarted(d))
        LOG_INFO("mount resumed", "dir=%s restarts=%u", log_quote(bytes_str(d->config->dir)),
                 d->fs.mount_state.n_restarts);
    else
        LOG_INFO("mounted", "source=%s dir=%s", log_quote(bytes_str(d->config->options->source)),
                 log_quote(bytes_str(d->config->dir)));
    if (d->warnings.size > 0)
        buf_add(&d->warnings, "", 1);
    daemon_report_result(d, true, (const char *)d->warnings.data);
}

void daemon_mount(struct daemon *d)
{
    char *message = NULL;
    (void)uv_timer_stop(&d->retry); /* Never fails. */
    d->fs.dir = d->config->dir;
    d->fs.driver.on_wake = daemon_on_wake;
    d->fs.driver.arg = d;
    if (fuse_channel_open(&d->channel, &d->fs, d->config->dir,
                          (struct channel_owner){on_mount_usable, daemon_on_unmounted, d},
                          &message) == 0) {
        daemon_link_mounted(d->config->inherited->link, d->channel.fd);
        return;
    }
    daemon_fail(d, "%s: %s", d->config->dir, message);
    free(message);
}

void daemon_refuse_state(struct daemon *d, int error)
{
    LOG_ERROR("cannot restore the mount's saved state", "error=\"%s\"", strerror(-error));
    daemon_link_stopping(d->config->inherited->link);
    exit(DAEMON_EXIT_MOUNT);
}

static void on_gate_open(void *arg)
{
    struct daemon *d = arg;
    fuse_channel_settle(&d->channel); /* The next daemon must know the new deadlines. */
    fuse_channel_replay(&d->channel);
}

static enum replay_isolation isolation_of(const struct inheritance *i)
{
    if (i->n_unexplained >= CRASHES_ALL)
        return ISOLATE_ALL;
    return i->n_crashes >= CRASHES_RECENT ? ISOLATE_RECENT : ISOLATE_NONE;
}

void daemon_adopt(struct daemon *d)
{
    d->fs.dir = d->config->dir;
    d->fs.driver.on_wake = daemon_on_wake;
    d->fs.driver.arg = d;
    d->fs.cache->root_stale = true;
    d->had_session = true;
    /* systemd may have started another version, which has not checked the saved state. */
    int r = saved_check_compat(d->fs.saved.records);
    if (r == 0)
        r = fs_restore(&d->fs);
    if (r < 0)
        daemon_refuse_state(d, r);
    const struct inheritance *i = d->config->inherited;
    r = fuse_channel_adopt(&d->channel, &d->fs, i->fuse_fd, isolation_of(i),
                           i->killed || i->fatal.source == REQUEST_SOCKET,
                           (struct channel_owner){on_mount_usable, daemon_on_unmounted, d});
    if (r < 0)
        daemon_refuse_state(d, r);
    if (i->killed && i->n_explained < CRASHES_RECENT) {
        open_socket(d);
        fuse_channel_replay(&d->channel);
        return;
    }
    d->gate.client = d->client;
    d->gate.proxy = d->proxy;
    d->gate.on_open = on_gate_open;
    d->gate.arg = d;
    lock_lost_by_reinstatement(&d->fs,
                               clock_boot_ns(clock_system()) + restart_gate_max_ms() * NS_PER_MS);
    restart_gate_start(&d->gate);
}
