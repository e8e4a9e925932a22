/* The leader closes the lapsed sessions that lock_stale_sessions() selects, which frees their quota.
 *
 * It proposes an ordinary SESSION_CLOSE, so this needs no feature level.  That command is
 * unconditional: after a keepalive that resumes the session, it would release locks on which the
 * client relies again.  The leader therefore skips a session that is named by a command in its
 * queue or in the unapplied part of its log.  Any other keepalive is ordered after the close, and
 * fails.  A later leader that has the close in its log has the same entries before it. */
#include "raftstore/replica/replica_impl.h"

#include "raftstore/replica/translate.h"

#define SEARCH_INTERVAL_NS (250 * NS_PER_MS)
#define CLOSES_MAX         256u /* For each search. */

struct stale_sessions {
    uint64_t ids[CLOSES_MAX];
    unsigned n;
};

/* Remove the session that a pending command can resume, or already closes. */
static void spare_session_of(struct stale_sessions *stale, struct bytes command)
{
    struct lock_command c;
    if (!translate_parse_plain(command, &c)) {
        /* The session is unknown.  This is rare: normally the leader's change of the quotas. */
        stale->n = 0;
        return;
    }
    uint64_t id = c.op == LOCK_OP_SESSION_OPEN ? lock_session_of_retry(&c) : c.session_id;
    for (unsigned i = 0; i < stale->n; i++) {
        if (stale->ids[i] == id)
            stale->ids[i] = stale->ids[--stale->n];
    }
}

static void spare_sessions_of_entry(struct stale_sessions *stale, struct bytes entry)
{
    struct entry_reader reader;
    struct entry_command c;
    int rv = entry_open(&reader, entry) ? 1 : -1;
    while (rv == 1 && (rv = entry_next(&reader, &c)) == 1)
        spare_session_of(stale, c.command);
    if (rv < 0)
        stale->n = 0;
}

static void spare_pending_sessions(const struct replica *r, struct stale_sessions *stale)
{
    for (uint64_t i = r->applied + 1; i <= log_last(&r->log) && stale->n > 0; i++) {
        const struct log_entry *e = log_get(&r->log, i);
        if (e->type == RAFT_COMMAND)
            spare_sessions_of_entry(stale, e->data);
    }
    for (size_t i = 0, at = r->queue.bytes_head; i < r->queue.n && stale->n > 0; i++) {
        size_t size = r->queue.ring[(r->queue.head + i) & (r->queue.n_alloc - 1)].size_bytes;
        spare_session_of(stale, bytes_of(r->queue.bytes.data + at, size));
        at += size;
    }
}

static void propose_close(struct replica *r, uint64_t session_id)
{
    Hf__Command command = HF__COMMAND__INIT;
    struct buf packed = BUF_INIT;
    command.op = LOCK_OP_SESSION_CLOSE;
    command.session_id = session_id;
    pack_add(&packed, &command.base);
    propose_add_own(r, buf_bytes(&packed));
    buf_deinit(&packed);
}

uint64_t lapsed_wake_ns(const struct replica *r)
{
    uint64_t n_lapsed = r->state == RAFT_LEADER && r->ready ? lock_counts(r->table).lapsed : 0;
    if (n_lapsed == 0)
        return UINT64_MAX;
    /* A new job can start as soon as its predecessor's lock looks released. */
    return n_lapsed > r->lead.n_lapsed ? r->now_ns : r->lead.lapsed_search_ns;
}

void lapsed_flush(struct replica *r)
{
    struct stale_sessions stale;
    bool is_due = lapsed_wake_ns(r) <= r->now_ns;
    r->lead.n_lapsed = lock_counts(r->table).lapsed;
    if (!is_due)
        return;
    r->lead.lapsed_search_ns = r->now_ns + SEARCH_INTERVAL_NS;
    stale.n = lock_stale_sessions(r->table, propose_cluster_now_ns(r, r->now_ns),
                                  &r->lead.lapsed_cursor, stale.ids, CLOSES_MAX);
    spare_pending_sessions(r, &stale);
    for (unsigned i = 0; i < stale.n; i++)
        propose_close(r, stale.ids[i]);
}
