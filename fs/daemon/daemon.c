#include "fs/daemon/daemon.h"

#include "fs/attr/attr.h"
#include "fs/control/control.h"
#include "fs/core/fs.h"
#include "fs/daemon/fuse_session.h"
#include "fs/daemon/heartbeat.h"
#include "fs/daemon/host_shutdown.h"
#include "fs/daemon/restart_gate.h"
#include "fs/loss/lock_lost.h"
#include "fs/ops/root_getattr.h"
#include "fs/proxy/proxy.h"
#include "fs/recovery/restore.h"
#include "fs/saved/saved_compat.h"
#include "fs/supervisor/daemon_link.h"
#include "fs/sys/descriptors.h"
#include "fs/sys/host.h"
#include "fs/sys/mount_point.h"
#include "fs/sys/signals.h"
#include "raftstore/base/clock.h"
#include "raftstore/base/log.h"
#include "raftstore/base/notify.h"
#include "raftstore/base/protocol.h"
#include "raftstore/base/url.h"
#include "raftstore/base/version.h"
#include "raftstore/client/outage.h"
#include "raftstore/client/resume.h"
#include "raftstore/node/node.h"
#include "raftstore/telemetry/endpoint.h"
#include "raftstore/telemetry/observe.h"
#include "raftstore/telemetry/otlp.h"
#include "raftstore/telemetry/process.h"
#include "raftstore/tls/certificate.h"
#include "raftstore/tls/expiry.h"
#include "raftstore/tls/renewal.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define BUSY_RETRY_MS 100
#define BUSY_RETRIES  50 /* A killed daemon may hold the data directory's lock briefly. */
/* With the mount option `bg`: how long to wait for the cluster before mounting anyway. */
#define BACKGROUND_WAIT_MS 2000u
#define WAITING_MS         100
#define CRASHES_RECENT     2u /* Consecutive crashes after which ISOLATE_RECENT applies. */
#define CRASHES_ALL        4u /* Consecutive crashes outside any request after which ISOLATE_ALL does. */
#define CLOSE_GRACE_MS     1000 /* Time allowed for closing the session. */
#define CLOSE_LATE_MS      5000 /* A longer shutdown is a bug: log the open handles. */

struct daemon {
    const struct daemon_config *config;
    uv_loop_t loop;
    char cluster[DAEMON_ADDRESSES_BYTES]; /* Node addresses for the client and the CLI. */
    char host[256];
    struct node *node; /* The embedded store for SOURCE local, or NULL. */
    struct client *client;
    struct tls_context *tls; /* NULL: plaintext. */
    struct fs fs;
    /* Serves local CLI clients on the mount's Unix socket; NULL before mounting or without a
     * socket. */
    struct proxy *proxy;
    struct fuse_channel channel;
    struct endpoint *endpoint; /* Metrics and health endpoint, or NULL. */
    struct otlp *otlp;         /* Trace exporter, or NULL. */
    struct spans *spans;       /* Span buffer, or NULL. */
    struct signals signals;
    struct heartbeat heartbeat;
    struct restart_gate gate;
    struct host_shutdown shutdown;
    struct client_outage outage;
    struct buf warnings; /* Startup warnings for the user, separated by "; ". */
    /* Retries starting the embedded store, or polls whether every node has refused this mount. */
    uv_timer_t retry;
    uv_timer_t look; /* Polls for a renewed certificate.  Does not keep the loop alive. */
    struct renewal renewal;
    uv_timer_t late; /* Detects a slow shutdown.  Does not keep the loop alive. */
    unsigned n_retries;
    /* Why the mount is not ready, as last reported to the HTTP health endpoint. */
    char unready[CLIENT_REASON_BYTES + 32];
    bool ready; /* The supervisor has received the result of mounting. */
    bool had_session;
    bool stopping; /* daemon_stop() was called. */
    int status;
};

static void daemon_stop(struct daemon *d);

static void report_result(struct daemon *d, bool mounted, const char *message)
{
    if (d->ready)
        return;
    d->ready = true;
    daemon_link_ready(d->config->inherited->link, mounted, message);
}

/* Return whether this daemon resumes a mount that a previous daemon created. */
static bool is_restarted(const struct daemon *d)
{
    return d->config->inherited->fuse_fd >= 0;
}

static void warn(struct daemon *d, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Log a startup warning, and queue it for the user who runs the mount command. */
static void warn(struct daemon *d, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    char *message = xvasprintf(format, args);
    va_end(args);
    LOG_WARN("mounting despite a problem", "why=%s", log_quote(bytes_str(message)));
    buf_printf(&d->warnings, "%s%s", d->warnings.size > 0 ? "; " : "", message);
    free(message);
}

static void fail(struct daemon *d, const char *format, ...) __attribute__((format(printf, 2, 3)));

static void fail(struct daemon *d, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    char *message = xvasprintf(format, args);
    va_end(args);
    LOG_ERROR("mount failed", "reason=%s", log_quote(bytes_str(message)));
    /* The supervisor starts new daemons until its deadline. */
    if (is_restarted(d) && !d->channel.mounted)
        exit(DAEMON_EXIT_MOUNT);
    report_result(d, false, message);
    free(message);
    d->status = DAEMON_EXIT_MOUNT;
    daemon_stop(d);
}

/* ---- Shutdown ---- */

static void on_node_stopped(void *arg)
{
    struct daemon *d = arg;
    d->node = NULL;
}

static bool has_supervisor(const struct daemon *d)
{
    return getppid() == d->config->inherited->supervisor;
}

static void on_client_closed(void *arg)
{
    struct daemon *d = arg;
    if (d->channel.keeps_mount)
        exit(DAEMON_EXIT_MOUNT);
    d->client = NULL;
    if (d->node != NULL)
        node_stop(d->node, on_node_stopped, d);
}

static void log_open_handle(uv_handle_t *handle, void *arg)
{
    const struct daemon *d = arg;
    if (handle != (const uv_handle_t *)&d->late)
        LOG_ERROR("an event loop handle is still open during shutdown",
                  "handle=%s active=%d closing=%d", uv_handle_type_name(uv_handle_get_type(handle)),
                  uv_is_active(handle), uv_is_closing(handle));
}

static void on_late(uv_timer_t *timer)
{
    struct daemon *d = timer->data;
    LOG_ERROR("shutdown is taking too long", "client=%d node=%d requests=%d", d->client != NULL,
              d->node != NULL, (int)d->loop.active_reqs.count);
    uv_walk(&d->loop, log_open_handle, d);
}

static void daemon_stop(struct daemon *d)
{
    if (d->stopping)
        return;
    d->stopping = true;
    (void)uv_timer_start(&d->late, on_late, CLOSE_LATE_MS, 0); /* Never fails. */
    daemon_link_stopping(d->config->inherited->link);
    heartbeat_close(&d->heartbeat);
    /* The inherited mount may not have been resumed yet. */
    if (is_restarted(d) && !d->channel.mounted && !d->channel.keeps_mount)
        fuse_channel_unmount(d->config->inherited->fuse_fd, d->config->dir);
    fuse_channel_close(&d->channel);
    signals_close(&d->signals);
    uv_close((uv_handle_t *)&d->retry, NULL);
    uv_close((uv_handle_t *)&d->gate.timer, NULL);
    uv_close((uv_handle_t *)&d->look, NULL);
    renewal_deinit(&d->renewal);
    client_outage_close(&d->outage);
    fs_close(&d->fs);
    if (d->endpoint != NULL)
        endpoint_close(d->endpoint, NULL, NULL);
    d->endpoint = NULL;
    proxy_close(d->proxy);
    stopping_finish(&d->fs.stopping);
    if (d->client != NULL)
        client_close(d->client, d->shutdown.has_survivors ? 0 : CLOSE_GRACE_MS, on_client_closed,
                     d);
    else
        on_client_closed(d);
}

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

/* Load or reload the certificates.  Return: 0, or a negative errno with an error message. */
static int load_tls(struct daemon *d, char **ret_message)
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

static void reload(struct daemon *d)
{
    char *message = NULL;
    if (d->config->tls == NULL) {
        LOG_INFO("nothing to reload: this mount has no certificates", "%s", "");
        return;
    }
    if (load_tls(d, &message) < 0) {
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

static void on_renewed(void *arg)
{
    reload(arg);
}

static void on_certificate_timer(uv_timer_t *timer)
{
    struct daemon *d = timer->data;
    renewal_poll(&d->renewal, &d->loop);
    for (enum tls_part part = 0; part < TLS_PARTS; part++)
        tls_log_expiry(d->tls, part);
}

/* Stop the jobs, and exit without unmounting, so that no program mistakes a local file for a lock. */
static void exit_mounted(struct daemon *d, int status)
{
    d->fs.closed = true;
    lock_lost_close(&d->fs);
    daemon_link_stopping(d->config->inherited->link);
    stopping_finish(&d->fs.stopping);
    exit(status);
}

static void on_jobs_ended(void *arg)
{
    struct daemon *d = arg;
    d->channel.keeps_mount = !has_supervisor(d);
    daemon_stop(d);
}

static void on_signal(void *arg, int number)
{
    struct daemon *d = arg;
    /* SIGHUP means reload for a service or with TLS, and otherwise a terminal hangup. */
    if (number == SIGHUP && (d->config->tls != NULL || notify_is_wanted())) {
        reload(d);
        return;
    }
    if (!has_supervisor(d))
        LOG_ERROR("the mount's supervisor has died; stopping the jobs, and ending the mount", "%s",
                  "");
    else if (number != SIGCONT)
        LOG_INFO("unmounting", "signal=%d", number);
    else
        return;
    host_shutdown_begin(&d->shutdown, &d->fs, d->proxy, on_jobs_ended, d);
}

static void on_unmounted(void *arg)
{
    struct daemon *d = arg;
    if (d->fs.locks_stay_local) {
        fail(d,
             "cannot mount %s: this kernel or sandbox does not forward flock and fcntl requests, "
             "so locks would not exclude other hosts; use the HTTP gateway instead",
             d->config->dir);
        return;
    }
    LOG_INFO("unmounted", "%s", "");
    host_shutdown_begin(&d->shutdown, &d->fs, d->proxy, on_jobs_ended, d);
}

/* Before handling an event, block while the supervisor process is stopped by a signal such as
 * SIGSTOP. */
static void on_wake(void *arg)
{
    struct daemon *d = arg;
    if (daemon_link_follow(d->config->inherited->link, uv_now(&d->loop)))
        uv_update_time(&d->loop);
}

/* ---- Startup: store, client, root directory, mount, FUSE_INIT ---- */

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

/* The cluster keeps a session's locks only for the grace period that the session began with. */
static void check_grace(struct daemon *d)
{
    struct client_info info = client_info(d->client);
    if (info.session_id != 0 && info.session_grace_ms != d->config->options->grace_ms)
        warn(
            d,
            "cannot apply the new grace period to flock and fcntl locks: the mount's session keeps "
            "grace=%llums; when %s has no holders, stop the mount and start it again",
            (unsigned long long)info.session_grace_ms, d->config->dir);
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
    if (d->fs.locks_stay_local)
        return; /* The FUSE session has exited, and on_unmounted() reports the failure. */
    memcpy(d->fs.tls_periods, tls_context_periods(d->tls), sizeof d->fs.tls_periods);
    if (d->fs.mount_state.device == 0)
        mount_state_set_device(&d->fs, descriptors_device_of(d->config->dir));
    check_grace(d);
    if (proxy.listen_fd >= 0)
        d->proxy = proxy_open(&d->fs, &proxy);
    if (!is_restarted(d))
        open_socket(d);
    heartbeat_start(&d->heartbeat, d->config->inherited->link, &d->fs, d->proxy,
                    d->config->inherited->n_crashes > 0);
    d->channel.heartbeat = &d->heartbeat;
    d->fs.on_deadline = on_deadline;
    if (is_restarted(d))
        LOG_INFO("mount resumed", "dir=%s restarts=%u", log_quote(bytes_str(d->config->dir)),
                 d->fs.mount_state.n_restarts);
    else
        LOG_INFO("mounted", "source=%s dir=%s", log_quote(bytes_str(d->config->options->source)),
                 log_quote(bytes_str(d->config->dir)));
    if (d->warnings.size > 0)
        buf_add(&d->warnings, "", 1);
    report_result(d, true, (const char *)d->warnings.data);
}

static void daemon_mount(struct daemon *d)
{
    char *message = NULL;
    (void)uv_timer_stop(&d->retry); /* Never fails. */
    d->fs.dir = d->config->dir;
    d->fs.on_wake = on_wake;
    d->fs.on_init = on_mount_usable;
    d->fs.arg = d;
    if (fuse_channel_open(&d->channel, &d->fs, d->config->dir, on_unmounted, d, &message) == 0) {
        daemon_link_mounted(d->config->inherited->link, d->channel.fd);
        return;
    }
    fail(d, "%s: %s", d->config->dir, message);
    free(message);
}

static uint64_t mount_timeout_ms(const struct options *o)
{
    return o->background && o->timeout_ms > BACKGROUND_WAIT_MS ? BACKGROUND_WAIT_MS : o->timeout_ms;
}

/* Handle a failure of the first query to the cluster. With the mount option `bg`, mount anyway if
 * the nodes are unreachable, since they may recover. A refusal is permanent and fails the mount. */
static void on_no_response(struct daemon *d, int status)
{
    const struct options *o = d->config->options;
    char why[CLIENT_REASON_BYTES];
    client_reason(d->client, why, sizeof why);
    if (!o->background || status != -ETIMEDOUT || client_info(d->client).refused) {
        fail(d, "no response from the cluster at %s within %llu ms (%s)", d->cluster,
             (unsigned long long)mount_timeout_ms(o), why);
        return;
    }
    warn(d,
         "no response from the cluster at %s yet (%s): %s is mounted, and locks there fail with "
         "ETIMEDOUT until the cluster responds",
         d->cluster, why, d->config->dir);
    root_assume(&d->fs);
    daemon_mount(d);
}

/* Fail the mount without waiting for the timeout if every node has refused it. */
static void on_waiting(uv_timer_t *timer)
{
    struct daemon *d = timer->data;
    char why[CLIENT_REASON_BYTES];
    if (!client_info(d->client).refused_by_all)
        return;
    client_reason(d->client, why, sizeof why);
    fail(d, "the cluster at %s refuses this mount: %s", d->cluster, why);
}

static void on_root(void *arg, const struct client_reply *reply)
{
    struct daemon *d = arg;
    if (d->stopping)
        return;
    if (reply->status == -EACCES) {
        fail(d, "the cluster at %s refuses this mount: %s", d->cluster, reply->text);
        return;
    }
    if (reply->status != 0 || reply->query->n_nodes == 0) {
        on_no_response(d, reply->status);
        return;
    }
    attr_update_directory(inode_get(&d->fs.inodes, INODE_ROOT), reply->query->nodes[0], 0);
    daemon_mount(d);
}

static void on_session(void *arg, enum client_session_event event)
{
    static const char *const names[] = {
        [CLIENT_SESSION_OPENED] = "opened",   [CLIENT_SESSION_JEOPARDY] = "in jeopardy",
        [CLIENT_SESSION_SAFE] = "safe again", [CLIENT_SESSION_LOST] = "lost",
        [CLIENT_SESSION_RESUMED] = "resumed", [CLIENT_SESSION_ENDED] = "ended",
    };
    struct daemon *d = arg;
    struct client_info info = {0};
    if (d->client != NULL)
        info = client_info(d->client);
    if (event == CLIENT_SESSION_OPENED && d->had_session && !d->stopping)
        fs_on_gap(&d->fs); /* Events about existing leases went to the old session. */
    d->had_session = true;
    if (event == CLIENT_SESSION_OPENED || event == CLIENT_SESSION_RESUMED)
        heartbeat_send(&d->heartbeat);
    if (!d->stopping)
        fs_on_session(&d->fs, event);
    bool bad = event == CLIENT_SESSION_LOST || event == CLIENT_SESSION_ENDED;
    log_line(bad ? LOG_LEVEL_WARN : LOG_LEVEL_INFO, "session", "event=\"%s\" id=%llu", names[event],
             (unsigned long long)info.session_id);
}

static void on_event(void *arg, const Hf__Event *event)
{
    struct daemon *d = arg;
    fs_on_event(&d->fs, event);
}

static void on_gap(void *arg)
{
    struct daemon *d = arg;
    if (d->stopping)
        return;
    fs_on_gap(&d->fs);
    subscriptions_on_gap(&d->fs.subscriptions);
}

static void on_watch(void *arg, uint64_t version, uint64_t index)
{
    struct daemon *d = arg;
    subscriptions_on_watch(&d->fs.subscriptions, version, index);
}

static char *no_addresses(const char *source)
{
    return xasprintf("'%s' is not a list of HOST:PORT%s", source,
                     source[0] == '/' ? "; for a store on this machine, use local or local:" : "");
}

/* End the mount because its saved state cannot be restored safely. */
static void refuse(struct daemon *d, int error)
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

/* Restore the previous daemon's state and resume its mount, in the order that
 * raftstore/client/resume.h requires. */
static void adopt(struct daemon *d)
{
    d->fs.dir = d->config->dir;
    d->fs.on_wake = on_wake;
    d->fs.on_init = on_mount_usable;
    d->fs.arg = d;
    d->fs.root_stale = true;
    d->had_session = true;
    /* systemd may have started an older version, which cannot read the saved state. */
    int r = saved_check_compat(d->fs.saved.records);
    if (r == 0)
        r = fs_restore(&d->fs);
    if (r < 0)
        refuse(d, r);
    const struct inheritance *i = d->config->inherited;
    r = fuse_channel_adopt(&d->channel, &d->fs, i->fuse_fd, isolation_of(i),
                           i->killed || i->fatal.source == REQUEST_SOCKET, on_unmounted, d);
    if (r < 0)
        refuse(d, r);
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

/* Save the daemon's state before the client sends anything to a node, so that a restarted daemon
 * knows about every command that was sent. */
static void on_write(void *arg)
{
    struct daemon *d = arg;
    on_wake(d);
    if (d->channel.inflight != NULL)
        fuse_channel_settle(&d->channel);
    else
        fs_save(&d->fs);
}

static void start_client(struct daemon *d)
{
    const struct options *o = d->config->options;
    char agent[VERSION_AGENT_BYTES];
    struct client_config config = {
        .loop = &d->loop,
        .addresses = d->cluster,
        .read_known = known_members_read,
        .tls_dir = d->config->options->tls,
        .agent = version_agent("mount.holdfast", agent),
        .host = d->host,
        .tls = d->tls,
        .spans = d->spans,
        .session_ttl_ms = o->session_ttl_ms,
        .grace_ms = o->grace_ms,
        .orders_changes = true,
        .events_session = true,
        .on_session = on_session,
        .on_event = on_event,
        .on_gap = on_gap,
        .on_watch = on_watch,
        .records = d->config->inherited->records,
        .on_write = on_write,
        .on_wake = on_wake,
        .arg = d,
    };
    Hf__Query query = HF__QUERY__INIT;
    int r = client_new(&config, &d->client);
    if (r < 0) {
        d->client = NULL;
        if (is_restarted(d))
            refuse(d, r);
        char *message = no_addresses(o->source);
        fail(d, "%s", message);
        free(message);
        return;
    }
    fs_set_client(&d->fs, d->client);
    if (d->node == NULL) /* An embedded store has no network outages. */
        client_outage_open(&d->outage, &d->loop, d->client);
    if (is_restarted(d)) {
        adopt(d);
        return;
    }
    query.what = HF__QUERY__WHAT__SHOW;
    query.brief = true;
    if (d->node == NULL)
        (void)uv_timer_start(&d->retry, on_waiting, WAITING_MS, WAITING_MS); /* Never fails. */
    r = client_query(d->client, &query, mount_timeout_ms(o), false, on_root, d);
    if (r < 0)
        fail(d, "cannot query the cluster: %s", strerror(-r));
}

static void on_node_failed(void *arg, const char *message)
{
    struct daemon *d = arg;
    LOG_ERROR("the store has failed", "reason=%s", log_quote(bytes_str(message)));
    d->fs.failed = true;
    report_result(d, false, message);
    exit_mounted(d, d->channel.mounted ? DAEMON_EXIT_FAILED : DAEMON_EXIT_MOUNT);
}

static void start_node(struct daemon *d);

static void on_retry(uv_timer_t *timer)
{
    start_node(timer->data);
}

/* Start the embedded store: a single voter that listens on a socket in its data directory. */
static void start_node(struct daemon *d)
{
    struct node_config config = {
        .loop = &d->loop,
        .id = 1,
        .data = d->config->data,
        .n_members = 1,
        /* Delay raising the feature level, so that an upgrade can still be rolled back. */
        .level_wait_ms = NODE_LEVEL_WAIT_MS,
        .history_age_ms = d->config->options->history_age_ms,
        .history_mib = d->config->options->history_mib,
        .spans = d->spans,
        .on_failed = on_node_failed,
        .arg = d,
    };
    struct node_member *self = &config.members[0];
    char *message = NULL;
    self->id = 1;
    /* The Raft address is a Unix socket with an empty path, because no other node connects to it. */
    self->raft.is_unix = true;
    if (address_parse(d->cluster, &self->client) < 0 || strchr(d->cluster, ',') != NULL) {
        fail(d,
             "the data directory's path is too long for a socket or contains a comma: %s; choose "
             "another with -o data=DIR",
             d->config->data);
        return;
    }
    int r = node_start(&config, &d->node, &message);
    if (r == -EBUSY && d->n_retries++ < BUSY_RETRIES) {
        free(message);
        (void)uv_timer_start(&d->retry, on_retry, BUSY_RETRY_MS, 0); /* Never fails. */
        return;
    }
    if (r < 0) {
        d->node = NULL;
        fail(d, "cannot start the embedded store: %s", message != NULL ? message : strerror(-r));
        free(message);
        return;
    }
    start_client(d);
}

/* ---- Metrics and health over HTTP ---- */

static void on_metrics(void *arg, struct buf *out)
{
    struct daemon *d = arg;
    if (d->client != NULL)
        control_metrics(&d->fs, out);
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
    _Static_assert(sizeof d->unready >= TLS_EXPIRY_TEXT_BYTES, "the message must fit");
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

static int open_endpoint(struct daemon *d, char **ret_message)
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

/* Choose the host name that the mount reports to the cluster and in owner strings. */
static void choose_host(struct daemon *d)
{
    const char *requested = d->config->options->host;
    const struct identity *own = d->tls != NULL ? tls_context_identity(d->tls) : NULL;
    bool is_named = own != NULL && own->kind == IDENTITY_MOUNT;
    if (is_named && (requested == NULL || requested[0] == ':'))
        (void)snprintf(d->host, sizeof d->host, "%s%s", own->name,
                       requested != NULL ? requested : "");
    else if (requested != NULL)
        (void)snprintf(d->host, sizeof d->host, "%s", requested + (requested[0] == ':'));
    else if (gethostname(d->host, sizeof d->host - 1) < 0)
        (void)snprintf(d->host, sizeof d->host, "localhost");
    d->host[LOCK_HOST_BYTES_MAX] = '\0';
}

static int start(struct daemon *d)
{
    const struct options *o = d->config->options;
    int r = uv_loop_init(&d->loop);
    if (r < 0)
        return r;
    (void)uv_timer_init(&d->loop, &d->retry); /* Never fails. */
    d->retry.data = d;
    (void)uv_timer_init(&d->loop, &d->gate.timer);
    (void)uv_timer_init(&d->loop, &d->look);
    uv_unref((uv_handle_t *)&d->look);
    d->look.data = d;
    d->renewal.on_renewed = on_renewed;
    d->renewal.arg = d;
    if (d->tls != NULL)
        (void)uv_timer_start(&d->look, on_certificate_timer, RENEWAL_POLL_MS, RENEWAL_POLL_MS);
    (void)uv_timer_init(&d->loop, &d->late);
    uv_unref((uv_handle_t *)&d->late);
    d->late.data = d;
    r = signals_open(&d->signals, &d->loop, on_signal, d);
    if (r < 0)
        return r;
    choose_host(d);
    fs_init(&d->fs, &d->loop, o, d->cluster, d->config->dir, d->host, d->config->inherited->records,
            d->config->inherited->journal);
    return 0;
}

static int open_spans(struct daemon *d, char **ret_message)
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

static void begin(struct daemon *d)
{
    char *message = NULL;
    if (open_spans(d, &message) < 0 || open_endpoint(d, &message) < 0) {
        if (is_restarted(d)) /* Keeping the locks matters more than telemetry. */
            LOG_ERROR("resuming the mount without telemetry", "why=%s",
                      log_quote(bytes_str(message)));
        else
            fail(d, "%s", message);
        free(message);
        if (!is_restarted(d))
            return;
    }
    host_raise_limits();
    if (is_restarted(d)) {
        if (d->config->data == NULL)
            start_client(d);
        else
            start_node(d);
        return;
    }
    unsigned n_hidden = 0;
    int r = host_clear_dead_mount(d->config->dir), guarded = 0;
    if (r == 0)
        guarded = mount_point_prepare(d->config->dir, d->config->options->guard, &n_hidden);
    if (n_hidden > 0 && guarded == 0)
        warn(d,
             "%s is not empty: the mount hides %u files, and locks taken on them while it is "
             "unmounted are local to this host",
             d->config->dir, n_hidden);
    host_check_request_timeout();
    host_check_pid_namespace(d->config->options->unseen_by_uid);
    if (r == -EBUSY)
        fail(d, "%s has a Holdfast mount already", d->config->dir);
    else if (r < 0)
        fail(d, "cannot unmount the dead Holdfast mount at %s", d->config->dir);
    else if (guarded == -ENOTEMPTY)
        fail(d,
             "mount point %s must be empty with the option guard_required: remove its files, "
             "because locks on them are local to this host",
             d->config->dir);
    else if (guarded < 0)
        fail(d, "%s cannot be made immutable, which the option guard_required requires: %s",
             d->config->dir, strerror(-guarded));
    else if (d->config->data == NULL)
        start_client(d);
    else if ((r = host_make_directory(d->config->data)) < 0)
        fail(d, "cannot create the data directory %s: %s", d->config->data, strerror(-r));
    else
        start_node(d);
}

static bool are_addresses(const char *source)
{
    char *list = xstrdup(source), *rest = list, *word;
    struct address a = {0};
    bool valid = true;
    while (valid && (word = strsep(&rest, ",")) != NULL)
        valid = address_parse(word, &a) == 0 && (a.is_unix || a.port != 0);
    free(list);
    return valid;
}

int daemon_check(const struct daemon_config *config, char **ret_message)
{
    struct daemon d = {.config = config};
    int r = load_tls(&d, ret_message);
    tls_context_unref(d.tls);
    if (r == 0 && config->data == NULL && !are_addresses(config->options->source)) {
        *ret_message = no_addresses(config->options->source);
        r = -EINVAL;
    }
    return r == 0 ? fuse_channel_check(config->options, ret_message) : r;
}

const char *daemon_addresses(const struct daemon_config *config, char out[DAEMON_ADDRESSES_BYTES])
{
    if (config->data != NULL)
        (void)snprintf(out, DAEMON_ADDRESSES_BYTES, "unix:%s/client.sock", config->data);
    else
        (void)snprintf(out, DAEMON_ADDRESSES_BYTES, "%s", config->options->source);
    return out;
}

int daemon_run(const struct daemon_config *config)
{
    struct daemon d = {.config = config};
    (void)daemon_addresses(config, d.cluster);
    char *message;
    if (load_tls(&d, &message) < 0) {
        report_result(&d, false, message);
        free(message);
        return DAEMON_EXIT_MOUNT;
    }
    if (start(&d) < 0) {
        tls_context_unref(d.tls);
        report_result(&d, false, "cannot start the daemon's event loop");
        return DAEMON_EXIT_MOUNT;
    }
    begin(&d);
    (void)uv_run(&d.loop, UV_RUN_DEFAULT); /* Returns when daemon_stop() has closed all handles. */
    uv_close((uv_handle_t *)&d.late, NULL);
    (void)uv_run(&d.loop, UV_RUN_DEFAULT);
    fuse_channel_deinit(&d.channel);
    proxy_free(d.proxy);
    fs_deinit(&d.fs);
    otlp_stop(d.otlp);
    buf_deinit(&d.warnings);
    tls_context_unref(d.tls);
    if (uv_loop_close(&d.loop) < 0)
        LOG_WARN("the event loop had handles left", "%s", "");
    return d.status;
}
