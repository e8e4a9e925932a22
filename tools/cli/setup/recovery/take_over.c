/* `holdfast cluster take-over`: starts a new cluster from this host's node after the quorum is
 * lost.
 *
 *     query all members --> confirm that the others are off --> stop the node --> create the new
 *     data, waiting for old locks to expire --> check the others again --> swap the data --> start
 *
 * Until the new data is complete, an interrupted attempt starts over.  After that, the next attempt
 * resumes (see host_data.c). */
#include "tools/cli/core/probe.h"
#include "tools/cli/setup/cert/identities.h"
#include "tools/cli/setup/host/advice.h"
#include "tools/cli/setup/join/join.h"
#include "tools/cli/setup/setup.h"
#include "tools/cli/status/query_nodes.h"

#include "raftstore/base/json_set.h"
#include "raftstore/options/config_file.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define OFF     "off"
#define REMOVED "this host's node was removed from its cluster, so its data is out of date"

struct take_over {
    struct cli *cli;
    const struct cli_setup_options *opt;
    struct host_node node;
    struct nodes_report *report; /* Owned. */
    json_t *ports; /* Maps both addresses of each other member to its client address. */
};

/* ---- Safety checks --------------------------------------------------------------------------- */

/* Compare two nodes' logs by Raft's election rule.  Return: positive if a's log is more up to date.
 */
static int compare(const Hf__Status *a, const Hf__Status *b)
{
    uint64_t term_a = health_metric(a, "last_term"), term_b = health_metric(b, "last_term");
    if (term_a != term_b && term_a != 0 && term_b != 0)
        return term_a > term_b ? 1 : -1;
    return a->last_index > b->last_index ? 1 : a->last_index < b->last_index ? -1 : 0;
}

static int fail_voter(const struct node_report *voter)
{
    return cli_fail(EXIT_REFUSED,
                    "node %" PRIu64
                    " at %s is still running and could form a quorum with voters that come back.  "
                    "Stop it (%s) and retry",
                    voter->id, voter->address, advice_stop_other_node());
}

static bool is_member(const Hf__QueryReply *reply, uint64_t id)
{
    bool found = false;
    for (size_t i = 0; i < reply->n_members; i++)
        found |= reply->members[i]->node_id == id;
    return found;
}

/* Return the responding node with the newest log.  In a tie, a node that is not reverted wins, and
 * then `own`. */
static const struct node_report *find_newest(const struct nodes_report *s,
                                             const struct node_report *own)
{
    const struct node_report *best = own;
    for (const struct node_report *n = s->nodes; n < s->nodes + s->n; n++) {
        int order = n->status != NULL ? compare(n->status, best->status) : -1;
        if (order > 0 || (order == 0 && health_is_reverted(best) && !health_is_reverted(n)))
            best = n;
    }
    return best;
}

static int fail_newer(const struct node_report *newer, const struct node_report *own)
{
    const char *why = compare(newer->status, own->status) > 0 ? "has a newer log"
                                                              : "is not reverted, unlike this node";
    if (!newer->votes)
        return cli_fail(EXIT_REFUSED,
                        "node %" PRIu64 " at %s %s%s: run 'holdfast cluster take-over' there",
                        newer->id, newer->address, why,
                        compare(newer->status, own->status) > 0 ? " than this node" : "");
    return cli_fail(EXIT_REFUSED,
                    "node %" PRIu64
                    " at %s is still running and %s: run 'holdfast cluster take-over' there.  "
                    "If that is not possible, stop it (%s) and retry here",
                    newer->id, newer->address, why, advice_stop_other_node());
}

static int check_safe(const struct take_over *t)
{
    const struct nodes_report *s = t->report;
    const struct node_report *own = query_nodes_find(s, t->node.id);
    if (s->majority)
        return cli_fail(EXIT_REFUSED,
                        "the cluster still has a quorum, so no take-over is needed.  To move it "
                        "here, promote this region's nodes ('holdfast member promote ID') and "
                        "transfer leadership ('holdfast leader transfer ID')");
    if (own == NULL)
        return cli_fail(EXIT_UNAVAILABLE, "this host's node has stopped responding");
    if (!is_member(own->reply, t->node.id))
        return cli_fail(EXIT_REFUSED, REMOVED);
    const struct node_report *newest = find_newest(s, own);
    if (newest != own)
        return fail_newer(newest, own);
    for (unsigned i = 0; i < s->n; i++)
        if (s->nodes[i].status != NULL && s->nodes[i].votes && s->nodes[i].id != t->node.id)
            return fail_voter(&s->nodes[i]);
    if (health_is_reverted(own) && !t->opt->wait_given)
        return cli_fail(EXIT_REFUSED,
                        "this host's node has returned with older data, as from a VM snapshot, so "
                        "it lacks locks that may still be held.  If possible, start a node with "
                        "newer data and take over there.  Otherwise retry with --wait and the "
                        "longest TTL that any client uses");
    return EXIT_DONE;
}

/* ---- Confirmation ---------------------------------------------------------------------------- */

/* Print the unreachable members with the given role.  Return: their number. */
static unsigned print_silent(const struct take_over *t, Hf__Member__Role role, const char *heading)
{
    const Hf__QueryReply *own = query_nodes_find(t->report, t->node.id)->reply;
    unsigned n = 0;
    for (size_t i = 0; i < own->n_members; i++) {
        const Hf__Member *m = own->members[i];
        if (m->role == role && m->node_id != t->node.id &&
            query_nodes_find(t->report, m->node_id) == NULL)
            (void)printf("%snode %" PRIu64 " (%s)", n++ == 0 ? heading : ", ", m->node_id,
                         m->client_address);
    }
    (void)printf("%s", n > 0 ? ".\n" : "");
    return n;
}

static void print_age(const struct take_over *t)
{
    uint64_t ms = health_metric(query_nodes_find(t->report, t->node.id)->status, "leader_heard_ms");
    char age[32];
    if (ms != 0) /* 0 means no contact with a leader since startup. */
        (void)printf("This node has had no contact with a leader for %s.\n",
                     text_of_duration(ms / 1000 * 1000, age));
}

static int confirm(const struct take_over *t)
{
    (void)print_silent(t, HF__MEMBER__ROLE__VOTER, "Unreachable voters: ");
    if (print_silent(t, HF__MEMBER__ROLE__STANDBY, "Unreachable standbys: ") > 0)
        (void)printf("If one of these standbys may have a newer log, start it first.  If one has "
                     "taken over, join it instead ('holdfast cluster join').\n");
    (void)printf("\nA new cluster will start here from the data of node %" PRIu64 ".\n",
                 t->node.id);
    print_age(t);
    (void)printf(
        "  - The old cluster's most recent changes may be lost.\n"
        "  - Locks of flock, fcntl and 'holdfast run' are released.  Leases are kept.\n"
        "  - The old cluster's nodes stop permanently when they learn of the new one.\n\n");
    return take_over_confirm(t->opt);
}

int take_over_confirm(const struct cli_setup_options *opt)
{
    char answer[16] = "";
    (void)printf("If a quorum of the old voters is still running in a partition, it can grant the "
                 "same locks to other clients.\n");
    if (opt->yes)
        return EXIT_DONE;
    (void)printf("If the old voters are off and will stay off, type '" OFF "': ");
    (void)fflush(stdout);
    if (fgets(answer, sizeof answer, stdin) == NULL)
        (void)printf("\n");
    answer[strcspn(answer, "\r\n")] = '\0';
    if (strcmp(answer, OFF) == 0)
        return EXIT_DONE;
    return cli_fail(
        EXIT_REFUSED,
        "nothing was changed.  First shut down the old voters, or isolate them from all clients");
}

/* ---- Take-over ------------------------------------------------------------------------------- */

/* Fail if another standby has stopped responding since the first query.  It may be taking over too,
 * because a take-over begins by stopping the node, and only one standby may take over. */
static int need_standbys(const struct take_over *t, const struct nodes_report *now)
{
    for (unsigned i = 0; t->report != NULL && i < t->report->n; i++) {
        const struct node_report *before = &t->report->nodes[i];
        if (before->status != NULL && before->id != t->node.id &&
            query_nodes_find(now, before->id) == NULL)
            return cli_fail(
                EXIT_REFUSED,
                "node %" PRIu64
                " at %s has stopped since the first check: another take-over may be running there",
                before->id, before->address);
    }
    return EXIT_DONE;
}

/* Return true if `address` is a port of a node that reports in `s` that it is not a voter. */
static bool
is_harmless(const struct take_over *t, const struct nodes_report *s, const char *address)
{
    const char *client = json_string_value(json_object_get(t->ports, address));
    for (const struct node_report *n = s->nodes; n < s->nodes + s->n; n++)
        if (strcmp(n->address, client) == 0)
            return n->status != NULL && !n->votes;
    return false;
}

/* Return the ports that accept connections, as probe_listeners() does. */
static char *find_open_ports(const struct take_over *t, bool only_clients)
{
    struct buf list = BUF_INIT;
    const char *address;
    json_t *client;
    json_object_foreach(t->ports, address, client) {
        if (!only_clients || strcmp(address, json_string_value(client)) == 0)
            buf_printf(&list, "%s%s", list.size > 0 ? "," : "", address);
    }
    buf_add(&list, "", 1);
    char *open = probe_listeners((char *)list.data);
    buf_deinit(&list);
    return open;
}

/* Fail if another member accepts a connection, unless it reports in `s` that it is not a voter.  A
 * node that rejects the handshake or stalls can still grant locks, and this node's record of its
 * role may be out of date. */
static int need_closed_ports(const struct take_over *t, const struct nodes_report *s)
{
    AUTO_FREE char *open = find_open_ports(t, false);
    char *rest = open, *address;
    while ((address = strsep(&rest, ",")) != NULL)
        if (!is_harmless(t, s, address))
            return cli_fail(EXIT_REFUSED,
                            "cannot take over: the node at %s accepts connections and may be a "
                            "voter, so two clusters could grant the same locks.  Run 'holdfast "
                            "doctor' here for the cause.  If the quorum is really lost, stop that "
                            "node (%s) and any proxy in front of it, and retry",
                            address, advice_stop_other_node());
    return EXIT_DONE;
}

/* Fail if an old voter is back, or if another standby has taken over. */
static int need_no_voters(const struct take_over *t)
{
    char *open = find_open_ports(t, true);
    struct nodes_report *s = query_nodes_at(t->cli, open != NULL ? open : "");
    int code = need_closed_ports(t, s);
    if (code == EXIT_DONE)
        code = need_standbys(t, s);
    query_nodes_free(s);
    free(open);
    return code;
}

static void add_ports(struct take_over *t, const char *raft, const char *client)
{
    if (strcmp(client, t->node.client) == 0)
        return;
    json_set_string(t->ports, client, client);
    json_set_string(t->ports, raft, client);
}

static int check_other_members(struct take_over *t)
{
    const Hf__QueryReply *own = query_nodes_find(t->report, t->node.id)->reply;
    for (size_t i = 0; i < own->n_members; i++)
        if (own->members[i]->node_id != t->node.id)
            add_ports(t, own->members[i]->raft_address, own->members[i]->client_address);
    RETURN_IF_FAILED(need_closed_ports(t, t->report));
    /* The mount of a removed node keeps working, so it knows the members that joined later. */
    AUTO_FREE char *known = identities_known_addresses(HOST_MOUNT_TLS);
    AUTO_FREE char *open = probe_listeners(known);
    if (open != NULL && join_is_barred(IDENTITY_NODE, open))
        return cli_fail(EXIT_REFUSED, REMOVED);
    return EXIT_DONE;
}

/* Add the ports of the members that note_members() has saved. */
static void add_saved_ports(struct take_over *t)
{
    struct config_file file;
    char *message = NULL, raft[300], client[300];
    (void)config_file_read(HOST_NODE_CONF, &file, &message); /* check_machine() has read it. */
    for (unsigned i = 0; i < file.n_lines; i++)
        if (strcmp(file.lines[i].name, "member") == 0 && file.lines[i].value != NULL &&
            sscanf(file.lines[i].value, "%*[^=]=%299[^,],%299s", raft, client) == 2)
            add_ports(t, raft, client);
    config_file_deinit(&file);
    free(message);
}

/* Save the current members in node.conf, because a later attempt may have no running node to query.
 */
static int note_members(struct take_over *t)
{
    char *members[HOST_MEMBERS_MAX + 1] = {NULL};
    const Hf__QueryReply *own = query_nodes_find(t->report, t->node.id)->reply;
    unsigned n = 0;
    members[n++] = xasprintf("%" PRIu64 "=%s,%s", t->node.id, t->node.raft, t->node.client);
    for (size_t i = 0; i < own->n_members && n < HOST_MEMBERS_MAX; i++) {
        const Hf__Member *m = own->members[i];
        if (m->node_id != t->node.id)
            members[n++] =
                xasprintf("%" PRIu64 "=%s,%s", m->node_id, m->raft_address, m->client_address);
    }
    int code = host_set_members(t->node.id, (const char *const *)members, t->node.standby);
    while (n > 0)
        free(members[--n]);
    return code;
}

static int check_and_confirm(struct take_over *t)
{
    if (!join_node_runs(&t->node))
        RETURN_IF_FAILED(host_start_node(&t->node));
    RETURN_IF_FAILED(join_query_members(t->cli, &t->node, &t->report));
    if (t->report == NULL)
        return cli_fail(EXIT_REFUSED, "this host's node is not a member of any cluster yet");
    RETURN_IF_FAILED(check_safe(t));
    RETURN_IF_FAILED(check_other_members(t));
    RETURN_IF_FAILED(confirm(t));
    return note_members(t);
}

/* Stop the node, and build its new data next to the old. */
static int prepare_data(struct take_over *t)
{
    char wait[32];
    (void)snprintf(wait, sizeof wait, "%" PRIu64 "ms", t->opt->wait_ms);
    RETURN_IF_FAILED(host_stop_node(&t->node));
    RETURN_IF_FAILED(host_data_make(&t->node, t->opt->wait_given ? wait : NULL));
    RETURN_IF_FAILED(need_no_voters(t));
    /* A supervisor may have started the node during the wait. */
    return host_stop_node(&t->node);
}

/* Run the safety checks of a take-over and create the new cluster's data, without moving it into
 * place. */
static int prepare(struct take_over *t)
{
    int code = check_and_confirm(t);
    /* Removes the signal handlers, so that a signal aborts the next steps. */
    cli_disconnect(t->cli);
    if (code != EXIT_DONE)
        return code;
    code = prepare_data(t);
    if (code == EXIT_DONE)
        return code;
    (void)host_data_abort(); /* It prints its error, and a retry removes the leftover. */
    if (host_start_node(&t->node) == EXIT_DONE)
        (void)fprintf(stderr, "holdfast: nothing was changed, and the node runs as before\n");
    return code;
}

/* Resume a take-over that was interrupted after the new cluster's data was complete.  If the node
 * already runs with that data, it may have granted locks, so the take-over must continue.
 * Otherwise, check that the old cluster has not come back. */
static int resume(struct take_over *t)
{
    if (host_data_swap_done() && join_node_runs(&t->node))
        return EXIT_DONE;
    add_saved_ports(t);
    int code = need_no_voters(t);
    if (code == EXIT_DONE)
        return host_stop_node(&t->node);
    return cli_fail(code,
                    "an earlier attempt has already changed this host's data.  To continue, stop "
                    "the old nodes and retry.  To stay with the old cluster, remove this node "
                    "there ('holdfast member remove %" PRIu64
                    "'), remove /etc/holdfast and " HOST_NODE_DATA " here, and join again",
                    t->node.id);
}

static void print_next(const struct host_node *node)
{
    (void)printf("The take-over is complete: this host is node %" PRIu64
                 ", and locks can be acquired.\n\n"
                 "On the other hosts of this region that have a node, run as root:\n\n"
                 "    holdfast cluster join %s\n\n"
                 "On the hosts of the other region, when they are back:\n\n"
                 "    holdfast cluster join %s --standby\n",
                 node->id, node->client, node->client);
}

static int finish(struct take_over *t)
{
    AUTO_FREE char *member =
        xasprintf("%" PRIu64 "=%s,%s", t->node.id, t->node.raft, t->node.client);
    const char *const members[] = {member, NULL};
    RETURN_IF_FAILED(host_data_swap());
    RETURN_IF_FAILED(host_start_node(&t->node));
    /* Replace the member list in node.conf only now, because an interrupted take-over needs the old
     * list to resume. */
    RETURN_IF_FAILED(host_set_members(t->node.id, members, false));
    host_mount_set_nodes(t->node.client);
    free(t->cli->cluster);
    t->cli->cluster = xstrdup(t->node.client);
    RETURN_IF_FAILED(cli_connect(t->cli, false));
    RETURN_IF_FAILED(cli_need_quorum(t->cli, "cluster take-over"));
    print_next(&t->node);
    return host_data_remove_old();
}

static int check_machine(struct host_node *ret_node)
{
    RETURN_IF_FAILED(host_need_root("cluster take-over"));
    RETURN_IF_FAILED(host_need_program("holdfastd"));
    if (host_read_node(ret_node) < 0)
        return cli_fail(EXIT_REFUSED, "this host has no node with certificates in " HOST_NODE_CONF
                                      ".  For a node that was set up manually, see --restore and "
                                      "--take-over in holdfastd(8)");
    return host_need_standard_setup(ret_node);
}

static int take_over(struct take_over *t)
{
    RETURN_IF_FAILED(check_machine(&t->node));
    t->cli->tls_dir = t->node.tls;
    RETURN_IF_FAILED(cli_load_tls(t->cli));
    RETURN_IF_FAILED(host_data_swap_begun() ? resume(t) : prepare(t));
    return finish(t);
}

int cli_cluster_take_over(struct cli *cli, const struct cli_options *options, int n, char **words)
{
    struct take_over t = {.cli = cli, .opt = &options->setup};
    (void)words;
    if (n != 1)
        return cli_fail(EXIT_USAGE, "cluster take-over takes no arguments");
    t.ports = json_object();
    int code = take_over(&t);
    if (t.report != NULL)
        query_nodes_free(t.report);
    cli->tls_dir = NULL; /* Borrowed from t.node, which is freed next. */
    json_decref(t.ports);
    host_node_deinit(&t.node);
    return code;
}
