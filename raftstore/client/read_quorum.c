/* Plans and confirms reads that take one round trip. See read_quorum.h.
 *
 * Only a leader that has applied an entry of its own term, and everything committed, responds
 * without confirmation.  Voters are identified by cluster id and incarnation, so a wiped node, a
 * node of another cluster and a second address of one node confirm nothing.  Frames that arrive
 * behind an unconfirmed response wait for it, so a caller never receives a response that is
 * older than an event or result on the same connection.
 *
 * A read uses ReadIndex if too few voters respond, if the leader may reach them sooner, or if
 * the confirmation is late.  So does a read through a mount's proxy or one that the policy
 * denies, because a denial must be based on confirmed state.  When many clients read, one round
 * for all costs less CPU than a probe from each. */
#include "raftstore/client/internal.h"

#include "raftstore/wire/frame.h"

#include <assert.h>
#include <endian.h>

/* A voter is probed only if its round trip is at most a quarter longer than the leader's, plus this
 * allowance for scheduling. ReadIndex may be faster than waiting for a more distant voter. */
#define NEAR_NS (200 * NS_PER_US)
/* A confirmation is late this long, plus one round trip, after the leader's response. */
#define LATE_NS (2 * NS_PER_MS)
/* The limit of that round trip.  A measurement can include a pause of the client, and the responses
 * to keepalives wait behind the read. */
#define LATE_RTT_MAX_NS (100 * NS_PER_MS)
/* Initial interval between measurements of all nodes while too few voters are usable. */
#define SURVEY_NS            (25 * NS_PER_MS)
#define SURVEY_DOUBLINGS_MAX 7u

static uint64_t now_boot(const struct client *c)
{
    return clock_boot_ns(c->config.clock);
}

/* Return false if the message lists no voter or is invalid. */
static bool parse_voters(const Hf__ReadQuorum *m, struct read_voters *ret)
{
    ret->n = 0;
    if (m == NULL || m->term == 0 || m->voter_keys.len % sizeof ret->keys[0] != 0 ||
        m->voter_keys.len == 0 || m->voter_keys.len > sizeof ret->keys)
        return false;
    ret->term = m->term;
    ret->n = (unsigned)(m->voter_keys.len / sizeof ret->keys[0]);
    memcpy(ret->keys, m->voter_keys.data, m->voter_keys.len);
    for (unsigned i = 0; i < ret->n; i++)
        ret->keys[i] = le64toh(ret->keys[i]);
    return true;
}

/* Return the number of voters that form a quorum together with the leader. */
static unsigned n_needed(const struct read_voters *v)
{
    return (v->n + 1) / 2;
}

/* Return true if the node last reported that it is voter `i` and in the leader's term. */
static bool agrees(const struct read_probe *probe, const struct read_voters *v, unsigned i)
{
    return v->keys[i] != 0 && probe->voter_key == v->keys[i] && probe->term == v->term;
}

/* ---- Probes ---- */

static bool can_probe(const struct client_peer *p)
{
    return p->greeted && p->probe.supported;
}

static void measure(struct read_probe *probe, uint64_t sent_ns, uint64_t now)
{
    uint64_t sample = now - sent_ns + 1, rtt = probe->rtt_ns;
    if (rtt == 0 || (sample < rtt && now - probe->measured_ns >= SURVEY_NS))
        probe->rtt_ns = sample;
    else /* The cap keeps a single stall from disqualifying the node. */
        probe->rtt_ns = (7 * rtt + (sample < 4 * rtt ? sample : 4 * rtt) + 7) / 8;
    probe->measured_ns = now;
}

/* Return the expected round-trip time, which keeps growing while the node does not respond. */
static uint64_t expected_ns(const struct read_probe *probe, uint64_t now)
{
    uint64_t waited = probe->timed_id != 0 ? now - probe->timed_ns : 0;
    return waited > probe->rtt_ns ? waited : probe->rtt_ns;
}

/* Probe a node, unless a probe for it is still waiting to be written. */
static void send_probe(struct client_peer *p, uint64_t now)
{
    struct client *c = p->client;
    Hf__Ping body = HF__PING__INIT;
    Hf__ClientFrame frame = HF__CLIENT_FRAME__INIT;
    if (c->read_quorum.unwritten_id == 0)
        c->read_quorum.unwritten_id = c->id_next++;
    if (p->probe.sent_id == c->read_quorum.unwritten_id)
        return;
    frame.id = p->probe.sent_id = c->read_quorum.unwritten_id;
    frame.body_case = HF__CLIENT_FRAME__BODY_PING;
    frame.ping = &body;
    pack_add_frame(client_conn_out(p->conn), &frame.base);
    if (p->probe.timed_id == 0) {
        p->probe.timed_id = frame.id;
        p->probe.timed_ns = now;
    }
}

/* Measure all nodes again, because those that were slow or in another term may have recovered. */
static void survey(struct client *c, uint64_t now)
{
    struct read_quorum *rq = &c->read_quorum;
    if (now < rq->survey_ns)
        return;
    rq->survey_ns = now + (SURVEY_NS << rq->n_surveys);
    rq->n_surveys += rq->n_surveys < SURVEY_DOUBLINGS_MAX;
    for (unsigned i = 0; i < c->route.n_peers; i++) {
        struct client_peer *p = c->route.peers[i];
        if (can_probe(p) && p->probe.timed_id == 0)
            send_probe(p, now);
    }
}

/* Return the cost of confirming a read through a near voter. An unwritten probe can be shared for
 * free. Otherwise low ids are cheaper, because the followers with the highest ids may sync their
 * logs on the event loop (replica_may_stall()). */
static uint64_t cost(const struct client_peer *p)
{
    return p->probe.sent_id == p->client->read_quorum.unwritten_id ? 0 : p->node_id;
}

/* Probe the nearest voters that form a quorum with the leader.
 * Return: false, with nothing sent, if too few are usable. */
static bool probe_nearest(struct client *c, const struct client_peer *leader, uint64_t now)
{
    const struct read_voters *v = &c->read_quorum.voters;
    struct client_peer
        *near[READ_QUORUM_VOTERS_MAX]; /* One for each usable voter, cheapest first. */
    uint64_t limit = leader->probe.rtt_ns + leader->probe.rtt_ns / 4 + NEAR_NS;
    unsigned n = 0;
    for (unsigned i = 0; i < v->n; i++) {
        for (unsigned j = 0; j < c->route.n_peers; j++) {
            struct client_peer *p = c->route.peers[j];
            if (!can_probe(p) || !agrees(&p->probe, v, i) || expected_ns(&p->probe, now) > limit)
                continue;
            unsigned at = n++;
            for (; at > 0 && cost(near[at - 1]) > cost(p); at--)
                near[at] = near[at - 1];
            near[at] = p;
            break;
        }
    }
    if (n < n_needed(v))
        return false;
    for (unsigned i = 0; i < n && i < n_needed(v); i++)
        send_probe(near[i], now);
    return true;
}

Hf__ClientFrame__ReadMode
read_quorum_begin(struct client *c, struct client_peer *p, struct read_attempt *attempt)
{
    struct read_quorum *rq = &c->read_quorum;
    if (p != c->route.primary || !can_probe(p))
        return HF__CLIENT_FRAME__READ_MODE__PLAIN;
    bool knows_voters = rq->voters_serial == p->serial;
    if (attempt->fell_back || (knows_voters && rq->voters.n == 0))
        return HF__CLIENT_FRAME__READ_MODE__WITH_VOTERS;
    uint64_t now = now_boot(c);
    unsigned n_others = 0;
    for (unsigned i = 0; i < c->route.n_peers; i++) {
        struct client_peer *other = c->route.peers[i];
        if (other == p || !can_probe(other))
            continue;
        n_others++;
        if (!knows_voters || other->probe.sent_id == 0)
            send_probe(other, now);
    }
    if (n_others == 0)
        return HF__CLIENT_FRAME__READ_MODE__PLAIN;
    if (knows_voters && !probe_nearest(c, p, now)) {
        survey(c, now);
        return HF__CLIENT_FRAME__READ_MODE__WITH_VOTERS;
    }
    attempt->probe_id = rq->unwritten_id;
    attempt->sent_ns = now;
    return HF__CLIENT_FRAME__READ_MODE__UNCONFIRMED;
}

/* ---- Confirmation ---- */

static bool is_unconfirmed(const Hf__NodeFrame *frame)
{
    return frame->quorum != NULL && frame->quorum->unconfirmed;
}

bool read_quorum_accepts(const struct client *c,
                         const struct read_attempt *attempt,
                         const Hf__NodeFrame *frame)
{
    struct read_voters v;
    unsigned n = 0;
    if (!is_unconfirmed(frame))
        return true;
    if (attempt->probe_id == 0 || !parse_voters(frame->quorum, &v))
        return false;
    /* Count voters, not connections, because a node may have several addresses. */
    for (unsigned i = 0; i < v.n; i++) {
        bool confirmed = false;
        for (unsigned j = 0; j < c->route.n_peers && !confirmed; j++) {
            const struct read_probe *probe = &c->route.peers[j]->probe;
            confirmed = probe->pong_id >= attempt->probe_id && agrees(probe, &v, i);
        }
        n += confirmed;
    }
    return n >= n_needed(&v);
}

/* ---- Deferred frames ----
 *
 * Callers rely on the order of a connection's frames: a response to a query is never older than an
 * event or result that was delivered before it. Later frames therefore queue behind a response that
 * awaits confirmation. */

static bool must_wait(struct client *c, const Hf__NodeFrame *frame)
{
    const struct read_attempt *attempt = is_unconfirmed(frame) ? requests_read(c, frame->id) : NULL;
    return attempt != NULL && !read_quorum_accepts(c, attempt, frame);
}

/* Return the node that sent the deferred frames, or NULL if its connection has ended. */
static struct client_peer *deferred_sender(const struct client *c)
{
    for (unsigned i = 0; i < c->route.n_peers; i++) {
        struct client_peer *p = c->route.peers[i];
        if (p->greeted && p->serial == c->read_quorum.deferred_serial)
            return p;
    }
    return NULL;
}

static void await_confirmation(struct client_peer *p)
{
    struct client *c = p->client;
    uint64_t rtt_ns = p->probe.rtt_ns < LATE_RTT_MAX_NS ? p->probe.rtt_ns : LATE_RTT_MAX_NS;
    boot_timer_set(&c->timers, &c->read_quorum.late, now_boot(c) + rtt_ns + LATE_NS);
}

/* Deliver the deferred frames up to the first response that must still wait.
 * @late: deliver all frames; request.c resends the queries that are not confirmed. */
static void deliver(struct client *c, bool late)
{
    struct read_quorum *rq = &c->read_quorum;
    struct client_peer *p = NULL;
    size_t at = 0, size;
    struct bytes body;
    if (rq->deferred.size == 0 || rq->delivering)
        return;
    rq->delivering = true;
    while (at < rq->deferred.size && (p = deferred_sender(c)) != NULL) {
        int rv = frame_parse(bytes_of(rq->deferred.data + at, rq->deferred.size - at), UINT32_MAX,
                             &body, &size);
        assert(rv > 0); /* This file has packed the frame. */
        (void)rv;
        arena_reset(&rq->arena);
        const Hf__NodeFrame *frame =
            (const Hf__NodeFrame *)pack_parse(&rq->arena, &hf__node_frame__descriptor, body);
        if (!late && must_wait(c, frame))
            break;
        at += size;
        client_on_frame(c, p, frame);
    }
    rq->delivering = false;
    arena_reset(&rq->arena);
    if (p == NULL || at == rq->deferred.size) { /* Frames are lost with their connection. */
        buf_deinit(&rq->deferred);
        boot_timer_stop(&c->timers, &rq->late);
    } else if (at > 0) {
        buf_consume(&rq->deferred, at);
        await_confirmation(p);
    }
}

static void on_late(struct boot_timer *t)
{
    deliver(t->arg, true);
}

/* ---- Input ---- */

void read_quorum_on_hello(struct client_peer *p)
{
    /* A mount's proxy would check permissions against unconfirmed state. */
    bool proxied = p->address.is_unix || (p->client->has_relay && !p->direct);
    p->probe = (struct read_probe){.supported = !proxied && p != &p->client->route.forwarded};
}

void read_quorum_on_pong(struct client_peer *p, const Hf__NodeFrame *frame)
{
    struct read_probe *probe = &p->probe;
    if (frame->id == 0) /* The node sent this pong unasked, at an unknown time. */
        return;
    probe->pong_id = frame->id;
    probe->term = frame->pong->term;
    probe->voter_key = frame->pong->voter_key;
    if (probe->timed_id == frame->id) {
        probe->timed_id = 0;
        measure(probe, probe->timed_ns, now_boot(p->client));
    }
    deliver(p->client, false);
}

/* Record the voters and the round-trip time from the leader's response to a query. */
static void learn(struct client_peer *p, const Hf__NodeFrame *frame)
{
    struct client *c = p->client;
    struct read_quorum *rq = &c->read_quorum;
    uint64_t term = rq->voters.term;
    (void)parse_voters(frame->quorum, &rq->voters);
    rq->voters_serial = p->serial;
    if (rq->voters.term != term)
        rq->survey_ns = rq->n_surveys = 0;
    const struct read_attempt *attempt = is_unconfirmed(frame) ? requests_read(c, frame->id) : NULL;
    if (attempt != NULL && attempt->probe_id != 0)
        measure(&p->probe, attempt->sent_ns, now_boot(c));
    /* The backoff is reset once a whole survey interval has passed without a survey. */
    if (attempt != NULL && p->probe.measured_ns > rq->survey_ns)
        rq->n_surveys = 0;
}

void read_quorum_on_frame(struct client_peer *p, const Hf__NodeFrame *frame)
{
    struct client *c = p->client;
    struct read_quorum *rq = &c->read_quorum;
    if (frame->quorum != NULL && p == c->route.primary)
        learn(p, frame);
    if (rq->deferred.size == 0 && must_wait(c, frame)) {
        rq->deferred_serial = p->serial;
        pack_add_frame(&rq->deferred, &frame->base);
        await_confirmation(p);
    } else if (rq->deferred.size > 0 && rq->deferred_serial == p->serial) {
        pack_add_frame(&rq->deferred, &frame->base);
    } else {
        client_on_frame(c, p, frame);
    }
}

void read_quorum_init(struct client *c)
{
    arena_init(&c->read_quorum.arena);
    c->read_quorum.late = (struct boot_timer){.cb = on_late, .arg = c};
}

void read_quorum_deinit(struct client *c)
{
    arena_deinit(&c->read_quorum.arena);
    buf_deinit(&c->read_quorum.deferred);
}
