/* Why a node can't do its work, and what to do about it: for its log, /readyz and `holdfast status`.
 *
 * What is known is what this node sees: which members it can't reach and why, what they say of it, and
 * whether its options agree with what the cluster has recorded. */
#include "raftstore/node/node_internal.h"

#include "raftstore/base/log.h"

#include <stdio.h>
#include <string.h>

#define TELL_AGAIN_MS 60000 /* Other details of the same kind are logged only then. */
#define CLOCK_OFF_MS  10000
#define SILENCE_MS    3000 /* Beside some elections; a voter that lives has answered one by then. */

static const struct raft_server *server_of(const struct node *n, uint64_t id)
{
    const struct raft_configuration *c = replica_members(n->replica);
    for (unsigned i = 0; i < c->n; i++)
        if (c->servers[i].id == id)
            return &c->servers[i];
    return NULL;
}

/* A process that stands still keeps its connections: the kernel acknowledges what it does not read. */
static bool hangs(const struct node *n, uint64_t id)
{
    uint64_t election_ms =
        n->config.election_timeout_ms != 0 ? n->config.election_timeout_ms : NODE_ELECTION_MS;
    if (n->search_ms == 0 || n->peers == NULL || !peers_is_up(n->peers, id) ||
        uv_now(n->config.loop) < n->search_ms + SILENCE_MS + 8 * election_ms)
        return false;
    struct peers_trouble trouble = peers_trouble(n->peers, id);
    return !trouble.silent && trouble.heard_ms < n->search_ms;
}

/* Append "node 3 at c:7000 (connection refused)". */
static void add_node(const struct node *n, const struct raft_server *s, struct node_reason *r)
{
    char address[300];
    size_t used = strlen(r->why);
    struct peers_trouble trouble = {.why = ""};
    if (n->peers != NULL)
        trouble = peers_trouble(n->peers, s->id);
    const char *why = hangs(n, s->id) ? "connected, but says nothing: restart it" : trouble.why;
    int why_size = (int)strcspn(why, "("); /* What to do follows for all of them. */
    while (why_size > 0 && why[why_size - 1] == ' ')
        why_size--;
    r->refused = r->refused || trouble.refused;
    node_raft_address(s->address, address, sizeof address);
    (void)snprintf(r->why + used, sizeof r->why - used, "%snode %llu at %s%s%.*s%s",
                   r->n_nodes++ > 0 ? ", " : "", (unsigned long long)s->id, address,
                   why_size > 0 ? " (" : "", why_size, why, why_size > 0 ? ")" : "");
}

/* Starting it anew does not help where one node refuses the other. */
static bool add_misfit(struct node_reason *r)
{
    if (r->refused)
        (void)snprintf(r->remedy, sizeof r->remedy,
                       "do the --member options, the data directory and the certificate belong to "
                       "one cluster, on both nodes?");
    return r->refused;
}

static bool is_founding(const struct node *n, struct node_reason *r)
{
    uint64_t ids[NODE_MEMBERS_MAX];
    unsigned n_missing = replica_founders_missing(n->replica, ids, NODE_MEMBERS_MAX);
    if (n_missing == 0)
        return false;
    r->kind = NODE_REASON_FOUNDING;
    (void)snprintf(r->why, sizeof r->why, "a new cluster waits for ");
    for (unsigned i = 0; i < n_missing; i++)
        add_node(n, server_of(n, ids[i]), r);
    if (add_misfit(r))
        return true;
    (void)snprintf(r->remedy, sizeof r->remedy,
                   "all %u first members found a cluster together: start them; if this cluster is "
                   "not new, this node's data is missing: see Replace a damaged node in the manual",
                   replica_members(n->replica)->n);
    return true;
}

uint64_t node_removed_by(const struct node *n)
{
    const struct raft_configuration *c = replica_members(n->replica);
    uint64_t leader_id = replica_view(n->replica).leader_id;
    for (unsigned i = 0; i < c->n && n->peers != NULL; i++) {
        uint64_t id = c->servers[i].id;
        if ((leader_id == 0 || leader_id == id) && peers_trouble(n->peers, id).stranger)
            return id;
    }
    return 0;
}

static bool is_removed(const struct node *n, struct node_reason *r)
{
    uint64_t by = node_removed_by(n);
    if (by == 0)
        return false;
    r->kind = NODE_REASON_REMOVED;
    (void)snprintf(r->why, sizeof r->why, "node %llu says that this node is no member any more",
                   (unsigned long long)by);
    (void)snprintf(r->remedy, sizeof r->remedy,
                   "stop it; to use the machine again, give it a new id, an empty directory and "
                   "--join, and add it");
    return true;
}

static bool is_elsewhere(const struct node *n, struct node_reason *r)
{
    const struct raft_server *s = server_of(n, n->config.id);
    if (s == NULL || strcmp(s->address, n->address) == 0)
        return false;
    r->kind = NODE_REASON_ELSEWHERE;
    (void)snprintf(r->why, sizeof r->why, "the others look for this node at %.100s, not at %.100s",
                   s->address, n->address);
    (void)snprintf(r->remedy, sizeof r->remedy, "holdfast member move %llu=%.200s",
                   (unsigned long long)n->config.id, n->address);
    return true;
}

/* The voters that this node can't talk with. */
static void explain_search(const struct node *n, struct node_reason *r)
{
    const struct raft_configuration *c = replica_members(n->replica);
    unsigned voters = 0, there = 0, deaf = 0;
    r->kind = NODE_REASON_LEADERLESS;
    (void)snprintf(r->why, sizeof r->why, "no leader is known; out of reach: ");
    for (unsigned i = 0; i < c->n; i++) {
        const struct raft_server *s = &c->servers[i];
        bool up = s->id == n->config.id ||
                  (n->peers != NULL && peers_is_up(n->peers, s->id) && !hangs(n, s->id));
        if (s->role != RAFT_VOTER)
            continue;
        voters++;
        there += up ? 1 : 0;
        deaf += up && s->id != n->config.id && peers_trouble(n->peers, s->id).silent ? 1 : 0;
        if (!up)
            add_node(n, s, r);
    }
    if (there <= voters / 2 && add_misfit(r)) {
        return;
    } else if (there <= voters / 2) {
        (void)snprintf(r->remedy, sizeof r->remedy,
                       "%u of %u voters are needed: start them; if they are gone for good, see "
                       "Restore in the manual",
                       voters / 2 + 1, voters);
    } else if (deaf > 0 && there - deaf <= voters / 2) {
        (void)snprintf(r->why, sizeof r->why,
                       "no leader is known: %u of the other voters don't connect to this node",
                       deaf);
        (void)snprintf(r->remedy, sizeof r->remedy, "can they reach %.200s?", n->raft_address);
    } else {
        (void)snprintf(r->why, sizeof r->why, "no leader is known: an election is under way");
    }
}

static void explain(const struct node *n, struct node_reason *r)
{
    const char *why = node_unready(n);
    if (why == NULL)
        return;
    if (node_is_alive(n) && is_removed(n, r))
        return;
    if (!node_is_alive(n) || n->install.installing || replica_view(n->replica).leader_id != 0) {
        r->kind = NODE_REASON_OTHER;
        (void)snprintf(r->why, sizeof r->why, "%s", why);
    } else if (replica_members(n->replica)->n == 0) {
        r->kind = NODE_REASON_JOINING;
        (void)snprintf(r->why, sizeof r->why, "no leader is known: it waits to be added");
        (void)snprintf(r->remedy, sizeof r->remedy, "holdfast member add %llu=%.200s",
                       (unsigned long long)n->config.id, n->address);
    } else if (!is_founding(n, r) && !is_elsewhere(n, r)) {
        explain_search(n, r);
    }
}

const char *node_reason(struct node *n)
{
    struct node_reason r = {0};
    explain(n, &r);
    (void)snprintf(n->reason, sizeof n->reason, "%s%s%s", r.why, r.remedy[0] != '\0' ? "; " : "",
                   r.remedy);
    return n->reason;
}

/* The members as the options name them, beside those that count. */
static void compare_options(const struct node *n)
{
    for (unsigned i = 0; i < n->config.n_members; i++) {
        const struct node_member *m = &n->config.members[i];
        const struct raft_server *s = server_of(n, m->id);
        char text[NODE_ADDRESS_BYTES];
        node_member_text(m, text, sizeof text);
        if (s == NULL || strcmp(s->address, text) == 0)
            continue;
        LOG_WARN("--member is not what the cluster has recorded, which counts",
                 "node=%llu option=%s recorded=%s remedy=\"holdfast member move, or the option\"",
                 (unsigned long long)m->id, log_quote(bytes_str(text)),
                 log_quote(bytes_str(s->address)));
    }
}

/* Most others agree on another time: then it is ours that is wrong.  Leases don't depend on it, but
 * certificates do, and the fencing tokens of a new leader begin there. */
static void compare_clocks(struct node *n)
{
    const struct raft_configuration *c = replica_members(n->replica);
    unsigned n_off = 0;
    int64_t ahead_ms = 0;
    for (unsigned i = 0; i < c->n && n->peers != NULL; i++) {
        int64_t ms = peers_trouble(n->peers, c->servers[i].id).ahead_ms;
        if (ms <= CLOCK_OFF_MS && ms >= -CLOCK_OFF_MS)
            continue;
        n_off++;
        ahead_ms = ms;
    }
    bool off = 2 * n_off > c->n;
    if (off == n->clock_off)
        return;
    n->clock_off = off;
    if (off)
        LOG_WARN("this machine's clock is off",
                 "seconds=%lld remedy=\"set it, and keep it right by NTP: certificates and fencing "
                 "tokens need it\"",
                 (long long)(-ahead_ms / 1000));
    else
        LOG_WARN("this machine's clock is right again", "node=%llu",
                 (unsigned long long)n->config.id);
}

void node_reason_sweep(struct node *n)
{
    struct node_reason r = {0};
    uint64_t now_ms = uv_now(n->config.loop);
    compare_clocks(n);
    if (replica_view(n->replica).state != RAFT_CANDIDATE)
        n->search_ms = 0;
    else if (n->search_ms == 0)
        n->search_ms = now_ms;
    explain(n, &r);
    if (r.kind == NODE_REASON_NONE && !n->options_compared) {
        n->options_compared = true;
        compare_options(n);
    }
    bool lasts = r.kind == n->reason_kind; /* An election is over by the next sweep. */
    n->reason_kind = r.kind;
    if (!lasts || (r.kind == NODE_REASON_NONE && n->reason_told.kind == NODE_REASON_NONE))
        return;
    if (r.kind == n->reason_told.kind && r.n_nodes == n->reason_told.n_nodes &&
        (strcmp(r.why, n->reason_told.why) == 0 || now_ms - n->reason_told_ms < TELL_AGAIN_MS))
        return;
    if (r.kind == NODE_REASON_NONE)
        LOG_WARN("this node works again", "node=%llu", (unsigned long long)n->config.id);
    else
        LOG_WARN("this node can't work", "why=%s remedy=%s", log_quote(bytes_str(r.why)),
                 log_quote(bytes_str(r.remedy)));
    n->reason_told = r;
    n->reason_told_ms = now_ms;
}
