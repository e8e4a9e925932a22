/* `holdfast cluster replace-disk`: gives this host's node a new id and an empty data directory.
 *
 *     check --> issue the successor's certificate --> remove the old id
 *           --> stop the node, move its data aside, change node.conf --> start, add and promote it
 *
 * The removal precedes every change to the node, because the leader refuses a removal that would
 * endanger the quorum, even if two hosts run this command concurrently.  Unlike `member remove`, it
 * does not retire the host.  The mount is never touched: it uses the other nodes meanwhile.
 *
 * A repeated command reads the plan (successor.h), and the member list and node.conf show which
 * steps remain. */
#include "tools/cli/core/wait.h"
#include "tools/cli/setup/cert/cert.h"
#include "tools/cli/setup/host/advice.h"
#include "tools/cli/setup/join/join.h"
#include "tools/cli/setup/recovery/successor.h"
#include "tools/cli/setup/setup.h"

#include "raftstore/auth/policy.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define CHANGE_MS 60000 /* Long enough for the new node to catch up. */
/* The leader refuses changes briefly after an election, and while one from an interrupted
 * attempt is still in progress. */
#define REFUSAL_MS 5000
#define RETRY_MS   250
#define MANUAL     "Follow 'Replace a node' in holdfastd(8)"

struct replacement {
    struct cli *cli;
    struct host_node node;
    struct successor_plan plan;
    const char *admin_dir; /* The certificate that changes the members; NULL = the node's own. */
    struct members members;
    char *old_data; /* Where the old data has been moved to; NULL if there was none. */
};

static const struct member *find_member(const struct replacement *r, uint64_t id)
{
    for (unsigned i = 0; i < r->members.n; i++)
        if (r->members.list[i].id == id)
            return &r->members.list[i];
    return nullptr;
}

/* ---- This host ------------------------------------------------------------------------------- */

static int check_host(struct replacement *r)
{
    RETURN_IF_FAILED(host_need_root(REPLACE_DISK));
    if (!host_has_node_config())
        return cli_fail(EXIT_REFUSED, REPLACE_DISK ": this host has no node in " HOST_NODE_CONF
                                                   ": run the command on the host whose disk is "
                                                   "replaced");
    if (host_read_node(&r->node) < 0 || strcmp(r->node.tls, HOST_NODE_TLS) != 0 ||
        !host_has_standard_setup(&r->node))
        return cli_fail(EXIT_REFUSED, REPLACE_DISK ": this host's node does not have the setup of "
                                                   "'cluster create' or 'cluster join'.  " MANUAL);
    if (access(HOST_CA_DIR "/ca.key", R_OK) < 0)
        return cli_fail(EXIT_REFUSED, REPLACE_DISK
                        ": this host cannot issue a certificate without " HOST_CA_DIR
                        "/ca.key: fetch it with 'holdfast cert renew'.  If the cluster has an "
                        "external CA, follow 'Replace a node' in holdfastd(8)");
    RETURN_IF_FAILED(host_need_program("holdfastd"));
    return host_need_user(HOST_NODE_USER);
}

/* Ignore the plan of a node that has since left the cluster and joined again. */
static void read_plan(struct replacement *r)
{
    if (!successor_read_plan(&r->plan) ||
        (r->node.id != r->plan.old_id && r->node.id != r->plan.new_id))
        r->plan = (struct successor_plan){.old_id = r->node.id};
}

/* ---- Connecting ------------------------------------------------------------------------------ */

/* Return the addresses of the nodes, which the caller frees.  node.conf lacks the nodes that joined
 * later, and an empty node on this host knows none. */
static char *known_addresses(const struct replacement *r)
{
    AUTO(cert_client_deinit) struct cert_client known = {};
    struct buf list = BUF_INIT;
    const char *address;
    json_t *value;
    unsigned n = 0;
    cert_client_init(&known, r->cli, HOST_NODE_TLS, nullptr);
    cert_client_ask_mount(&known);
    json_object_foreach(known.nodes, address, value) {
        if (strcmp(address, r->node.client) != 0 && n++ < CLIENT_ADDRESSES_MAX)
            buf_printf(&list, "%s%s", list.size > 0 ? "," : "", address);
    }
    buf_printf(&list, "%s", n == 0 ? r->node.client : "");
    buf_add(&list, "", 1);
    return (char *)list.data;
}

static int read_members(struct replacement *r)
{
    cli_restart_timeout(r->cli);
    int status = members_get(r->cli, &r->members);
    return status == 0 ? EXIT_DONE : cli_fail_status(r->cli, status, REPLACE_DISK, nullptr);
}

/* Connect with the certificate in `dir`, and read the members. */
static int connect_as(struct replacement *r, const char *dir)
{
    struct cli *cli = r->cli;
    cli_disconnect(cli);
    tls_context_unref(cli->tls);
    cli->tls = nullptr;
    cli->tls_dir = dir;
    uv_update_time(&cli->loop);
    RETURN_IF_FAILED(cli_connect(cli, false));
    int code = cli_need_quorum(cli, REPLACE_DISK);
    if (code != EXIT_DONE && cli_is_refused(cli))
        return code;
    if (code != EXIT_DONE)
        return cli_fail(code,
                        REPLACE_DISK " needs a quorum of the other nodes.  If there is none, see "
                                     "docs/operations/disaster-recovery.md");
    return read_members(r);
}

/* Return the directory of a node's certificate that the cluster accepts at this step. */
static const char *node_dir(const struct replacement *r)
{
    if (r->plan.new_id == 0 || r->node.id == r->plan.new_id)
        return HOST_NODE_TLS;
    return join_is_barred(IDENTITY_NODE, r->cli->cluster) ? HOST_SUCCESSOR_DIR : HOST_NODE_TLS;
}

/* Return true unless the policy withholds the admin right from a node with a new id. */
static bool new_node_is_admin(const struct host_node *node)
{
    const struct policy_subject subject = {.kind = POLICY_CERTIFICATE, .name = "node/4294967295"};
    struct policy *policy = nullptr;
    AUTO_FREE char *message = nullptr;
    bool is_admin = node->policy == nullptr || policy_load(node->policy, &policy, &message) < 0 ||
                    policy_allows(policy, &subject, POLICY_ADMIN, bytes_str(""), nullptr);
    policy_free(policy);
    return is_admin;
}

static int fail_not_admin(void)
{
    return cli_fail(EXIT_NOT_ALLOWED,
                    REPLACE_DISK ": the cluster's policy does not allow this host to change the "
                                 "members: give 'node/*' the admin right, or pass an "
                                 "administrator's certificate with --tls DIR");
}

/* Connect with a certificate that may change the members. */
static int connect_as_admin(struct replacement *r)
{
    struct identity root;
    Hf__Query query = HF__QUERY__INIT;
    if (r->admin_dir == nullptr && !new_node_is_admin(&r->node)) {
        /* Only the host that created the cluster has a separate certificate for root. */
        if (!host_identity_read(HOST_ROOT_TLS, &root) || root.kind != IDENTITY_CLIENT)
            return fail_not_admin();
        r->admin_dir = HOST_ROOT_TLS;
    }
    RETURN_IF_FAILED(connect_as(r, r->admin_dir != nullptr ? r->admin_dir : node_dir(r)));
    query.what = HF__QUERY__WHAT__USERS; /* It needs the admin right, and changes nothing. */
    return cli_query(r->cli, &query, nullptr, nullptr) == -EACCES ? fail_not_admin() : EXIT_DONE;
}

/* ---- Removing the old node ------------------------------------------------------------------- */

static int need_other_voters(struct replacement *r)
{
    struct nodes_report *s;
    cli_disconnect(r->cli); /* The next call connects. */
    RETURN_IF_FAILED(query_nodes_all(r->cli, REPLACE_DISK, &s));
    unsigned n_fit = member_check_count_others(s, r->plan.old_id), n_voters = s->n_voters;
    query_nodes_free(s);
    if (n_voters <= 2)
        return cli_fail(EXIT_REFUSED,
                        REPLACE_DISK ": the cluster has %u voter%s, and so no quorum without node "
                                     "%" PRIu64 ": add nodes until it has three voters, and retry",
                        n_voters, n_voters == 1 ? "" : "s", r->plan.old_id);
    if (2 * n_fit <= n_voters)
        return cli_fail(EXIT_REFUSED,
                        REPLACE_DISK ": without node %" PRIu64 ", only %u of %u voters would work, "
                                     "which is no quorum: repair the nodes that 'holdfast status "
                                     "--check' names, and retry",
                        r->plan.old_id, n_fit, n_voters);
    return EXIT_DONE;
}

/* Run a step that depends on the other nodes, and retry it while it is refused. */
static int with_retries(struct replacement *r, int (*step)(struct replacement *r))
{
    uint64_t end_ns = clock_mono_ns(clock_system()) + REFUSAL_MS * NS_PER_MS;
    for (;;) {
        free(cli_fail_quietly(true));
        int code = step(r);
        AUTO_FREE char *message = cli_fail_quietly(false);
        if (code == EXIT_DONE)
            return code;
        if (code != EXIT_REFUSED || r->cli->interrupted || clock_mono_ns(clock_system()) >= end_ns)
            return cli_fail(code, "%s", message);
        cli_sleep(r->cli, RETRY_MS);
    }
}

static int remove_old_id(struct replacement *r)
{
    RETURN_IF_FAILED(read_members(r));
    return find_member(r, r->plan.old_id) != nullptr ? members_remove(r->cli, r->plan.old_id)
                                                     : EXIT_DONE;
}

static int remove_old_node(struct replacement *r, const struct member *old)
{
    /* A copy of a node's files must not remove that node. */
    if (strcmp(old->raft, r->node.raft) != 0 || !host_has_address(&r->node))
        return cli_fail(EXIT_REFUSED,
                        REPLACE_DISK ": node %" PRIu64
                                     " is at %s, which is not this host's address "
                                     "in " HOST_NODE_CONF ": run 'holdfast doctor'",
                        old->id, old->raft);
    bool is_voter = old->role == HF__MEMBER__ROLE__VOTER;
    r->plan.is_voter |= is_voter;
    if (is_voter)
        RETURN_IF_FAILED(with_retries(r, need_other_voters));
    RETURN_IF_FAILED(host_data_need_writable());
    RETURN_IF_FAILED(successor_issue(&r->plan, &r->members, r->cli->cluster, r->cli->timeout_ms));
    /* The removal ends the old certificate's rights. */
    RETURN_IF_FAILED(connect_as(r, r->admin_dir != nullptr ? r->admin_dir : HOST_SUCCESSOR_DIR));
    RETURN_IF_FAILED(with_retries(r, remove_old_id));
    return read_members(r);
}

/* ---- Starting the new node ------------------------------------------------------------------- */

[[nodiscard]] static int write_config(struct replacement *r)
{
    char *members[HOST_MEMBERS_MAX + 1] = {};
    unsigned n = 0;
    for (const struct member *m = r->members.list; m < r->members.list + r->members.n; m++)
        if (m->id != r->plan.old_id && n < HOST_MEMBERS_MAX - 1)
            members[n++] = xasprintf("%" PRIu64 "=%s,%s", m->id, m->raft, m->client);
    members[n++] = xasprintf("%" PRIu64 "=%s,%s", r->plan.new_id, r->node.raft, r->node.client);
    int code =
        host_set_members(r->plan.new_id, (const char *const *)(uintptr_t)members, r->node.standby);
    for (unsigned i = 0; i < n; i++)
        free(members[i]);
    return code;
}

/* node.conf changes last, because its id tells a repeated command whose data the directory has. */
static int become_new_node(struct replacement *r)
{
    RETURN_IF_FAILED(host_stop_node(&r->node));
    RETURN_IF_FAILED(host_make_data());
    RETURN_IF_FAILED(host_data_move_aside(&r->old_data));
    if (rmdir(r->old_data) == 0) {
        free(r->old_data);
        r->old_data = nullptr;
    } else if (!r->cli->json) {
        (void)printf("The old data is in %s: remove it when it is no longer needed.\n",
                     r->old_data);
    }
    RETURN_IF_FAILED(successor_install());
    RETURN_IF_FAILED(write_config(r));
    r->node.id = r->plan.new_id;
    return EXIT_DONE;
}

static int add_new_node(struct replacement *r)
{
    struct member own = {.id = r->node.id};
    (void)snprintf(own.raft, sizeof own.raft, "%s", r->node.raft);
    (void)snprintf(own.client, sizeof own.client, "%s", r->node.client);
    RETURN_IF_FAILED(read_members(r));
    if (find_member(r, own.id) == nullptr)
        RETURN_IF_FAILED(members_add(r->cli, &own));
    RETURN_IF_FAILED(members_wait(r->cli, own.id));
    return r->plan.is_voter ? members_promote(r->cli, own.id) : EXIT_DONE;
}

static int start_new_node(struct replacement *r)
{
    bool is_member = find_member(r, r->node.id) != nullptr;
    RETURN_IF_FAILED(host_make_data());
    int code = host_start_node(&r->node);
    uv_update_time(&r->cli->loop);
    cli_restart_timeout(r->cli);
    if (code == EXIT_DONE)
        code = is_member ? join_wait_until_applied(r->cli, REPLACE_DISK, &r->node)
                         : cli_need_node(r->cli, REPLACE_DISK, r->node.id, r->node.client);
    /* A member that does not work may have lost its data again, and then needs another id. */
    if (code != EXIT_DONE && is_member && !r->cli->interrupted && host_has_systemd())
        RETURN_IF_FAILED(successor_write_plan(
            &(struct successor_plan){.old_id = r->node.id, .is_voter = r->plan.is_voter}));
    RETURN_IF_FAILED(code);
    return with_retries(r, add_new_node);
}

/* ---- The command ----------------------------------------------------------------------------- */

static int fail_removed(const struct replacement *r)
{
    AUTO_FREE char *advice = advice_join_again();
    return cli_fail(EXIT_REFUSED,
                    REPLACE_DISK ": node %" PRIu64 " is not a member of the cluster, so this host "
                                 "needs a join token:" ADVICE_TEXT "%s",
                    r->node.id, advice);
}

static int print_result(const struct replacement *r)
{
    if (r->cli->json)
        return print_json(json_pack("{s:I, s:I, s:b, s:s*}", "old_id", (json_int_t)r->plan.old_id,
                                    "id", (json_int_t)r->node.id, "voter", (int)r->plan.is_voter,
                                    "old_data", r->old_data));
    (void)printf("This host is node %" PRIu64 ", a %s, in place of node %" PRIu64 ".\n", r->node.id,
                 r->plan.is_voter ? "voter" : "standby", r->plan.old_id);
    return EXIT_DONE;
}

static int replace(struct replacement *r)
{
    char *addresses = known_addresses(r);
    free(r->cli->cluster);
    r->cli->cluster = addresses;
    if (r->plan.new_id == 0 && join_is_barred(IDENTITY_NODE, addresses))
        return fail_removed(r);
    int code = connect_as_admin(r);
    /* `member remove` cancels an unfinished replacement. */
    if (code != EXIT_DONE && r->admin_dir == nullptr && cli_is_refused(r->cli) &&
        strstr(client_info(r->cli->client).error, " was removed from the cluster") != nullptr) {
        RETURN_IF_FAILED(successor_finish());
        return fail_removed(r);
    }
    RETURN_IF_FAILED(code);
    if (r->node.id == r->plan.old_id) {
        const struct member *old = find_member(r, r->plan.old_id);
        if (old == nullptr && r->plan.new_id == 0)
            return fail_removed(r);
        if (old != nullptr)
            RETURN_IF_FAILED(remove_old_node(r, old));
        RETURN_IF_FAILED(become_new_node(r));
    }
    RETURN_IF_FAILED(start_new_node(r));
    RETURN_IF_FAILED(successor_finish());
    return print_result(r);
}

int cli_cluster_replace_disk(struct cli *cli, const struct cli_options *, int n, char **)
{
    if (n != 1)
        return cli_fail(EXIT_USAGE, "usage: holdfast " REPLACE_DISK);
    struct replacement *r = xcalloc(1, sizeof *r);
    r->cli = cli;
    r->admin_dir = cli->tls_dir;
    /* Every step can be resumed, so a signal may terminate the process anywhere. */
    cli->own_signals = true;
    if (!cli->timeout_given)
        cli->timeout_ms = CHANGE_MS;
    /* The lock excludes a second replacement, and the renewal of the old certificate. */
    int fd = host_has_node_config() ? cert_lock() : -1;
    int code = check_host(r);
    if (code == EXIT_DONE) {
        read_plan(r);
        code = replace(r);
        if (code != EXIT_DONE && access(HOST_SUCCESSOR_PLAN, F_OK) == 0)
            cli_report("the replacement is unfinished: to resume it, run 'holdfast " REPLACE_DISK
                       "' again");
    }
    cert_unlock(fd);
    host_node_deinit(&r->node);
    free(r->old_data);
    free(r);
    return code;
}
