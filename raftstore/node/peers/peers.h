/* Connections between the nodes of a cluster.
 *
 * Each node dials every peer and sends on that connection. It receives on the connections that the
 * peers dialed. A pair of nodes thus has two connections, each one-way except for the hello
 * response: no race decides which survives, and a one-way fault stays one-way. A snapshot uses a
 * third, temporary connection, so that heartbeats never queue behind it. The receiver acknowledges
 * it with an ImageChunk that has `last` set and no data.
 *
 * Sockets use TCP_NODELAY, keepalive and a TCP_USER_TIMEOUT of 5 s. Heartbeats are always in
 * flight, so a connection closes only after five seconds without an acknowledged byte, and a slow
 * link survives. Connecting times out after 500 ms per address and is retried after 50 to 200 ms.
 *
 * A peer must have the same cluster id, the expected node id, a common protocol version, and the
 * incarnation (the random id of its data directory) that was first seen for its node id. A wiped
 * node has forgotten its votes and could help to elect two leaders, so it is rejected with that
 * reason. A non-member may connect, because this node's configuration may be out of date. Responses
 * to it go to the address in its hello.
 *
 * A cluster can take over from an unreachable one (node_restore.h). When the old nodes dial their
 * former members, those members reject the old nodes and report their higher takeover count (era).
 *
 * Malformed or oversized input is logged and closes the connection. All functions run on the loop
 * thread. */
#ifndef HOLDFAST_NODE_PEERS_H
#define HOLDFAST_NODE_PEERS_H

#include "raftstore/base/address.h"
#include "raftstore/base/protocol.h"
#include "raftstore/replica/replica.h"
#include "raftstore/stream/stream.h"

#include "holdfast.pb-c.h"

#define PEERS_MAX LOCK_MEMBERS_MAX /* Maximum number of known peers. */
/* Send queue limit per peer; further frames are dropped. */
#define PEERS_QUEUE_BYTES_MAX (16u * 1024 * 1024)
#define PEERS_REFUSED_VERSION 1u
#define PEERS_REFUSED_CLUSTER 2u
#define PEERS_REFUSED_NODE    3u
#define PEERS_REFUSED_WIPED   4u
#define PEERS_REFUSED_CERT    5u /* The certificate does not match the node id. */

struct peers;

enum peers_standing {
    PEERS_TRUSTED,
    PEERS_REMOVED, /* The handshake tells the peer that it is no member.  Its frames are ignored. */
    PEERS_UNTRUSTED, /* The peer's key is revoked, or is not that of the node that it names. */
};

struct peers_config {
    struct stream_hub *hub;
    uint64_t id;
    uint64_t incarnation;
    /* Id of the cluster. If 0, the id is adopted from the first peer that connects. */
    uint64_t cluster_id;
    uint64_t memory_bytes;      /* Advertised to peers. */
    const char *raft_address;   /* Advertised to peers. Borrowed. */
    const char *client_address; /* Advertised to peers. Borrowed. */
    void *arg;

    /* Return the cluster's feature level. Peers that do not support it are rejected. */
    uint32_t (*level)(void *arg);
    /* Return how often in this cluster's history a restored cluster has taken over from an
     * unreachable one (replica_era()). */
    uint64_t (*era)(void *arg);
    /* Return the incarnation (random id of the data directory) first seen for node `id`, or 0 if
     * there is none. */
    uint64_t (*incarnation_known)(void *arg, uint64_t id);
    void (*incarnation_seen)(void *arg, uint64_t id, uint64_t incarnation);
    void (*cluster_learnt)(void *arg, uint64_t cluster_id);
    /* Deliver a Raft frame (not a hello or snapshot chunk). `frame` is valid only during the call.
     */
    void (*frame)(void *arg, uint64_t from, const Hf__PeerFrame *frame);
    void (*link_changed)(void *arg, uint64_t id, bool up);
    /* A member's process has exited: its port refuses connections and no connection from it
     * remains. Called again after each failed dial. */
    void (*ended)(void *arg, uint64_t id);
    /* Node `by` of this cluster rejected this node because the random id of its data directory has
     * changed, which suggests that it was wiped. The callee decides whether to trust that report.
     * May be called repeatedly. */
    void (*wiped)(void *arg, uint64_t by);
    /* Member `by` now belongs to a restored cluster that has taken over from this one. May be
     * called repeatedly. */
    void (*taken_over)(void *arg, uint64_t by);
    /* Check the peer's key.  NULL trusts all peers. */
    enum peers_standing (*standing)(void *arg, const struct stream *s);
    /* A member forwards a client.  The callee takes over the running stream.  May be NULL. */
    void (*client_forwarded)(void *arg, struct stream *s);

    /* Return true to accept a snapshot, and set `ret_path` to the file that receives it. */
    bool (*snapshot_wanted)(void *arg, uint64_t from, uint64_t index, char *ret_path, size_t size);
    /* Verify a received snapshot on the worker pool. Return 0, or a negative errno with a
     * malloc()ed message. If NULL, only the checksum is verified. */
    int (*snapshot_file_check)(const char *path,
                               const struct replica_snapshot_info *image,
                               char **ret_message);
    /* A complete snapshot is on disk and verified. The callee takes ownership of the file. */
    void (*snapshot_received)(void *arg,
                              uint64_t from,
                              uint64_t term,
                              const struct replica_snapshot_info *image,
                              const char *path);
    /* Report the result of peers_send_snapshot(). */
    void (*snapshot_sent)(void *arg, uint64_t to, uint64_t index, bool delivered);
};

struct peers *peers_new(const struct peers_config *config);

/* Listen for peer connections. Return: as bind_listen(). */
int peers_listen(struct peers *p, const struct address *address, bool insecure, char **ret_message);
uint16_t peers_port(const struct peers *p);

/* A cluster member, for peers_set(), which opens and closes links to match the given list. The list
 * may include this node. */
struct peers_member {
    uint64_t id;
    struct address address;
};
void peers_set(struct peers *p, const struct peers_member *members, unsigned n);

/* Queue a frame for node `to`; it is sent when the streams are next flushed. The frame is dropped
 * if the link is down or its queue is full; Raft retransmits. */
void peers_send(struct peers *p, uint64_t to, const Hf__PeerFrame *frame);

/* Send the queued frames without waiting for the flush. No callback runs. */
void peers_try_write(struct peers *p);

/* Stream a snapshot file to a peer. The snapshot_sent callback runs later from the loop.
 *
 * @path: opened before the call returns.
 * Return: 0; -EBUSY a transfer to that peer is in progress; -ENOENT unknown peer; another negative
 * errno. */
[[nodiscard]] int peers_send_snapshot(struct peers *p,
                                      uint64_t to,
                                      uint64_t term,
                                      const struct replica_snapshot_info *image,
                                      const char *path);

/* Return the established outgoing connection to node `id`, or NULL. */
const struct stream *peers_stream(const struct peers *p, uint64_t id);

/* Take over the running stream of a client, and forward it to node `id`, starting with the frame
 * `hello`.  Return: false, without any effect, if that is not possible now. */
[[nodiscard]] bool
peers_forward(struct peers *p, uint64_t id, struct stream *client, struct bytes hello);

/* Return 1 + the age of the last message of node `id`, or 0 if peers_forward() would fail. */
uint64_t peers_forward_heard_ms(const struct peers *p, uint64_t id);

/* Return the number of clients that this node forwards, plus the number of channels
 * (peers/channel.c).  Each needs up to two descriptors. */
unsigned peers_n_tunnels(const struct peers *p);

/* The version and feature level that a peer advertises. */
struct peers_level {
    uint32_t newest; /* Highest feature level that the peer supports (wire/level.h). */
    /* An operator has set a hold on the peer that keeps the cluster's feature level from rising. */
    bool held;
    /* The peer's Holdfast version, for display; valid until the peer's connection closes. */
    const char *version;
    uint64_t memory_bytes; /* Set even if the peer is disconnected; 0 = unknown. */
};

/* Get a peer's version and feature level. Return false if the peer is not connected. */
bool peers_level(const struct peers *p, uint64_t id, struct peers_level *ret);

/* Set the highest feature level that this node advertises, and whether an operator has pinned the
 * level. The default is LEVEL_NEWEST, not pinned. */
void peers_set_level(struct peers *p, uint32_t newest, bool held);

/* Return true if the outgoing connection to node `id` is established. */
bool peers_is_up(const struct peers *p, uint64_t id);

/* Diagnostics for the connections between this node and one peer. */
struct peers_diagnosis {
    const char *why;   /* Why the outgoing link is down; "" if it is up or has not failed yet. */
    bool not_member;   /* The peer reports that this node is not a member. */
    bool refused;      /* `why` describes a rejected handshake, by either side. */
    bool silent;       /* There is no incoming connection from the peer. */
    uint64_t heard_ms; /* uv_now() of the peer's last message; 0 if `silent`. */
    int64_t ahead_ms;  /* Peer's wall clock minus the local one; 0 if unknown. */
};
struct peers_diagnosis peers_diagnosis(const struct peers *p, uint64_t id);

/* Close all connections and free `p`. `closed` is called immediately or later from the loop. */
void peers_close(struct peers *p, void (*closed)(void *arg), void *arg);

#endif
