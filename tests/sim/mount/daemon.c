/* Starts and frees the daemon of a simulated mount, as fs/program/daemon/ does for a real one. */
#include "tests/sim/mount/internal.h"

#include "fs/calls/ops/try_flock.h"
#include "fs/calls/wait/wait.h"
#include "fs/locks/flock/request.h"
#include "fs/program/recovery/inflight.h"
#include "fs/program/recovery/restore.h"
#include "fs/report/attr/attr.h"
#include "fs/report/cache/state.h"
#include "fs/report/control/control.h"
#include "fs/report/loss/lock_lost.h"
#include "fs/report/loss/loss_queue.h"
#include "fs/report/loss/revalidate.h"
#include "raftstore/client/internal.h"
#include "tests/sim/cable.h"
#include "tests/sim/outage.h"

#include <stdio.h>
#include <string.h>

/* ---- Kernel requests --------------------------------------------------------------------- */

static void process(struct mount *m, struct bytes bytes)
{
    struct message message;
    memcpy(&message, bytes.data, sizeof message);
    loss_queue_drain(&m->daemon->fs);
    if (message.head.opcode == FUSE_INIT)
        mount_state_set_init(&m->daemon->fs, bytes);
    libfuse_process(&m->kernel, &message);
    inflight_done(m->kernel.inflight);
    mount_check_descriptors(m);
}

void daemon_read(void *arg)
{
    struct mount *m = arg;
    struct bytes message;
    while (m->daemon->client != NULL && !m->kernel.is_down &&
           inflight_read(m->kernel.inflight, &message) == 0)
        process(m, message);
}

/* struct fs.driver.take_requests */
static bool take_requests(void *arg, uint64_t *goal)
{
    struct mount *m = arg;
    *goal = 1;
    kernel_hurry(&m->kernel, UINT64_MAX);
    daemon_read(m);
    return true;
}

/* Called at the end of a loop iteration, and before a write to a node. */
static void settle(void *arg)
{
    struct mount *m = arg;
    if (m->daemon->client != NULL)
        inflight_settle(m->kernel.inflight);
}

void daemon_serve(struct mount *m)
{
    daemon_read(m);
    settle(m);
}

/* struct site.on_turn */
static void on_turn(void *arg)
{
    struct mount *m = arg;
    settle(m); /* A daemon can save its state before it sends the queued commands. */
    if (m->daemon->client != NULL && loss_queue_finish(&m->daemon->fs))
        settle(m);
    if (m->daemon->records != NULL) /* Otherwise on_freed() has freed the descriptors. */
        mount_check_descriptors(m);
    if (m->daemon->client != NULL && !m->site.is_dead)
        m->daemon->saved_boot_ns = m->daemon->client->session.deadline_boot_ns;
    if (m->daemon->client != NULL && !m->kernel.is_down &&
        m->daemon->settled_ns > world_now_ns(m->site.world))
        mount_check_holds(m);
}

/* ---- The control directory --------------------------------------------------------------- */

uint64_t daemon_session_remaining_ns(const struct mount *m)
{
    const struct client *c = m->daemon->client;
    uint64_t deadline_ns = c != NULL ? c->session.deadline_boot_ns : 0;
    return deadline_ns > mount_now_ns(m) ? deadline_ns - mount_now_ns(m) : 0;
}

void control_session(struct fs *fs, enum client_session_event event)
{
    struct mount *m = site_current()->step_arg;
    (void)fs;
    if (event != CLIENT_SESSION_LOST && event != CLIENT_SESSION_ENDED)
        return;
    outage_check_session_loss(m->site.world, m->site.number, m->options.session_ttl_ms);
    m->incidents.n_session_losses++;
}

void control_lock_lost(struct fs *fs, const struct lock_owner *l)
{
    struct mount *m = site_current()->step_arg;
    if (!fs->closed && !world_robbed(m->site.world, l->text))
        mount_check_lock_loss(m, l->text);
    m->incidents.n_lock_losses++;
    for (struct process *p = m->processes; p < m->processes + MOUNT_PROCESSES; p++)
        p->call.has_lost_lock |= p->pid == l->process.pid;
}

void control_lease_lost(struct fs *fs, const struct lease *h, const char *)
{
    struct mount *m = site_current()->step_arg;
    if (!fs->closed)
        mount_check_lease_loss(m, h->token);
    buf_add(&m->lost_leases, &h->token, sizeof h->token);
}

void control_real_loss(struct fs *fs, uid_t uid, enum loss_reason reason)
{
    (void)fs;
    (void)uid;
    (void)reason;
}

/* ---- Shutdown ---------------------------------------------------------------------------- */

static void on_freed(struct call *c)
{
    struct mount *m = c->arg;
    site_enter(&m->site);
    inflight_free(m->kernel.inflight);
    m->kernel.inflight = NULL;
    fs_deinit(&m->daemon->fs);
    libfuse_free(&m->kernel);
    records_close(m->daemon->records);
    m->daemon->records = NULL;
    keeper_journal_free(&m->daemon->journal);
    keeper_next(m);
}

static void on_client_gone(void *arg)
{
    struct mount *m = arg;
    world_call(m->site.world, NS_PER_MS, on_freed, m); /* Replies in flight arrive first. */
}

void daemon_free(struct mount *m)
{
    struct client *c = m->daemon->client;
    m->daemon->client = NULL;
    outage_set_running(m->site.world, m->site.number, false);
    fs_close(&m->daemon->fs);
    client_abandon(c, on_client_gone, m);
}

/* ---- Cluster notifications --------------------------------------------------------------- */

static void on_root(void *arg, const struct client_reply *reply)
{
    struct mount *m = arg;
    if (m->daemon->client == NULL)
        return;
    if (reply->status != 0 || reply->query->n_nodes == 0) {
        mount_end(m); /* "mount failed"; it is tried again. */
        return;
    }
    attr_update_directory(inode_get(&m->daemon->fs.inodes, INODE_ROOT), reply->query->nodes[0], 0);
    m->mounted = true;
    call_init(kernel_call(&m->kernel, 0, NULL, NULL));
}

static void on_session(void *arg, enum client_session_event event)
{
    struct mount *m = arg;
    world_trace(m->site.world, "mount %u session event %d", m->site.number, (int)event);
    if (m->daemon->client == NULL)
        return;
    /* A supervisor does not replace a daemon that has not completed the mount. */
    if (m->daemon->had_session && m->daemon->fs.mount_state.init.size > 0 &&
        world_chance(m->site.world, 300))
        keeper_plan(m, STEPS_MAX); /* Kill it while lost locks are being reported. */
    if (event == CLIENT_SESSION_OPENED && m->daemon->had_session)
        fs_on_gap(&m->daemon->fs);
    if (event == CLIENT_SESSION_LOST)
        m->session_lost_ns = world_now_ns(m->site.world);
    m->daemon->had_session = true;
    fs_on_session(&m->daemon->fs, event);
}

static void on_event(void *arg, const Hf__Event *event)
{
    struct mount *m = arg;
    fs_on_event(&m->daemon->fs, event);
}

static void after_lease_lost(void *arg)
{
    struct mount *m = arg;
    loss_queue_drain(&m->daemon->fs);
}

static void on_gap(void *arg)
{
    struct mount *m = arg;
    if (m->daemon->client == NULL)
        return;
    fs_on_gap(&m->daemon->fs);
    subscriptions_on_gap(&m->daemon->fs.subscriptions);
}

/* A simulated mount sees all processes, and keeps its options. */
static bool stops_jobs(void *)
{
    return true;
}

static bool is_checking_holds(void *arg)
{
    const struct mount *m = arg;
    return m->daemon->client != NULL && revalidate_is_checking(&m->daemon->fs);
}

static void on_watch(void *arg, uint64_t version, uint64_t index)
{
    struct mount *m = arg;
    subscriptions_on_watch(&m->daemon->fs.subscriptions, version, index);
}

/* ---- Startup ----------------------------------------------------------------------------- */

static void start_client(struct mount *m, const char *host)
{
    struct world *w = m->site.world;
    char addresses[64] = "";
    for (unsigned i = 0; i < world_n_nodes(w); i++)
        (void)snprintf(addresses + strlen(addresses), sizeof addresses - strlen(addresses),
                       "%sn%u:2", i == 0 ? "" : ",", i + 1);
    struct client_config config = {
        .loop = &m->site.loop,
        .clock = &m->site.clock.clock,
        .seed = world_below(w, UINT64_MAX - 1) + 1,
        .addresses = addresses,
        .agent = "sim",
        .host = host,
        .session_ttl_ms = m->options.session_ttl_ms,
        .session_pace_ms = m->options.session_pace_ms,
        .orders_ttls = m->options.lost_only_renewed,
        .grace_ms = m->options.grace_ms,
        .stops_jobs = m->options.is_unprotected ? nullptr : stops_jobs,
        .connect_timeout_ms = 300,
        .orders_changes = true,
        .events_session = true,
        .on_session = on_session,
        .on_event = on_event,
        .on_gap = on_gap,
        .is_checking_holds = is_checking_holds,
        .on_watch = on_watch,
        .records = m->daemon->records,
        .after_lease_lost = after_lease_lost,
        .on_write = settle,
        .arg = m,
    };
    if (client_new(&config, &m->daemon->client) < 0)
        world_fail(w, "mount %u can't make a client", m->site.number);
    else
        fs_set_client(&m->daemon->fs, m->daemon->client);
}

static void begin(struct mount *m, struct records *records)
{
    char host[16];
    (void)snprintf(host, sizeof host, MOUNT_HOST, m->site.number);
    m->daemon->had_session = false;
    m->daemon->records = records;
    m->site.kernel = &m->kernel;
    fs_init(&m->daemon->fs, &m->site.loop, &m->options, "", "/locks", host, records,
            m->daemon->journal);
    m->kernel.ops = fs_ops;
    try_flock_install(&m->daemon->fs, &m->kernel.ops);
    wait_install(&m->daemon->fs, &m->kernel.ops);
    m->kernel.inflight = inflight_new(&m->daemon->fs, DEVICE_FD);
    m->site.on_turn = on_turn;
    m->daemon->fs.namer.nonce = (uint32_t)world_below(m->site.world, UINT32_MAX);
    m->daemon->fs.driver.take_requests = take_requests;
    m->daemon->fs.driver.take_arg = m;
    outage_set_running(m->site.world, m->site.number, true);
    start_client(m, host);
}

void daemon_start(struct mount *m)
{
    struct world *w = m->site.world;
    struct records *records;
    Hf__Query query = HF__QUERY__INIT;
    query.what = HF__QUERY__WHAT__SHOW;
    query.brief = true;
    world_trace(w, "mount %u starts%s%s, ttl %llu, session_ttl %llu, timeout %llu", m->site.number,
                m->options.files ? " with files" : "", m->options.persist ? ",persist" : "",
                (unsigned long long)m->options.ttl_ms,
                (unsigned long long)m->options.session_ttl_ms,
                (unsigned long long)m->options.timeout_ms);
    m->site.is_dead = false;
    memset(m->daemon->landing_ends, 0, sizeof m->daemon->landing_ends);
    if (records_new(&records) < 0) {
        world_fail(w, "mount %u can't have records", m->site.number);
        return;
    }
    m->daemon->journal = keeper_journal_new();
    begin(m, records);
    if (m->daemon->client != NULL &&
        client_query(m->daemon->client, &query, 5000, false, on_root, m) < 0)
        world_fail(w, "mount %u: client_query fails", m->site.number);
}

int daemon_go_on(struct mount *m, struct records *records)
{
    world_trace(m->site.world, "mount %u goes on", m->site.number);
    begin(m, records);
    m->daemon->had_session = m->daemon->fs.cache->root_stale = true;
    int error = fs_restore(&m->daemon->fs);
    m->daemon->fs.driver.take_requests = NULL;
    return error == 0 ? inflight_restore(m->kernel.inflight, true) : error;
}

void daemon_replay(struct mount *m)
{
    struct bytes message;
    while (inflight_next(m->kernel.inflight, ISOLATE_NONE, &message))
        process(m, message);
    fs_restored(&m->daemon->fs);
    m->daemon->fs.driver.take_requests = take_requests;
}
