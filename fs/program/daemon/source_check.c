#include "fs/program/daemon/source_check.h"

#include "fs/host/saved/saved.h"
#include "fs/program/supervisor/mount_takeover.h"
#include "raftstore/base/clock.h"
#include "raftstore/base/log.h"
#include "raftstore/base/protocol.h"
#include "raftstore/base/version.h"
#include "raftstore/client/known_members.h"
#include "raftstore/client/resume.h"
#include "raftstore/tls/tls.h"
#include "raftstore/wire/pack.h"

#include "saved.pb-c.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/wait.h>
#include <unistd.h>

#define RESTART_MS 2000u /* No daemon renews the locks during this check. */
#define PAUSE_S    2u

struct source_probe {
    const struct daemon_config *config;
    uint64_t session_id; /* 0: any cluster is accepted. */
    struct client *client;
};

[[noreturn]] static void refuse(const struct source_probe *p, const char *why)
{
    LOG_ERROR("cannot serve the existing mount with this configuration; check source= and tls=",
              "source=%s why=%s", log_quote(bytes_str(p->config->options->source)),
              log_quote(bytes_str(why)));
    _exit(1);
}

static void on_reply(void *arg, const struct client_reply *reply)
{
    const struct source_probe *p = arg;
    char why[CLIENT_REASON_BYTES];
    client_reason(p->client, why, sizeof why);
    if (reply->status != 0)
        refuse(p, reply->status == -EACCES ? reply->text : why[0] != '\0' ? why : "no response");
    if (p->session_id != 0 && reply->query->code != LOCK_OK)
        refuse(p, "this is another cluster; to change the cluster, stop the mount first");
    _exit(0);
}

[[noreturn]] static void query(struct source_probe *p, uint64_t timeout_ms)
{
    char agent[VERSION_AGENT_BYTES], addresses[DAEMON_ADDRESSES_BYTES], *message = NULL;
    uv_loop_t loop;
    struct client_config config = {.loop = &loop,
                                   .addresses = daemon_addresses(p->config, addresses),
                                   .read_known = known_members_read,
                                   .tls_dir = p->config->tls,
                                   .agent = version_agent("mount.holdfast", agent)};
    Hf__Query q = HF__QUERY__INIT;
    q.what = HF__QUERY__WHAT__SESSION;
    q.session_id = p->session_id;
    q.limit = 1;
    (void)signal(SIGPIPE, SIG_IGN);
    if (p->config->tls != NULL && tls_context_load(p->config->tls, &config.tls, &message) < 0)
        refuse(p, message);
    if (uv_loop_init(&loop) < 0 || client_new(&config, &p->client) < 0 ||
        client_query(p->client, &q, timeout_ms, false, on_reply, p) < 0)
        refuse(p, "cannot create a client");
    for (;;)
        (void)uv_run(&loop, UV_RUN_ONCE);
}

/* The query runs in a child, because name resolution starts threads, and the supervisor must have none. */
static bool responds(const struct daemon_config *config, uint64_t session_id, uint64_t timeout_ms)
{
    int status = -1;
    (void)signal(SIGCHLD, SIG_DFL);
    pid_t pid = fork();
    if (pid == 0)
        query(&(struct source_probe){config, session_id, NULL}, timeout_ms);
    while (pid > 0 && waitpid(pid, &status, 0) < 0 && errno == EINTR) {
    }
    return status == 0;
}

void source_check_await(const struct daemon_config *config)
{
    uint64_t session_id;
    while (mount_takeover_session(config->dir, &session_id) &&
           !responds(config, session_id, config->options->timeout_ms))
        (void)sleep(PAUSE_S);
}

static bool has_changed(const struct daemon_config *config, struct bytes record)
{
    char addresses[DAEMON_ADDRESSES_BYTES];
    const char *tls = config->options->tls != NULL ? config->options->tls : "";
    Saved__Mount *m = saved__mount__unpack(NULL, record.size, record.data);
    bool differs = m != NULL && m->addresses[0] != '\0' &&
                   (strcmp(m->addresses, daemon_addresses(config, addresses)) != 0 ||
                    strcmp(m->tls, tls) != 0);
    saved__mount__free_unpacked(m, NULL);
    return differs;
}

bool source_check_saved(const struct daemon_config *config, int records_fd)
{
    struct records *records = NULL;
    bool is_changed = false, has_locks = false;
    if (live_upgrade_copy_records(records_fd, &records) < 0)
        return true; /* The previous configuration would not help. */
    for (struct record r = {0}; records_next(records, r.place, &r);) {
        is_changed |= r.kind == SAVED_MOUNT && has_changed(config, r.content);
        has_locks |= r.kind == SAVED_LOCK_OWNER || r.kind == SAVED_LEASE || r.kind == SAVED_SESSION;
    }
    uint64_t now_ns = clock_boot_ns(clock_system()),
             session_id = client_records_session_id(records),
             deadline_ns = client_records_deadline_boot_ns(records, NULL);
    records_close(records);
    /* Without a live session, the change may be the repair. */
    if (!is_changed || !has_locks || deadline_ns <= now_ns)
        return true;
    return responds(config, session_id,
                    MIN(RESTART_MS, (deadline_ns - now_ns) / NS_PER_MS / 3 + 1));
}
