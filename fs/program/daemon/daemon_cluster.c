/* Starts the embedded store and the client, and passes the client's events to the file system. */
#include "fs/program/daemon/daemon_internal.h"
#include "fs/program/daemon/fuse_session.h"
#include "fs/program/daemon/heartbeat.h"
#include "fs/program/recovery/restore.h"
#include "fs/report/attr/attr.h"
#include "fs/report/cache/root_getattr.h"
#include "fs/report/control/mount_users.h"
#include "fs/report/loss/job_signal.h"
#include "fs/report/loss/lock_lost.h"
#include "fs/report/loss/loss_queue.h"
#include "fs/report/loss/revalidate.h"
#include "fs/state/core/fs.h"
#include "raftstore/base/log.h"
#include "raftstore/base/version.h"
#include "raftstore/client/outage.h"
#include "raftstore/node/node.h"

#include <errno.h>
#include <stdlib.h>

#define BUSY_RETRY_MS 100
#define BUSY_RETRIES  50 /* A killed daemon may hold the data directory's lock briefly. */
/* With the mount option `bg`: how long to wait for the cluster before mounting anyway. */
#define BACKGROUND_WAIT_MS 2000u
#define WAITING_MS         100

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
        daemon_fail(d, "no response from the cluster at %s within %llu ms (%s)", d->cluster,
                    (unsigned long long)mount_timeout_ms(o), why);
        return;
    }
    daemon_warn(
        d,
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
    daemon_fail(d, "the cluster at %s refuses this mount: %s", d->cluster, why);
}

static void on_root(void *arg, const struct client_reply *reply)
{
    struct daemon *d = arg;
    if (d->stopping)
        return;
    if (reply->status == -EACCES) {
        daemon_fail(d, "the cluster at %s refuses this mount: %s", d->cluster, reply->text);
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

static bool is_checking_holds(void *arg)
{
    const struct daemon *d = arg;
    return !d->fs.closed && revalidate_is_checking(&d->fs);
}

static bool stops_jobs(void *arg)
{
    struct daemon *d = arg;
    return !d->fs.closed && job_signal_reaches_all(&d->fs);
}

static void on_watch(void *arg, uint64_t version, uint64_t index)
{
    struct daemon *d = arg;
    subscriptions_on_watch(&d->fs.subscriptions, version, index);
}

char *daemon_no_addresses(const char *source)
{
    return xasprintf("'%s' is not a list of HOST:PORT%s", source,
                     source[0] == '/' ? "; for a store on this machine, use local or local:" : "");
}

/* The job's signal must not wait for the end of the turn, because the next grant may be near. */
static void after_lease_lost(void *arg)
{
    struct daemon *d = arg;
    loss_queue_drain(&d->fs);
}

/* Save the daemon's state before the client sends anything to a node, so that a restarted daemon
 * knows about every command that was sent. */
static void on_write(void *arg)
{
    struct daemon *d = arg;
    daemon_on_wake(d);
    if (d->channel.inflight != NULL)
        fuse_channel_settle(&d->channel);
    else
        fs_save(&d->fs);
}

void daemon_start_client(struct daemon *d)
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
        .protection =
            o->is_unprotected ? HF__PROTECTION__PROTECTION_OFF : HF__PROTECTION__PROTECTION_ON,
        .tls = d->tls,
        .spans = d->spans,
        .session_ttl_ms = o->session_ttl_ms,
        .session_pace_ms = o->session_pace_ms,
        .grace_ms = o->grace_ms,
        .stops_jobs = o->is_unprotected ? nullptr : stops_jobs,
        .orders_changes = true,
        .orders_ttls = o->lost_only_renewed || o->kept_ttl_ms != 0,
        .events_session = true,
        .on_session = on_session,
        .on_event = on_event,
        .on_gap = on_gap,
        .is_checking_holds = is_checking_holds,
        .on_watch = on_watch,
        .records = d->config->inherited->records,
        .after_lease_lost = after_lease_lost,
        .on_write = on_write,
        .on_wake = daemon_on_wake,
        .arg = d,
    };
    Hf__Query query = HF__QUERY__INIT;
    int r = client_new(&config, &d->client);
    if (r < 0) {
        d->client = NULL;
        if (daemon_is_restarted(d))
            daemon_refuse_state(d, r);
        char *message = daemon_no_addresses(o->source);
        daemon_fail(d, "%s", message);
        free(message);
        return;
    }
    fs_set_client(&d->fs, d->client);
    user_report_open(&d->user_report, d->client, &d->fs.user_counts, mount_users_sample, &d->fs);
    if (d->node == NULL) /* An embedded store has no network outages. */
        client_outage_open(&d->outage, &d->loop, d->client);
    if (daemon_is_restarted(d)) {
        daemon_adopt(d);
        return;
    }
    query.what = HF__QUERY__WHAT__SHOW;
    query.brief = true;
    if (d->node == NULL)
        (void)uv_timer_start(&d->retry, on_waiting, WAITING_MS, WAITING_MS); /* Never fails. */
    r = client_query(d->client, &query, mount_timeout_ms(o), false, on_root, d);
    if (r < 0)
        daemon_fail(d, "cannot query the cluster: %s", strerror(-r));
}

static void on_node_failed(void *arg, const char *message)
{
    struct daemon *d = arg;
    LOG_ERROR("the store has failed", "reason=%s", log_quote(bytes_str(message)));
    d->fs.failed = true;
    daemon_report_result(d, false, message);
    daemon_exit_mounted(d, d->channel.mounted ? DAEMON_EXIT_FAILED : DAEMON_EXIT_MOUNT);
}

static void on_retry(uv_timer_t *timer)
{
    daemon_start_node(timer->data);
}

void daemon_start_node(struct daemon *d)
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
        daemon_fail(
            d,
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
        daemon_fail(d, "cannot start the embedded store: %s",
                    message != NULL ? message : strerror(-r));
        free(message);
        return;
    }
    daemon_start_client(d);
}
