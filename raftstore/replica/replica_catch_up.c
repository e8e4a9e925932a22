/* Brings a follower's log up to date: sends each entry once, and repairs a follower that has lost
 * entries after acknowledging them. */
#include "raftstore/replica/replica_impl.h"

#include "raftstore/replica/libraft_fields.h"

static void repair(struct replica *r, struct peer *p, uint64_t match, uint64_t last)
{
    p->lost_index = match;
    r->metrics.followers_reverted++;
    replica_log_line(r, LOG_LEVEL_ERROR,
                     "a follower has lost log entries that it had stored; sending them again",
                     "peer=%llu stored=%llu left=%llu remedy=\"never revert a node's disk, and "
                     "check that the disk "
                     "honors syncs\"",
                     (unsigned long long)p->id, (unsigned long long)match,
                     (unsigned long long)last);
    if (!libraft_forget_progress(&r->core, p->id, last + 1))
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
