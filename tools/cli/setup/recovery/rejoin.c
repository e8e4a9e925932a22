/* `holdfast cluster join HOST:PORT`: moves this host's node to another cluster with the same CA,
 * typically after a take-over.  The node keeps its certificates and its ID, which is new to that
 * cluster.
 *
 * It checks that the old cluster has no quorum, stops the node, rewrites node.conf, moves the data
 * aside, and then adds the node as a standby.  In this order, the empty node cannot bootstrap a
 * cluster.  A failure undoes nothing, but the old data is kept. */
#include "tools/cli/core/probe.h"
#include "tools/cli/setup/cert/cert.h"
#include "tools/cli/setup/cert/identities.h"
#include "tools/cli/setup/cert/revocations.h"
#include "tools/cli/setup/host/advice.h"
#include "tools/cli/setup/join/join.h"
#include "tools/cli/setup/join/join_rollback.h"
#include "tools/cli/status/query_nodes.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

const struct node_report *query_nodes_find(const struct nodes_report *s, uint64_t id)
{
    for (unsigned i = 0; i < s->n; i++)
        if (s->nodes[i].id == id && s->nodes[i].status != NULL)
            return &s->nodes[i];
    return NULL;
}

bool join_node_runs(const struct host_node *node)
{
    return probe_finish(probe_address(node->client), NULL, NULL) == PROBE_FINE;
}

int join_query_members(struct cli *cli, const struct host_node *node, struct nodes_report **ret)
{
    if (!join_node_runs(node)) {
        *ret = NULL;
        return EXIT_DONE;
    }
    struct nodes_report *own = query_nodes_at(cli, node->client);
    struct buf addresses = BUF_INIT;
    const Hf__QueryReply *reply = own->nodes[0].reply;
    *ret = NULL;
    for (size_t i = 0; reply != NULL && i < reply->n_members && i < CLIENT_ADDRESSES_MAX; i++)
        buf_printf(&addresses, "%s%s", i > 0 ? "," : "", reply->members[i]->client_address);
    bool is_member = addresses.size > 0;
    buf_add(&addresses, "", 1);
    query_nodes_free(own);
    free(cli->cluster);
    cli->cluster = (char *)addresses.data;
    return is_member ? query_nodes_all(cli, "cluster", ret) : EXIT_DONE;
}

/* Set *ret_is_member if the node already belongs to the target cluster or is waiting to be added.
 * In that case its data must be kept.
 *
 * Return: EXIT_REFUSED, after printing an error, if another member has the node's ID. */
static int find_place(struct cli *cli,
                      const struct host_node *node,
                      const struct node_report *there,
                      bool *ret_is_member)
{
    struct nodes_report *s = query_nodes_at(cli, join_node_runs(node) ? node->client : "");
    const Hf__Status *own = s->nodes[0].status;
    const Hf__QueryReply *reply = there->reply;
    uint64_t cluster = own != NULL ? health_metric(own, "cluster_id") : 0;
    *ret_is_member = own != NULL && (cluster == health_metric(there->status, "cluster_id") ||
                                     s->nodes[0].reply->n_members == 0);
    query_nodes_free(s);
    for (size_t i = 0; i < reply->n_members; i++) {
        const Hf__Member *m = reply->members[i];
        if (m->node_id != node->id || node->raft == NULL)
            continue;
        if (strcmp(m->raft_address, node->raft) != 0)
            return cli_fail(EXIT_REFUSED,
                            "the target cluster already has another node %" PRIu64
                            ", at %s: this host needs a join token and a new id ('holdfast cluster "
                            "invite node' there)",
                            node->id, m->raft_address);
        *ret_is_member = true;
    }
    return EXIT_DONE;
}

/* Refuse to leave a cluster that still has a quorum, because it would keep counting on this node.
 */
static int need_no_quorum(struct cli *cli, const struct host_node *node)
{
    struct nodes_report *s;
    int code = join_query_members(cli, node, &s);
    if (code != EXIT_DONE || s == NULL)
        return code;
    if (s->majority)
        code = cli_fail(EXIT_REFUSED,
                        "this node's current cluster still has a quorum.  To shut it down, stop "
                        "its nodes (%s on each); otherwise remove this "
                        "node ('holdfast member remove %" PRIu64 "'), then retry",
                        advice_stop_other_node(), node->id);
    query_nodes_free(s);
    cli_disconnect(cli);
    return code;
}

/* Write the target cluster's members and this node to node.conf.
 *
 * @ret_clients: receives their client addresses, which the caller frees. */
static int change_options(const struct cli_setup_options *opt,
                          const struct host_node *node,
                          const Hf__QueryReply *there,
                          char **ret_clients)
{
    struct buf clients = BUF_INIT;
    char **members = xcalloc(there->n_members + 2, sizeof *members);
    size_t n = 0;
    for (size_t i = 0; i < there->n_members; i++) {
        const Hf__Member *m = there->members[i];
        if (m->node_id == node->id || n == HOST_MEMBERS_MAX - 1)
            continue;
        members[n++] =
            xasprintf("%" PRIu64 "=%s,%s", m->node_id, m->raft_address, m->client_address);
        buf_printf(&clients, "%s,", m->client_address);
    }
    members[n] = xasprintf("%" PRIu64 "=%s,%s", node->id, node->raft, node->client);
    buf_printf(&clients, "%s", node->client);
    buf_add(&clients, "", 1);
    int code = host_set_members(node->id, (const char *const *)(uintptr_t)members, opt->standby);
    for (size_t i = 0; i <= n; i++)
        free(members[i]);
    free(members);
    *ret_clients = (char *)clients.data;
    return code;
}

static int change(struct cli *cli,
                  const struct cli_setup_options *opt,
                  const struct host_node *node,
                  const struct node_report *there)
{
    AUTO_FREE char *aside = NULL, *clients = NULL;
    RETURN_IF_FAILED(need_no_quorum(cli, node));
    join_commit();
    RETURN_IF_FAILED(host_stop_node(node));
    /* The old data can know later revocations, even of this node. */
    RETURN_IF_FAILED(revocations_recover(HOST_NODE_DATA));
    revocations_sync(there->address);
    if (join_is_barred(IDENTITY_NODE, there->address))
        return join_fail_barred(IDENTITY_NODE);
    /* Change the options before moving the data aside, so that the empty node cannot bootstrap a
     * new cluster. */
    RETURN_IF_FAILED(change_options(opt, node, there->reply, &clients));
    RETURN_IF_FAILED(host_data_move_aside(&aside));
    host_mount_set_nodes(clients);
    if (!cli->json)
        (void)printf("The old cluster's data is in %s: remove it when it is no longer needed.\n",
                     aside);
    return EXIT_DONE;
}

static int check_machine(const struct cli_setup_options *opt, struct host_node *ret_node)
{
    if (opt->name != NULL || opt->port != 0)
        return cli_fail(
            EXIT_USAGE,
            "--name and --port apply only with a join token: this host keeps its addresses");
    RETURN_IF_FAILED(host_need_root("cluster join"));
    if (host_read_node(ret_node) < 0)
        return cli_fail(
            EXIT_REFUSED,
            "this host has no node with certificates in " HOST_NODE_CONF
            ".  A new node needs a join token: run 'holdfast cluster invite node' in that cluster");
    return host_need_standard_setup(ret_node);
}

/* Record the node's key again, which a take-over or restore has dropped.  The cluster requires a
 * key that it still has: a joined node shares its mount's, and the first node has client/root.
 * Return: false if the key is still unrecorded. */
static bool record_node(struct cli *cli, const struct host_node *node, const char *address)
{
    const char *const dirs[] = {node->tls, HOST_ROOT_TLS};
    struct certificate crt;
    char *pem = cert_read(node->tls, "tls.crt");
    bool is_pending =
        certificate_parse(pem, &crt) == 0 && crt.is_private && access(HOST_MOUNT_TLS, F_OK) == 0;
    for (unsigned i = 0; i < sizeof dirs / sizeof dirs[0] && is_pending; i++) {
        struct identities *registry = identities_open(dirs[i], address, cli->timeout_ms);
        int rv = identities_record(registry, "join", pem, node->id);
        is_pending = rv < 0;
        identities_close(registry);
    }
    free(pem);
    return !is_pending;
}

/* Point this host's node at the cluster of the node `there`, unless it already belongs to it. */
static int move_node(struct cli *cli,
                     const struct cli_setup_options *opt,
                     const struct host_node *node,
                     const struct node_report *there,
                     const char *address)
{
    bool is_member = false;
    if (there->status == NULL && join_is_barred(IDENTITY_NODE, address))
        return join_fail_barred(IDENTITY_NODE);
    if (there->status == NULL)
        return cli_fail(EXIT_UNAVAILABLE, "no node responds at %s: %s", address, there->error);
    else if (there->status->leader_id == 0)
        return cli_fail(EXIT_UNAVAILABLE, "the node at %s has no leader: %s", address,
                        there->status->reason);
    RETURN_IF_FAILED(find_place(cli, node, there, &is_member));
    if (!is_member)
        RETURN_IF_FAILED(change(cli, opt, node, there));
    return EXIT_DONE;
}

int rejoin_cluster(struct cli *cli, const struct cli_setup_options *opt, const char *address)
{
    struct host_node node = {0};
    int code = check_machine(opt, &node);
    if (code == EXIT_DONE) {
        cli->tls_dir = node.tls;
        code = cli_load_tls(cli);
    }
    if (code != EXIT_DONE) {
        cli->tls_dir = NULL;
        host_node_deinit(&node);
        return code;
    }
    struct nodes_report *s = query_nodes_at(cli, address);
    /* A cluster that has retired a host refuses the first node until its key is recorded again. */
    if (s->nodes[0].status == NULL && strstr(s->nodes[0].error, "is not recorded") != nullptr &&
        record_node(cli, &node, address)) {
        query_nodes_free(s);
        s = query_nodes_at(cli, address);
    }
    code = move_node(cli, opt, &node, &s->nodes[0], address);
    query_nodes_free(s);
    if (code == EXIT_DONE)
        code = join_start_node(cli, opt);
    if (code == EXIT_DONE && !record_node(cli, &node, address))
        cli_report("warning: the cluster has not recorded the key of node %" PRIu64
                   ", so the node cannot fetch the CA key.  If the host is trustworthy, pass "
                   "'--keep node/%" PRIu64 "' to the next 'holdfast cert rotate' on another node",
                   node.id, node.id);
    else if (code == EXIT_DONE)
        revocations_record_later_keys(node.tls, address);
    cli->tls_dir = NULL; /* Borrowed from `node`, which is freed next. */
    host_node_deinit(&node);
    return code;
}
