/* Brings a follower's log up to date: sends each entry once, and repairs a follower that has lost
 * entries after acknowledging them. */
#include "raftstore/replica/replica_impl.h"

/* The layout of libraft's private record of a follower, whose match index no function can lower. */
struct core_progress {
    uint16_t state; /* 0: probing for the end of the follower's log. */
    uint16_t other[3];
    uint64_t next_index, match_index;
    uint64_t times_and_snapshot[4];
};

/* Make libraft forget what a follower has stored, which is always safe.
 * Return: false if libraft's records do not have the expected layout. */
static bool forget_progress(struct replica *r, uint64_t id, uint64_t next_index)
{
    struct core_progress *all = (struct core_progress *)r->core.leader_state.progress;
    const struct raft_configuration *c = &r->core.configuration;
    for (unsigned i = 0; i < c->n; i++) {
        raft_index match = 0;
        if (raft_match_index(&r->core, c->servers[i].id, &match) != 0 ||
            all[i].match_index != match)
            return false;
    }
    struct core_progress *p = &all[replica_member(r, id) - c->servers];
    p->state = 0;
    p->match_index = 0;
    p->next_index = next_index;
    return true;
}

static void repair(struct replica *r, struct peer *p, uint64_t match, uint64_t last)
{
    p->lost_index = match;
    r->figures.followers_reverted++;
    replica_log_line(r, LOG_LEVEL_ERROR,
                     "a follower has lost log entries that it had stored; sending them again",
                     "peer=%llu stored=%llu left=%llu remedy=\"never revert a node's disk, and "
                     "check that the disk "
                     "honors syncs\"",
                     (unsigned long long)p->id, (unsigned long long)match,
                     (unsigned long long)last);
    if (!forget_progress(r, p->id, last + 1))
        replica_fatal(r,
                      "cannot repair node %llu with this build of libraft: install version 0.22.1",
                      (unsigned long long)p->id);
}

void catch_up_on_result(struct replica *r,
                        uint64_t from,
                        const struct raft_append_entries_result *m)
{
    struct peer *p = replica_peer(r, from);
    raft_index match = 0;
    if (p == NULL || raft_match_index(&r->core, from, &match) != 0)
        return;
    p->rejects = m->rejected != 0;
    if (p->rejects)
        p->sent_index = 0;
    else if (m->last_log_index >= p->lost_index)
        p->lost_index = 0;
    /* One rejection of a stored entry can be a late message, but an unbroken series cannot. */
    if (!p->rejects || m->last_log_index >= match || snapshot_is_inflight(r, from)) {
        p->n_denials = 0;
    } else if (p->n_denials++ == 0) {
        p->denied_ns = r->now_ns;
    } else if (p->n_denials > 3 && r->now_ns - p->denied_ns >= replica_election_ms(r) * NS_PER_MS) {
        p->n_denials = 0;
        repair(r, p, match, m->last_log_index);
    }
}

void catch_up_trim(struct replica *r, struct peer *p, struct raft_append_entries *m)
{
    /* Entries are wasted until the end of the follower's log has been found. */
    if (p->rejects || replica_is_gathering(r))
        m->n_entries = 0;
    if (m->n_entries == 0)
        return;
    /* libraft repeats unacknowledged entries in every probe.  The connection still has them, or else
     * the follower rejects this message. */
    uint64_t last = m->prev_log_index + m->n_entries;
    uint64_t sent = p->sent_index < last ? p->sent_index : last;
    const struct log_entry *e = sent > m->prev_log_index ? log_get(&r->log, sent) : NULL;
    if (e != NULL) {
        m->prev_log_index = sent;
        m->prev_log_term = e->term;
        m->n_entries = (unsigned)(last - sent);
    }
    if (last > p->sent_index)
        p->sent_index = last;
}

void catch_up_reset(struct replica *r)
{
    for (struct peer *p = r->peers; p < r->peers + r->n_peers; p++) {
        p->sent_index = p->lost_index = 0;
        p->n_denials = 0;
        p->rejects = p->needs_log = false;
    }
}
