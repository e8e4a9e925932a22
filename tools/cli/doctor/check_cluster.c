/* Cluster checks of `holdfast doctor`: node health, connectivity, clocks and membership. */
#include "tools/cli/doctor/doctor.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define CLOCK_MS   10000 /* A larger difference between two hosts' clocks is reported. */
#define SETTLED_MS 5000  /* Uptime after which nodes should be connected to each other. */

/* Return the HOST part of HOST:PORT.  The caller frees it. */
static char *host_of(const char *address)
{
    const char *colon = strrchr(address, ':');
    return xasprintf("%.*s", (int)(colon != NULL ? colon - address : (long)strlen(address)),
                     address);
}

/* Probe an unresponsive node's address and return a suitable remedy.  The caller frees it. */
static char *remedy_for_address(const char *address, bool is_here)
{
    char *host = host_of(address), *text;
    enum probe_result result =
        is_here ? PROBE_REFUSED : probe_finish(probe_address(address), NULL, NULL);
    switch (result) {
    case PROBE_NO_NAME:
        text = xasprintf("the name %s does not resolve: add it to DNS or /etc/hosts, and check "
                         "with: getent hosts %s",
                         host, host);
        break;
    case PROBE_SILENT:
        text =
            xasprintf("%s is off or unreachable, or a firewall drops packets to port %s: ping %s",
                      host, strrchr(address, ':') + 1, host);
        break;
    case PROBE_REFUSED:
        text = xasprintf("%s%s: systemctl start holdfastd; if it fails again, see: journalctl -u "
                         "holdfastd -n 20",
                         is_here ? "here" : "on ", is_here ? "" : host);
        break;
    default:
        text = xasprintf("%s accepts connections but does not respond as a node; see: journalctl "
                         "-u holdfastd -n 20 (on %s)",
                         address, host);
        break;
    }
    free(host);
    return text;
}

/* ---- Problems that `status --check` also reports --------------------------------------------- */

static const struct node_report *find_node(const struct nodes_report *s, uint64_t id)
{
    for (unsigned i = 0; i < s->n; i++)
        if (s->nodes[i].id == id && id != 0)
            return &s->nodes[i];
    return NULL;
}

/* Return the remedy for a problem type.  The caller frees it. */
static char *remedy_of(const char *word, const char *host)
{
    static const char *const remedies[][2] = {
        {"majority",
         "start the unreachable nodes; if they are permanently lost, restore the "
         "cluster from a backup or the last node: docs/operations/disaster-recovery.md#restore"},
        {"leader", "open the Raft ports between the nodes, as listed in the findings below"},
        {"digests", "replace the node that differs: holdfast member replace OLDID "
                    "NEWID=RAFTHOST:PORT,CLIENTHOST:PORT"},
        {"old",
         "upgrade %s to the other nodes' version, then run there: systemctl restart holdfastd"},
        {"silent",
         "check whether %s is overloaded, and see its log: journalctl -u holdfastd -n 20"},
        {"leaderless", "see the node's log on %s: journalctl -u holdfastd -n 20"},
        {"lag", "the node should catch up automatically; if not, check the disk and load of %s"},
        {"certificate", "on %s: holdfast cert renew; see "
                        "docs/operations/security.md#renew-a-certificate"},
        {"disk", "free up disk space on %s"},
        {"forwarded", "open that port of %s to all clients, in its firewall and on the route"},
        {"versions", "install the newest version on all nodes, one at a time"},
    };
    for (unsigned i = 0; i < sizeof remedies / sizeof remedies[0]; i++) {
        const char *text = remedies[i][1], *gap = strstr(text, "%s");
        if (strcmp(remedies[i][0], word) != 0)
            continue;
        return gap != NULL ? xasprintf("%.*s%s%s", (int)(gap - text), text, host, gap + 2)
                           : xstrdup(text);
    }
    return xstrdup("see holdfast status");
}

/* Find the node that a problem refers to.  Without a quorum, an unreachable node may be known only
 * by the address that starts the problem's text. */
static const struct node_report *
find_subject(const struct nodes_report *s, const json_t *problem, const char *text)
{
    const struct node_report *node =
        find_node(s, (uint64_t)json_integer_value(json_object_get(problem, "node")));
    for (unsigned i = 0; node == NULL && i < s->n; i++)
        if (s->nodes[i].id == 0 &&
            strncmp(text, s->nodes[i].address, strlen(s->nodes[i].address)) == 0)
            node = &s->nodes[i];
    return node;
}

static bool is_self(const struct doctor_node *node, const char *address)
{
    const struct doctor_member *self = doctor_node_self(node);
    return self != NULL && strcmp(self->client, address) == 0;
}

/* Record the cluster's problems as findings.  @explained: a node has reported why it has no leader.
 */
static void take_problems(struct doctor *d,
                          const struct nodes_report *s,
                          const struct doctor_node *node,
                          bool explained)
{
    int64_t now_s = (int64_t)(clock_wall_ns(clock_system()) / NS_PER_S);
    json_t *problems = health_problems(s, now_s, NULL);
    for (size_t i = 0; i < json_array_size(problems); i++) {
        const json_t *p = json_array_get(problems, i);
        const char *word = json_string_value(json_object_get(p, "problem"));
        const char *text = json_string_value(json_object_get(p, "text"));
        if (explained && strncmp(word, "leader", strlen("leader")) == 0)
            continue; /* The prefix also matches "leaderless". */
        const struct node_report *about = find_subject(s, p, text);
        char *host = host_of(about != NULL ? about->address : "");
        doctor_report(d, word, xasprintf("In the cluster: %s", text),
                      strcmp(word, "away") == 0 && about != NULL
                          ? remedy_for_address(about->address, is_self(node, about->address))
                          : remedy_of(word, host));
        free(host);
    }
    json_decref(problems);
}

/* Record as findings the reasons that nodes give for not serving requests, which have the form
 * "CAUSE; REMEDY".
 *
 * Return: true if any was recorded. */
static bool take_reasons(struct doctor *d, const struct nodes_report *s)
{
    static const char leaderless[] = "no leader is known; ";
    bool reported = false;
    for (unsigned i = 0; i < s->n; i++) {
        const Hf__Status *status = s->nodes[i].status;
        const char *reason = status != NULL ? status->reason : "";
        size_t n = strncmp(reason, leaderless, strlen(leaderless)) == 0 ? strlen(leaderless) : 0;
        const char *remedy = strstr(reason + n, "; ");
        if (reason[0] == '\0' || (n > 0 && !s->majority))
            continue; /* A lost quorum is reported once, by take_problems(). */
        doctor_report(d, "node",
                      xasprintf("Node %" PRIu64 " reports: %.*s", status->node_id,
                                (int)(remedy != NULL ? remedy - reason : (long)strlen(reason)),
                                reason),
                      xstrdup(remedy != NULL ? remedy + 2 : "wait a moment and check again"));
        reported = true;
    }
    return reported;
}

/* ---- Connectivity between nodes -------------------------------------------------------------- */

static void check_views(struct doctor *d, const struct nodes_report *s)
{
    for (unsigned i = 0; i < s->n; i++) {
        const struct node_report *from = &s->nodes[i];
        for (size_t k = 0; from->reply != NULL && k < from->reply->n_members; k++) {
            const Hf__Member *m = from->reply->members[k];
            const struct node_report *to = find_node(s, m->node_id);
            if (m->level_known || from->status->level_newest == 0 || to == NULL ||
                to->status == NULL || from->status->uptime_ms < SETTLED_MS ||
                to->status->uptime_ms < SETTLED_MS)
                /* The two nodes are connected, `from` is too old to report connections, `to` is
                 * down, or one of them has just started. */
                continue;
            char *host = host_of(from->address);
            doctor_report(d, "unheard",
                          xasprintf("In the cluster: node %" PRIu64 " cannot reach node %" PRIu64
                                    " at %s, although both are running",
                                    from->id, m->node_id, m->raft_address),
                          xasprintf("allow connections from %s to that port; see the node's log: "
                                    "journalctl -u holdfastd -n 20",
                                    host));
            free(host);
        }
    }
}

/* ---- Clocks ---------------------------------------------------------------------------------- */

/* Return the milliseconds by which a node's clock is ahead of the local one.  The node read its
 * clock between the local times `begin_ms` and `end_ms`. */
static int64_t ahead_ms(const Hf__Status *status, int64_t begin_ms, int64_t end_ms)
{
    int64_t clock_ms = 0;
    for (size_t i = 0; i < status->n_metrics; i++)
        if (strcmp(status->metrics[i]->name, "wall_clock_ms") == 0)
            clock_ms = (int64_t)status->metrics[i]->value;
    return clock_ms == 0         ? 0 /* Older nodes do not report their clock. */
           : clock_ms < begin_ms ? clock_ms - begin_ms
           : clock_ms > end_ms   ? clock_ms - end_ms
                                 : 0;
}

static void
check_clocks(struct doctor *d, const struct nodes_report *s, int64_t begin_ms, int64_t end_ms)
{
    static const char remedy[] = "timedatectl set-ntp true; timedatectl timesync-status";
    unsigned n_off = 0, n_there = 0;
    for (unsigned i = 0; i < s->n; i++) {
        const Hf__Status *status = s->nodes[i].status;
        n_there += status != NULL;
        n_off += status != NULL && llabs(ahead_ms(status, begin_ms, end_ms)) > CLOCK_MS;
    }
    for (unsigned i = 0; i < s->n; i++) {
        const struct node_report *node = &s->nodes[i];
        int64_t ms = node->status != NULL ? ahead_ms(node->status, begin_ms, end_ms) : 0;
        char by[32], *host = host_of(node->address);
        /* If all nodes differ, the local clock is wrong. */
        bool ours = n_off == n_there && n_there > 1;
        if (llabs(ms) > CLOCK_MS)
            doctor_report(d, "clock",
                          ours ? xasprintf("This host's clock is %s %s those of all nodes",
                                           text_of_duration((uint64_t)llabs(ms), by),
                                           ms > 0 ? "behind" : "ahead of")
                               : xasprintf("The clock of node %" PRIu64 " is %s %s this host's",
                                           node->id, text_of_duration((uint64_t)llabs(ms), by),
                                           ms > 0 ? "ahead of" : "behind"),
                          ours ? xstrdup(remedy)
                               : xasprintf("on the host that is wrong (%s?): %s", host, remedy));
        free(host);
        if (llabs(ms) > CLOCK_MS && ours)
            return; /* Report the local clock only once. */
    }
}

/* ---- Membership of this host's node ---------------------------------------------------------- */

/* Find a member in the member list of the most up-to-date node. */
static const Hf__Member *find_member(const struct nodes_report *s, uint64_t id)
{
    const Hf__QueryReply *reply = health_best_node(s)->reply;
    for (size_t i = 0; reply != NULL && i < reply->n_members; i++)
        if (reply->members[i]->node_id == id)
            return reply->members[i];
    return NULL;
}

static void
check_membership(struct doctor *d, const struct nodes_report *s, const struct doctor_node *node)
{
    const struct doctor_member *self = doctor_node_self(node);
    const Hf__Member *known = find_member(s, node->id);
    if (self == NULL || health_best_node(s)->reply == NULL)
        return;
    if (known == NULL)
        doctor_report(
            d, "no-member",
            xasprintf("This host's node %" PRIu64 " is not a member of the cluster", node->id),
            xasprintf("holdfast member add %" PRIu64 "=%s,%s (node ids cannot be reused)", node->id,
                      self->raft, self->client));
    else if (strcmp(known->raft_address, self->raft) != 0 ||
             strcmp(known->client_address, self->client) != 0)
        doctor_report(
            d, "member-address",
            xasprintf("This host's node %" PRIu64
                      " is at %s,%s in its options, but the cluster has it at %s,%s",
                      node->id, self->raft, self->client, known->raft_address,
                      known->client_address),
            xasprintf("correct the option --member, or, if the options are right: holdfast member "
                      "move %" PRIu64 "=%s,%s",
                      node->id, self->raft, self->client));
}

/* ---- Running the checks ---------------------------------------------------------------------- */

/* When no node responds, probe each address to find out why. */
static void check_addresses(struct doctor *d, const char *cluster, const struct doctor_node *node)
{
    char *list = xstrdup(cluster != NULL ? cluster : ""), *rest = list, *address;
    while ((address = strsep(&rest, ",")) != NULL) {
        bool is_here = is_self(node, address);
        if (strchr(address, ':') != NULL && strncmp(address, "unix:", 5) != 0 &&
            (is_here || probe_finish(probe_address(address), NULL, NULL) != PROBE_FINE))
            doctor_report(d, "away", xasprintf("No node responds at %s", address),
                          remedy_for_address(address, is_here));
    }
    free(list);
}

/* Report a stopped member whose data directory is empty, because starting it might bootstrap a new
 * cluster.  A running node reports data loss itself. */
static void
check_loss(struct doctor *d, const struct nodes_report *s, const struct doctor_node *node)
{
    const struct node_report *own = find_node(s, node->id);
    if (own == NULL || own->status != NULL || !doctor_data_is_empty(node))
        return;
    doctor_report(
        d, "data-lost",
        xasprintf("The cluster has this host's node %" PRIu64
                  " as a member, but its data directory %s is empty",
                  node->id, node->data),
        xasprintf("if a disk is missing, mount it; if the data is lost, replace the node: holdfast "
                  "member replace %" PRIu64
                  " NEWID=RAFTHOST:PORT,CLIENTHOST:PORT; if the node has never run, start it",
                  node->id));
}

static void
report_unreachable(struct doctor *d, const char *message, const struct doctor_node *node)
{
    const char *why = strstr(message, ": ");
    bool wants_tls = strstr(message, "certificate") != NULL;
    doctor_report(
        d, "cluster",
        xasprintf("The cluster does not respond: %s", why != NULL ? why + 2 : message),
        xstrdup(wants_tls
                    ? "pass a certificate directory that you can read: holdfast doctor --tls DIR"
                    : "see the findings about the cluster's nodes"));
    check_addresses(d, d->cli->cluster, node);
}

void doctor_cluster(struct doctor *d, const struct doctor_node *node)
{
    struct nodes_report *s;
    int64_t begin_ms = (int64_t)(clock_wall_ns(clock_system()) / NS_PER_MS);
    free(cli_fail_quietly(true));
    int code = query_nodes_all(d->cli, "doctor", &s);
    char *message = cli_fail_quietly(false);
    if (code == EXIT_DONE) {
        int64_t end_ms = (int64_t)(clock_wall_ns(clock_system()) / NS_PER_MS);
        doctor_checked(d, xasprintf("the cluster of %u node%s", s->n, s->n == 1 ? "" : "s"));
        bool explained = take_reasons(d, s);
        take_problems(d, s, node, explained);
        check_views(d, s);
        check_clocks(d, s, begin_ms, end_ms);
        if (s->majority) /* Without a quorum the member list is unknown. */
            doctor_next_start(d, s);
        if (node->there) {
            check_membership(d, s, node);
            check_loss(d, s, node);
        }
        query_nodes_free(s);
    } else {
        report_unreachable(d, message, node);
    }
    free(message);
}
