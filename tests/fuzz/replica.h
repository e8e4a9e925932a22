/* Fuzz target for the replica: real replicas in one process, with virtual disks, a virtual network
 * and Byzantine nodes ("liars").
 *
 *   replica.c        decodes the input's commands and makes the final checks
 *   replica_node.c   drives one replica and its disk, and checks each output
 *   replica_lies.c   forges well-formed frames and snapshots
 *
 * The input selects the liars (enum liars).  docs/internals/fuzzing.md ("What a lying node can do") states
 * their limits, which this target checks:
 *
 *   always           No crash.  Terms and a running node's commit index never decrease.  A node
 *                    votes once per term, never truncates committed entries, and sends nothing
 *                    before its term and vote are durable.  Each request completes once.  A node
 *                    stops only because of entries that a false leader committed.
 *   LIARS_OUTSIDE    Liars are not voters and do not claim leadership.  Nodes agree on every
 *                    applied entry, reads are linearizable, no node stops, and a command commits
 *                    within ten seconds after the last forged frame.
 *   LIARS_ALONE      The node keeps running and committing, whatever the liars send. */
#ifndef HOLDFAST_FUZZ_REPLICA_H
#define HOLDFAST_FUZZ_REPLICA_H

#include "raftstore/replica/replica_impl.h"
#include "tests/fuzz/fuzz.h"

#define NODES_MAX   3u
#define FRAMES_MAX  256u
#define OPEN_MAX    256u
#define HISTORY_MAX 4096u
#define LIAR_FIRST  2u /* Liars use IDs 2 to LIAR_LAST; with LIARS_OUTSIDE, only the last two. */
#define LIAR_LAST   5u
#define LIAR_MEMBER 4u /* With LIARS_OUTSIDE, a standby in the initial configuration. */
#define MS          UINT64_C(1000000)

enum liars {
    LIARS_ALONE,   /* One node, the only voter. */
    LIARS_OTHERS,  /* One real node of three voters; the others exist only as liars. */
    LIARS_OUTSIDE, /* Three real voters; the liars are a standby and a non-member. */
    LIARS_ANYBODY, /* Three real voters; liars can impersonate any node. */
    LIARS_N,
};

/* A snapshot, with its own copy of the table. */
struct image {
    struct replica_snapshot_info ident; /* conf is in `conf`. */
    struct buf conf;
    struct lock_table *table;
    unsigned n_refs;
};

struct disk_entry {
    uint64_t index, term;
    uint32_t type;
    struct buf data;
};

enum disk_op_type { DISK_WRITE, DISK_SNAPSHOT, DISK_INSTALL };

struct disk_op {
    enum disk_op_type type;
    struct replica_write write;
    struct replica_entry *entries; /* Owned; their bytes are the replica's. */
    struct image *image;           /* A reference. */
};

struct disk {
    uint64_t term, voted_for;
    struct disk_entry *entries;
    size_t n, n_alloc;
    struct image *image; /* NULL = none. */
    struct disk_op *ops; /* In order, not yet durable. */
    size_t n_ops, n_ops_alloc;
};

struct world;

/* An accepted request that awaits its response. */
struct open_request {
    uint64_t id;
    uint64_t acked_index; /* Reads: the acknowledged index when the read began. */
    enum { OPEN_COMMAND, OPEN_READ, OPEN_ADMIN } kind;
};

struct node {
    struct world *world;
    uint64_t id;
    struct replica *r; /* NULL: not running. */
    bool stopped;      /* The replica has called fatal(). */
    char reason[512];
    struct disk disk;
    struct image *incoming; /* Being installed. */
    uint64_t image_to;      /* Recipient of a pending snapshot; 0 = none. */
    uint64_t image_term;
    struct open_request open[OPEN_MAX];
    unsigned n_open;
    uint64_t term_seen, commit_seen, applied_seen;
};

struct frame {
    uint64_t from, to;
    struct buf packed;
};

struct applied {
    uint64_t term;
    uint64_t hash;
    struct lock_digest digest;
    bool set;
};

struct world {
    enum liars liars;
    struct node nodes[NODES_MAX];
    unsigned n_nodes;
    uint64_t now_ns;
    struct frame frames[FRAMES_MAX]; /* In flight between real nodes; oldest first. */
    unsigned n_frames;
    struct bytes conf; /* First configuration, encoded; owned. */
    uint64_t next_request, acked_index;
    struct applied history[HISTORY_MAX];
    struct arena arena;
};

/* replica_node.c */
struct bytes configuration_make(unsigned n_voters, bool standby); /* malloc()ed. */
struct image *image_make(const struct lock_table *t, const struct replica_snapshot_info *ident);
struct image *image_ref(struct image *i);
void image_drop(struct image *i); /* NULL is accepted. */
void real_start(struct node *n);
void real_crash(struct node *n);
void real_free(struct node *n);
void real_check(struct node *n);
void real_flush(struct node *n);
void real_persist(struct node *n, size_t n_ops); /* Make that many operations durable. */
bool real_open(struct node *n, int kind);        /* Record a request, if there is room. */
void real_refused(struct node *n);               /* Remove the last recorded request. */
void real_receive(struct node *n, uint64_t from, const Hf__PeerFrame *frame);
void real_receive_image(struct node *n, uint64_t from, uint64_t term, struct image *i);
struct node *world_node(struct world *w, uint64_t id); /* NULL: no real one. */
void world_deliver(struct world *w, unsigned i, bool keep);
void world_drop(struct world *w, unsigned i);

/* replica_lies.c */
void lie(struct world *w, struct feed *f);

#endif
