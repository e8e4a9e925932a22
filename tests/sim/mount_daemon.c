/* Starts and frees the daemon of a simulated mount, as fs/daemon/ does for a real one. */
#include "tests/sim/mount_internal.h"

#include "fs/loss/lock_lost.h"
#include "fs/recovery/inflight.h"
#include "fs/recovery/restore.h"
#include "fs/view/attr.h"
#include "tests/sim/cable.h"

#include <stdio.h>
#include <string.h>

/* ---- What the kernel has for it ---------------------------------------------------------- */

static void process(struct mount *m, struct bytes bytes)
{
    struct message message;
    memcpy(&message, bytes.data, sizeof message);
    if (message.head.opcode == FUSE_INIT)
        mount_record_set_init(&m->fs, bytes);
    libfuse_process(&m->kernel, &message);
    inflight_done(m->kernel.inflight);
}

void daemon_read(void *arg)
{
    struct mount *m = arg;
    struct bytes message;
    while (m->client != NULL && !m->kernel.is_down &&
           inflight_read(m->kernel.inflight, &message) == 0)
        process(m, message);
}

/* struct fs.take_requests */
static void take_requests(void *arg)
{
    struct mount *m = arg;
    kernel_hurry(&m->kernel, UINT64_MAX);
    daemon_read(m);
}

/* The end of a turn of its loop; or something is about to be written to a node. */
static void settle(void *arg)
{
    struct mount *m = arg;
    if (m->client != NULL)
        inflight_settle(m->kernel.inflight);
}

/* struct site.on_turn */
static void on_turn(void *arg)
{
    struct mount *m = arg;
    settle(m);
    if (m->client != NULL && !m->site.is_dead)
        m->saved_boot_ns = client_info(m->client).session_deadline_boot_ns;
    if (m->client != NULL && !m->kernel.is_down && m->settled_ns > world_now_ns(m->site.world))
        mount_check_holds(m);
}

/* ---- Its end ----------------------------------------------------------------------------- */

static void on_freed(struct call *c)
{
    struct mount *m = c->arg;
    site_enter(&m->site);
    inflight_free(m->kernel.inflight);
    m->kernel.inflight = NULL;
    fs_deinit(&m->fs);
    libfuse_free(&m->kernel);
    records_close(m->records);
    m->records = NULL;
    keeper_next(m);
}

static void on_client_gone(void *arg)
{
    struct mount *m = arg;
    world_call(m->site.world, NS_PER_MS, on_freed, m); /* Answers on their way come before. */
}

void daemon_free(struct mount *m)
{
    struct client *c = m->client;
    m->client = NULL;
    fs_close(&m->fs);
    client_abandon(c, on_client_gone, m);
}

/* ---- What the cluster tells it ----------------------------------------------------------- */

static void on_root(void *arg, const struct client_reply *reply)
{
    struct mount *m = arg;
    if (m->client == NULL)
        return;
    if (reply->status != 0 || reply->query->n_nodes == 0) {
        mount_end(m); /* "mount failed"; it is tried again. */
        return;
    }
    attr_update_directory(inode_get(&m->fs.inodes, INODE_ROOT), reply->query->nodes[0], 0);
    m->mounted = true;
    call_init(kernel_call(&m->kernel, 0, NULL, NULL));
}

static void on_session(void *arg, enum client_session_event event)
{
    struct mount *m = arg;
    world_trace(m->site.world, "mount %u session event %d", m->site.number, (int)event);
    if (m->client == NULL)
        return;
    /* A supervisor does not replace a daemon that has not completed the mount. */
    if (m->had_session && m->fs.life.init.size > 0 && world_chance(m->site.world, 300))
        keeper_plan(m, STEPS_MAX); /* While not everybody knows what is lost. */
    if (event == CLIENT_SESSION_OPENED && m->had_session)
        fs_on_gap(&m->fs);
    m->had_session = true;
    for (unsigned i = 0; i < MOUNT_PROCESSES; i++)
        m->processes[i].lost_session |=
            event == CLIENT_SESSION_LOST || event == CLIENT_SESSION_ENDED;
    fs_on_session(&m->fs, event);
    for (unsigned i = 0; i < MOUNT_PROCESSES && event == CLIENT_SESSION_RESUMED; i++)
        process_believes(&m->processes[i]);
}

static void on_event(void *arg, const Hf__Event *event)
{
    struct mount *m = arg;
    fs_on_event(&m->fs, event);
}

static void on_gap(void *arg)
{
    struct mount *m = arg;
    if (m->client == NULL)
        return;
    fs_on_gap(&m->fs);
    subscriptions_on_gap(&m->fs.subscriptions);
}

static void on_watch(void *arg, uint64_t version, uint64_t index)
{
    struct mount *m = arg;
    subscriptions_on_watch(&m->fs.subscriptions, version, index);
}

/* ---- Its start --------------------------------------------------------------------------- */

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
        .connect_timeout_ms = 300,
        .orders_changes = true,
        .events_session = true,
        .on_session = on_session,
        .on_event = on_event,
        .on_gap = on_gap,
        .on_watch = on_watch,
        .records = m->records,
        .on_write = settle,
        .arg = m,
    };
    if (client_new(&config, &m->client) < 0)
        world_fail(w, "mount %u can't make a client", m->site.number);
    else
        fs_set_client(&m->fs, m->client);
}

static void begin(struct mount *m, struct records *records)
{
    char host[16];
    (void)snprintf(host, sizeof host, "host%u", m->site.number);
    m->had_session = false;
    m->records = records;
    m->site.kernel = &m->kernel;
    fs_init(&m->fs, &m->site.loop, &m->options, "", "/locks", host, records);
    m->kernel.inflight = inflight_new(&m->fs, DEVICE_FD);
    m->site.on_turn = on_turn;
    m->fs.namer.nonce = (uint32_t)world_below(m->site.world, UINT32_MAX);
    m->fs.take_requests = take_requests;
    m->fs.take_arg = m;
    start_client(m, host);
}

void daemon_start(struct mount *m)
{
    world_trace(m->site.world, "mount %u starts%s", m->site.number,
                m->options.files ? " with -o files" : "");
    struct world *w = m->site.world;
    struct records *records;
    Hf__Query query = HF__QUERY__INIT;
    query.what = HF__QUERY__WHAT__SHOW;
    query.brief = true;
    world_trace(w, "mount %u starts", m->site.number);
    m->site.is_dead = false;
    if (records_new(&records) < 0) {
        world_fail(w, "mount %u can't have records", m->site.number);
        return;
    }
    begin(m, records);
    if (m->client != NULL && client_query(m->client, &query, 5000, false, on_root, m) < 0)
        world_fail(w, "mount %u: client_query fails", m->site.number);
}

int daemon_go_on(struct mount *m, struct records *records)
{
    struct bytes message;
    world_trace(m->site.world, "mount %u goes on", m->site.number);
    begin(m, records);
    m->had_session = m->fs.root_stale = true;
    int error = fs_restore(&m->fs);
    if (error == 0)
        error = inflight_restore(m->kernel.inflight, true);
    if (error < 0)
        return error;
    while (inflight_next(m->kernel.inflight, false, &message))
        process(m, message);
    fs_restored(&m->fs);
    return 0;
}
