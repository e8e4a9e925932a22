/* Linearizable reads in one round trip (docs/internals/design.md#reads).
 *
 * The client sends a query to the leader and, at the same time, probes other voters for their term.
 * The leader responds at once, without confirming that it still leads. The client accepts that
 * response when a quorum has reported the leader's term in response to probes sent after the read
 * began. Otherwise it resends the query, and the leader uses ReadIndex.
 *
 * Round-trip times only select the protocol and the voters to probe. Safety needs no clock. */
#ifndef HOLDFAST_CLIENT_READ_QUORUM_H
#define HOLDFAST_CLIENT_READ_QUORUM_H

#include "raftstore/base/protocol.h"
#include "raftstore/client/boot_timer.h"
#include "raftstore/wire/pack.h"

#define READ_QUORUM_VOTERS_MAX LOCK_MEMBERS_MAX

struct client;
struct client_peer;

/* The state of probes on one connection. A probe is a ping. */
struct read_probe {
    bool supported;       /* The node reports its term, and no mount's proxy is in between. */
    uint64_t sent_id;     /* Frame id of the latest probe; 0 = none. */
    uint64_t pong_id;     /* Frame id of the latest pong, which reported the next two values. */
    uint64_t term;        /* Pong.term. */
    uint64_t voter_key;   /* Pong.voter_key. */
    uint64_t timed_id;    /* The outstanding probe whose round trip is being timed; 0 = none. */
    uint64_t timed_ns;    /* When that probe was sent, in boot time. */
    uint64_t rtt_ns;      /* Smoothed round-trip time; 0 = unknown. */
    uint64_t measured_ns; /* When `rtt_ns` was last updated, in boot time. */
};

/* A leader's term and the keys of the other voters, from a ReadQuorum message. */
struct read_voters {
    uint64_t term;
    unsigned n;
    uint64_t keys[READ_QUORUM_VOTERS_MAX];
};

struct read_quorum {
    /* Frame id of the probes that have not been written yet; 0 = none. A new read may share them. */
    uint64_t unwritten_id;
    /* The voters that the leader last reported, used to plan reads. None means that the leader asks
     * for ReadIndex. */
    struct read_voters voters;
    uint64_t voters_serial; /* The connection that reported `voters`. */
    uint64_t survey_ns;     /* Earliest boot time at which to measure all nodes again. */
    unsigned n_surveys;     /* Consecutive surveys; each doubles the interval. */
    /* An unconfirmed response, followed by the frames that arrived after it on its connection. */
    struct buf deferred;
    uint64_t deferred_serial; /* The connection that `deferred` came from. */
    bool delivering;          /* Deferred frames are being delivered. */
    struct arena arena;       /* Holds the deferred frame that is being delivered. */
    struct boot_timer late;   /* Fires when the confirmation of the first deferred frame is late. */
};

/* The state of one query. */
struct read_attempt {
    uint64_t probe_id; /* Pongs with this frame id or a higher one can confirm it; 0 = none can. */
    uint64_t sent_ns;  /* When it was sent with probes, in boot time. */
    bool fell_back;    /* A confirmation has failed, so it now uses ReadIndex. */
};

void read_quorum_init(struct client *c);
void read_quorum_deinit(struct client *c);

/* Choose the mode of a query that is about to be sent to `p`, and send the probes that it needs. */
Hf__ClientFrame__ReadMode
read_quorum_begin(struct client *c, struct client_peer *p, struct read_attempt *attempt);

/* Return true if a response to a query may be passed to the caller. */
bool read_quorum_accepts(const struct client *c,
                         const struct read_attempt *attempt,
                         const Hf__NodeFrame *frame);

void read_quorum_on_hello(struct client_peer *p);
void read_quorum_on_pong(struct client_peer *p, const Hf__NodeFrame *frame);

/* Pass a frame other than a pong to client_on_frame(), now or after a pending confirmation. */
void read_quorum_on_frame(struct client_peer *p, const Hf__NodeFrame *frame);

#endif
