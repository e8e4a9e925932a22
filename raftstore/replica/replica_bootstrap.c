/* Delays the first election of a new cluster until all initial members take part.
 *
 * A quorum suffices for Raft, but does not prove that the cluster is new: two of three nodes that
 * lost their disks look like nodes that never started, and would bootstrap an empty cluster despite
 * the third node's data. A node or log is called blank if it has only the bootstrap entry. A blank
 * node votes for a blank candidate, and counts votes, only after every initial member has requested
 * a vote with a blank log. A candidate with a longer log proves that the cluster exists, and normal
 * voting applies.
 *
 * The wait uses pre-votes, so no term changes, and a restart can still correct the member list.
 * --bootstrap disables it on one node.  If all initial members lose their disks, no node can
 * detect that, and they form a new cluster unless they run with --join. */
#include "raftstore/replica/replica_impl.h"

/* Return true if this node has only the bootstrap entry and has never voted in a later term. */
static bool bootstrap_is_blank(const struct replica *r)
{
    return r->snapshot.index == 0 && log_last(&r->log) == 1 && r->core.current_term <= 1;
}

static const struct raft_server *bootstrap_next_missing(const struct replica *r, unsigned *from)
{
    const struct raft_configuration *c = &r->core.configuration;
    while (*from < c->n) {
        const struct raft_server *s = &c->servers[(*from)++];
        bool is_blank = s->id == r->config.id || s->role != RAFT_VOTER;
        for (unsigned i = 0; i < r->n_peers && !is_blank; i++)
            is_blank = r->peers[i].id == s->id && r->peers[i].is_blank;
        if (!is_blank)
            return s;
    }
    return NULL;
}

bool bootstrap_is_waiting(const struct replica *r)
{
    unsigned from = 0;
    return r->config.bootstrap_needs_all && bootstrap_is_blank(r) && r->leader_id == 0 &&
           bootstrap_next_missing(r, &from) != NULL;
}

bool bootstrap_on_vote_request(struct replica *r, uint64_t from, const struct raft_request_vote *m)
{
    /* Vote normally if either node shows that the cluster already exists. A candidate that has been
     * elected or has voted before requests a term above 2. */
    if (!bootstrap_is_blank(r) || m->last_log_index > 1 || m->term > 2)
        return true;
    struct peer *p = replica_member(r, from) != NULL ? replica_peer(r, from) : NULL;
    if (p != NULL)
        p->is_blank = true;
    return !bootstrap_is_waiting(r);
}

unsigned replica_bootstrap_missing(const struct replica *r, uint64_t *ret_ids, unsigned max)
{
    const struct raft_server *s;
    unsigned from = 0, n = 0;
    if (!bootstrap_is_waiting(r))
        return 0;
    while (n < max && (s = bootstrap_next_missing(r, &from)) != NULL)
        ret_ids[n++] = s->id;
    return n;
}
