/* Starts and stops the daemon. */
#include "fs/calls/proxy/proxy.h"
#include "fs/host/sys/host.h"
#include "fs/host/sys/mount_point.h"
#include "fs/host/sys/signals.h"
#include "fs/program/daemon/daemon_internal.h"
#include "fs/program/daemon/fuse_session.h"
#include "fs/program/daemon/heartbeat.h"
#include "fs/program/daemon/host_shutdown.h"
#include "fs/program/supervisor/daemon_link.h"
#include "fs/report/loss/lock_lost.h"
#include "fs/report/loss/loss_queue.h"
#include "fs/state/core/fs.h"
#include "fs/state/fuse/user_calls.h"
#include "raftstore/base/log.h"
#include "raftstore/base/memory.h"
#include "raftstore/base/notify.h"
#include "raftstore/base/protocol.h"
#include "raftstore/client/outage.h"
#include "raftstore/node/node.h"
#include "raftstore/telemetry/endpoint.h"
#include "raftstore/telemetry/otlp.h"
#include "raftstore/tls/renewal.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define CLOSE_GRACE_MS 1000 /* Time allowed for closing the session. */
#define CLOSE_LATE_MS  5000 /* A longer shutdown is a bug: log the open handles. */

static void daemon_stop(struct daemon *d);

void daemon_report_result(struct daemon *d, bool mounted, const char *message)
{
    if (d->ready)
        return;
    d->ready = true;
    daemon_link_ready(d->config->inherited->link, mounted, message);
}

bool daemon_is_restarted(const struct daemon *d)
{
    return d->config->inherited->fuse_fd >= 0;
}

void daemon_warn(struct daemon *d, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    char *message = xvasprintf(format, args);
    va_end(args);
    LOG_WARN("mounting despite a problem", "why=%s", log_quote(bytes_str(message)));
    buf_printf(&d->warnings, "%s%s", d->warnings.size > 0 ? "; " : "", message);
    free(message);
}

void daemon_fail(struct daemon *d, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    char *message = xvasprintf(format, args);
    va_end(args);
    LOG_ERROR("mount failed", "reason=%s", log_quote(bytes_str(message)));
    /* The supervisor starts new daemons until its deadline. */
    if (daemon_is_restarted(d) && !d->channel.mounted)
        exit(DAEMON_EXIT_MOUNT);
    daemon_report_result(d, false, message);
    free(message);
    d->status = DAEMON_EXIT_MOUNT;
    daemon_stop(d);
}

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
    if (daemon_is_restarted(d) && !d->channel.mounted && !d->channel.keeps_mount)
        fuse_channel_unmount(d->config->inherited->fuse_fd, d->config->dir);
    fuse_channel_close(&d->channel);
    signals_close(&d->signals);
    uv_close((uv_handle_t *)&d->retry, NULL);
    uv_close((uv_handle_t *)&d->gate.timer, NULL);
    uv_close((uv_handle_t *)&d->look, NULL);
    uv_close((uv_handle_t *)&d->end_turn, NULL);
    uv_close((uv_handle_t *)&d->next_turn, NULL);
    renewal_deinit(&d->renewal);
    client_outage_close(&d->outage);
    user_report_close(&d->user_report);
    fs_close(&d->fs);
    if (d->endpoint != NULL)
        endpoint_close(d->endpoint, NULL, NULL);
    d->endpoint = NULL;
    proxy_close(d->proxy);
    stopping_finish(&d->fs.jobs.stopping);
    if (d->client == NULL)
        on_client_closed(d);
    else if (d->shutdown.has_survivors && !d->channel.keeps_mount)
        client_close_unmounted(d->client, on_client_closed, d);
    else
        client_close(d->client, d->shutdown.has_survivors ? 0 : CLOSE_GRACE_MS, on_client_closed,
                     d);
}

void daemon_exit_mounted(struct daemon *d, int status)
{
    loss_queue_drain(&d->fs);
    d->fs.closed = true;
    lock_lost_close(&d->fs);
    daemon_link_stopping(d->config->inherited->link);
    stopping_finish(&d->fs.jobs.stopping);
    exit(status);
}

static void on_jobs_ended(void *arg)
{
    struct daemon *d = arg;
    d->channel.keeps_mount = !has_supervisor(d);
    /* With `noprotect`, nothing has waited for the jobs, so their locks must expire. */
    d->shutdown.has_survivors |= d->channel.keeps_mount && d->fs.jobs.ending == LOSS_NONE;
    daemon_stop(d);
}

static void on_signal(void *arg, int number)
{
    struct daemon *d = arg;
    /* SIGHUP means reload for a service or with TLS, and otherwise a terminal hangup. */
    if (number == SIGHUP && (d->config->tls != NULL || notify_is_wanted())) {
        daemon_reload_tls(d);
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

void daemon_on_unmounted(void *arg)
{
    struct daemon *d = arg;
    if (d->fs.fuse.locks_stay_local) {
        daemon_fail(
            d,
            "cannot mount %s: this kernel or sandbox does not forward flock and fcntl requests, "
            "so locks would not exclude other hosts; use the HTTP gateway instead",
            d->config->dir);
        return;
    }
    LOG_INFO("unmounted", "%s", "");
    host_shutdown_begin(&d->shutdown, &d->fs, d->proxy, on_jobs_ended, d);
}

void daemon_on_wake(void *arg)
{
    struct daemon *d = arg;
    if (daemon_link_follow(d->config->inherited->link, uv_now(&d->loop)))
        uv_update_time(&d->loop);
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

static void on_next_turn(uv_timer_t *)
{
}

static void end_turn(uv_prepare_t *handle)
{
    struct daemon *d = handle->data;
    /* The client writes in this phase of the next turn, so the loop must not block before that. */
    if (loss_queue_finish(&d->fs))
        (void)uv_timer_start(&d->next_turn, on_next_turn, 0, 0); /* Never fails. */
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
    d->renewal.on_renewed = daemon_on_renewed;
    d->renewal.arg = d;
    if (d->tls != NULL)
        (void)uv_timer_start(&d->look, daemon_on_certificate_timer, RENEWAL_POLL_MS,
                             RENEWAL_POLL_MS);
    (void)uv_timer_init(&d->loop, &d->late);
    uv_unref((uv_handle_t *)&d->late);
    d->late.data = d;
    r = signals_open(&d->signals, &d->loop, on_signal, d);
    if (r < 0)
        return r;
    choose_host(d);
    fs_init(&d->fs, &d->loop, o, d->cluster, d->config->dir, d->host, d->config->inherited->records,
            d->config->inherited->journal);
    (void)uv_timer_init(&d->loop, &d->next_turn);
    (void)uv_prepare_init(&d->loop, &d->end_turn);
    (void)uv_prepare_start(&d->end_turn, end_turn);
    d->end_turn.data = d;
    d->fs.usages.memory_bytes = memory_limit_bytes();
    return 0;
}

static void begin(struct daemon *d)
{
    char *message = NULL;
    if (daemon_open_spans(d, &message) < 0 || daemon_open_endpoint(d, &message) < 0) {
        if (daemon_is_restarted(d)) /* Keeping the locks matters more than telemetry. */
            LOG_ERROR("resuming the mount without telemetry", "why=%s",
                      log_quote(bytes_str(message)));
        else
            daemon_fail(d, "%s", message);
        free(message);
        if (!daemon_is_restarted(d))
            return;
    }
    host_raise_limits();
    if (daemon_is_restarted(d)) {
        if (d->config->data == NULL)
            daemon_start_client(d);
        else
            daemon_start_node(d);
        return;
    }
    unsigned n_hidden = 0;
    int r = host_clear_dead_mount(d->config->dir), guarded = 0;
    if (r == 0)
        guarded = mount_point_prepare(d->config->dir, d->config->options->guard, &n_hidden);
    if (n_hidden > 0 && guarded == 0)
        daemon_warn(
            d,
            "%s is not empty: the mount hides %u files, and locks taken on them while it is "
            "unmounted are local to this host",
            d->config->dir, n_hidden);
    host_check_request_timeout();
    host_check_pid_namespace(d->config->options->is_unprotected, d->config->options->unseen_by_uid);
    if (r == -EBUSY)
        daemon_fail(d, "%s has a Holdfast mount already", d->config->dir);
    else if (r < 0)
        daemon_fail(d, "cannot unmount the dead Holdfast mount at %s", d->config->dir);
    else if (guarded == -ENOTEMPTY)
        daemon_fail(
            d,
            "mount point %s must be empty with the option guard_required: remove its files, "
            "because locks on them are local to this host",
            d->config->dir);
    else if (guarded < 0)
        daemon_fail(d, "%s cannot be made immutable, which the option guard_required requires: %s",
                    d->config->dir, strerror(-guarded));
    else if (d->config->data == NULL)
        daemon_start_client(d);
    else if ((r = host_make_directory(d->config->data)) < 0)
        daemon_fail(d, "cannot create the data directory %s: %s", d->config->data, strerror(-r));
    else
        daemon_start_node(d);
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
    int r = daemon_load_tls(&d, ret_message);
    tls_context_unref(d.tls);
    if (r == 0 && config->data == NULL && !are_addresses(config->options->source)) {
        *ret_message = daemon_no_addresses(config->options->source);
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
    if (daemon_load_tls(&d, &message) < 0) {
        daemon_report_result(&d, false, message);
        free(message);
        return DAEMON_EXIT_MOUNT;
    }
    if (start(&d) < 0) {
        tls_context_unref(d.tls);
        daemon_report_result(&d, false, "cannot start the daemon's event loop");
        return DAEMON_EXIT_MOUNT;
    }
    begin(&d);
    (void)uv_run(&d.loop, UV_RUN_DEFAULT); /* Returns when daemon_stop() has closed all handles. */
    uv_close((uv_handle_t *)&d.late, NULL);
    (void)uv_run(&d.loop, UV_RUN_DEFAULT);
    fuse_channel_deinit(&d.channel);
    proxy_free(d.proxy);
    user_calls_deinit(&d.fs);
    fs_deinit(&d.fs);
    otlp_stop(d.otlp);
    buf_deinit(&d.warnings);
    tls_context_unref(d.tls);
    if (uv_loop_close(&d.loop) < 0)
        LOG_WARN("the event loop had handles left", "%s", "");
    return d.status;
}
