/* Founding: who has only the first entry takes part in a first election when all first members do.
 *
 * A majority would be enough for Raft, but not to know that the cluster is new: two nodes of three
 * whose disks were lost look like two that were never started, and would found an empty cluster
 * beside the third one's data.  So a node that has nothing votes for another one that has nothing,
 * and counts votes, only when each first member has asked it for a vote and had nothing either.
 * Whoever asks and has more shows that the cluster has been founded: then a vote is a vote. */
#include "raftstore/replica/replica_impl.h"

/* It has never taken part: no vote in a later term than the first entry's, and no other entry. */
static bool found_is_blank(const struct replica *r)
{
    return r->snapshot_index == 0 && log_last(&r->log) == 1 && r->core.current_term <= 1;
}

static const struct raft_server *found_missing(const struct replica *r, unsigned *from)
{
    const struct raft_configuration *c = &r->core.configuration;
    while (*from < c->n) {
        const struct raft_server *s = &c->servers[(*from)++];
        bool founds = s->id == r->config.id || s->role != RAFT_VOTER;
        for (unsigned i = 0; i < r->n_peers && !founds; i++)
            founds = r->peers[i].id == s->id && r->peers[i].founds;
        if (!founds)
            return s;
    }
    return NULL;
}

bool found_waits(const struct replica *r)
{
    unsigned from = 0;
    return r->config.found_by_all && found_is_blank(r) && r->leader_id == 0 &&
           found_missing(r, &from) != NULL;
}

bool found_asked(struct replica *r, uint64_t from, const struct raft_request_vote *m)
{
    /* Who has been elected, or has voted, asks for a term above the second. */
    if (!found_is_blank(r) || m->last_log_index > 1 || m->term > 2)
        return true;
    struct peer *p = replica_member(r, from) != NULL ? replica_peer(r, from) : NULL;
    if (p != NULL)
        p->founds = true;
    return !found_waits(r);
}

unsigned replica_founders_missing(const struct replica *r, uint64_t *ret_ids, unsigned max)
{
    const struct raft_server *s;
    unsigned from = 0, n = 0;
    if (!found_waits(r))
        return 0;
    while (n < max && (s = found_missing(r, &from)) != NULL)
        ret_ids[n++] = s->id;
    return n;
}
