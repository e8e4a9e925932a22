/* The node's inside, for node*.c, stall.c, query.c, status.c and admin.c. */
#ifndef HOLDFAST_NODE_NODE_INTERNAL_H
#define HOLDFAST_NODE_NODE_INTERNAL_H

#include "raftstore/listener/events.h"
#include "raftstore/listener/listener.h"
#include "raftstore/node/node.h"
#include "raftstore/node/node_audit.h"
#include "raftstore/node/peers.h"
#include "raftstore/replica/replica.h"
#include "raftstore/store/snapshot_shadow.h"
#include "raftstore/store/store.h"
#include "raftstore/stream/stream.h"
#include "raftstore/tls/renewal.h"

#include <limits.h>

#define NODE_READ_NS       UINT64_C(5000000000) /* Server side bound of a read. */
#define NODE_ELECTION_MS   250u                 /* The replica's default. */
#define NODE_STALL_LOUD_NS UINT64_C(10000000)   /* A longer loop turn is logged. */
#define NODE_COMPACT_MS    UINT64_C(120000)     /* An operator's COMPACT waits so long. */
#define NODE_ADDRESS_BYTES 640                  /* "RAFT,CLIENT" of a member. */
#define NODE_COMPACTS_MAX  16
#define NODE_BACKLOG_BYTES_MAX                                                                     \
    (64u * 1024 * 1024)         /* Of the shadow; beyond it clients are refused. */
#define NODE_FILES_RESERVED 400 /* Descriptors kept from clients: nodes (256), store, images. */
#define NODE_STOP_REQUEST   UINT64_C(0xffffffff) /* No number of a request: generation 0. */

/* How long the loop was busy at a stretch: from the return of its poll to the next one.
 * Resolution is a millisecond (libuv's cached time) for turns that began after a sleep. */
struct node_stall {
    uint64_t poll_from_ns; /* When the last poll began. */
    uint64_t turn_from_ns; /* When it returned. */
    uint64_t cpu_ns;       /* CPU time of this thread when the last poll began. */
    struct buckets turns;  /* All of them. */
    uint64_t max_ns;
    uint64_t cpu_max_ns;      /* Most CPU time of one turn: what of a stall is our own doing. */
    uint64_t snapshot_max_ns; /* While a snapshot was being taken. */
    uint64_t told_ns;         /* When the last one was logged. */
};

/* A snapshot of the lock table on its way to disk. */
struct node_snapshot {
    bool active;
    struct replica_image image; /* conf is owned. */
    char path[PATH_MAX];
    uint64_t begin_ns;
    uint64_t failed_ms; /* Not 0: it failed then (uv_now()), and the replica is to be told later. */
    uint64_t last_ms;   /* How long the last one took. */
    uint64_t n;         /* Since start. */
    uint64_t n_failed;  /* Likewise. */
    struct buckets took;
};

/* An image received from the leader, and its installation. */
struct node_install {
    bool received;              /* A file is at `path`, not yet given up. */
    bool installing;            /* The replica took it. */
    struct replica_image image; /* conf is owned. */
    char path[PATH_MAX];
};

/* An operator's snapshot being streamed to a client. */
struct node_export {
    bool active;
    bool writing; /* The shadow is making the file. */
    bool reading; /* The worker pool reads a chunk. */
    uint64_t request_id;
    uint64_t index;
    uint64_t number; /* Makes file names differ. */
    char path[PATH_MAX];
    int fd;
    uint64_t size;
    uint64_t offset;
    uint8_t *chunk; /* Owned. */
    ssize_t chunk_size;
    uv_work_t job;
};

/* To be told to the replica outside of its calls. */
struct node_deferred {
    uint64_t peer;
    uint64_t index; /* 0: a link went up or down; else of the image that was sent. */
    bool good;
    bool ended; /* Its process did; nothing else. */
};

/* Why a node can't do its work. */
enum node_reason_kind {
    NODE_REASON_NONE,
    NODE_REASON_FOUNDING,   /* First members are missing. */
    NODE_REASON_JOINING,    /* It is to be added. */
    NODE_REASON_REMOVED,    /* It is no member any more. */
    NODE_REASON_ELSEWHERE,  /* The others know another address. */
    NODE_REASON_LEADERLESS, /* No majority, or none yet. */
    NODE_REASON_OTHER,
};

struct node_reason {
    enum node_reason_kind kind;
    char why[800];
    char remedy[400];
    unsigned n_nodes; /* Named in `why`. */
    bool refused;     /* One of them is there, but does not fit. */
};

struct node {
    struct node_config config;
    const struct clock *clock;
    char *data;                       /* Owned copy of config.data. */
    char address[NODE_ADDRESS_BYTES]; /* This node in the Raft configuration. */
    char raft_address[300];
    char client_address[300];
    struct stream_hub hub;
    struct store *store;
    struct shadow *shadow;
    uint64_t stored_index; /* The last log index at startup. */
    struct replica *replica;
    struct peers *peers; /* NULL: embedded, no other nodes. */
    struct listener *listener;
    struct events *events;
    struct node_audit audit;
    struct endpoint *endpoint; /* NULL: none. */
    uv_check_t check;
    uv_prepare_t prepare;
    uv_timer_t timer; /* Wakes the loop for replica_flush(). */
    uv_timer_t sweep; /* Once a second. */
    uv_idle_t awake;  /* Keeps the next poll from sleeping. */
    uv_timer_t stop_timer;
    uint64_t begin_ns;
    uint64_t incarnation;         /* Of its data directory. */
    uint64_t cluster_id;          /* 0 = not known yet. */
    struct renewal renewal;       /* Of the certificate. */
    uint64_t renewal_ms;          /* When to look at its files again, by the loop's clock. */
    int64_t tls_told_s;           /* When the end of our certificate was logged; wall clock. */
    int64_t wall_offset_ns;       /* Wall clock minus cluster time, as of the last turn. */
    struct access_policy *policy; /* NULL: none. */
    uv_work_t policy_work;        /* Reading it again. */
    bool policy_reading, policy_again;
    struct policy *policy_read; /* The worker's: what it read, or why not. */
    char *policy_sentence;
    char leader_address[300];
    uint64_t leader_id;
    uint64_t n_leader_changes; /* How often another leader became known. */
    uint64_t led_by;           /* The last leader that was known. */
    uint64_t n_images_sent, n_images_failed, n_images_installed;
    enum raft_state state;
    bool votes;                        /* As the members say. */
    bool level_held;                   /* An operator wants the cluster's level to stay. */
    bool clock_off;                    /* It was logged that ours is. */
    bool options_compared;             /* With the members that are recorded. */
    enum node_reason_kind reason_kind; /* As of the last sweep. */
    uint64_t search_ms; /* uv_now() when it began to stand for election; 0: it does not. */
    struct node_reason reason_told; /* What was logged last. */
    uint64_t reason_told_ms;        /* uv_now() of then. */
    char reason[1300];              /* Scratch of node_reason(). */
    struct node_stall stall;
    struct node_snapshot snapshot;
    struct node_install install;
    struct node_export export;
    struct {
        uint64_t request_id;
        uint64_t begin_ms;
    } compacts[NODE_COMPACTS_MAX];
    unsigned n_compacts;
    struct node_deferred *deferred; /* Owned. */
    unsigned n_deferred, deferred_alloc;
    bool started; /* The handles above are initialised. */
    bool transferring;
    bool stopping;  /* node_stop() was called. */
    bool stop_late; /* Its patience is over. */
    bool closing;   /* Parts are being closed. */
    char *failure;  /* Not NULL: can't go on; why. */
    bool failure_told;
    unsigned n_open; /* Parts that are not closed yet. */
    void (*stopped)(void *arg);
    void *stopped_arg;
};

/* The node can't go on; the first sentence counts. Acts at the end of the turn. */
void node_fail(struct node *n, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Can the replica still be called? */
static inline bool node_is_alive(const struct node *n)
{
    return n->replica != NULL && n->failure == NULL && !n->closing;
}

/* Client address of a member out of its configuration text "RAFT,CLIENT"; "" if malformed. */
const char *node_client_address(const char *text);
/* Copy its Raft part. */
void node_raft_address(const char *text, char *out, size_t size);

/* Leader or role may be another. */
void node_state_changed(struct node *n);
/* The transfer that node_stop() asked for is over. */
void node_transferred(struct node *n);
/* Let the next poll not sleep. */
void node_wake(struct node *n);

/* node_bootstrap.c */

/* "RAFT,CLIENT" of a member. */
void node_member_text(const struct node_member *m, char *out, size_t size);

/* What a fresh directory is to hold: the first entry, or nothing yet for a joining node. */
int node_plan_fresh(struct node *n,
                    struct replica_entry *ret_first,
                    uint64_t *ret_cluster_id,
                    char **ret_message);
/* Make the fresh directory hold it. */
int node_initialise(struct node *n,
                    const struct replica_entry *first,
                    uint64_t cluster_id,
                    char **ret_message);

/* Is there only the first entry, and has this node never voted?  Then its cluster may still be
 * founded with other members, if the options say so now: */
bool node_is_unfounded(const struct store_loaded *l);
void node_plan_again(struct node *n, struct store_loaded *l, struct replica_entry *first);

/* Is it the certificate of this node?  Return: 0; -EINVAL, and *ret_message (the caller's). */
int node_check_owner(const struct node_config *config,
                     const struct tls_context *tls,
                     char **ret_message);

/* The configuration of the first members, as the config names them: malloc()ed.
 *
 * Return: 0; -EINVAL, with a malloc()ed sentence. */
int node_first_members(const struct node_config *config,
                       struct bytes *ret_data,
                       char **ret_message);

/* node_io.c */
void node_io_deinit(struct node *n);

/* node_tls.c: load the certificates, if there are to be some (as node_reload_tls()); once a second:
 * read them again if they were renewed, and tell before they end. */
int node_load_tls(struct node *n, char **ret_message);
void node_tls_sweep(struct node *n);

/* node_policy.c: load the policy, if there is to be one. */
int node_load_policy(struct node *n, char **ret_message);
void node_policy_deinit(struct node *n);

void node_tell_deferred(struct node *n);
void node_snapshot_sweep(struct node *n);
extern const struct replica_io node_replica_io;
struct peers_config node_peers_config(struct node *n, uint64_t incarnation, uint64_t cluster_id);
void node_on_persisted(void *arg, uint64_t ticket);
void node_on_store_failed(void *arg, const char *sentence);
void node_on_snapshot(
    void *arg, uint64_t index, const char *path, int status, const char *sentence);
void node_on_loaded(void *arg, struct lock_table *table, int status, const char *sentence);

/* node_clients.c */
struct listener_config node_listener_config(struct node *n);

/* query.c */
void query_answer(void *arg,
                  const struct access *access,
                  uint64_t frame_id,
                  const Hf__Query *query,
                  struct arena *arena,
                  struct buf *out);

void query_members(struct node *n, struct arena *arena, Hf__QueryReply *reply);

/* status.c */
Hf__Status *status_make(struct node *n, struct arena *arena);
Hf__Counts *status_counts(struct node *n, struct arena *arena);
/* @with_users: include the largest consumers of each quota. */
void status_add_quotas(const struct lock_table *table,
                       struct arena *arena,
                       bool with_users,
                       Hf__Counts *counts);

/* admin.c */
enum replica_status admin_begin(
    void *arg, uint64_t now_ns, uint64_t request_id, const Hf__Admin *admin, const char **ret_text);
void admin_chunk_taken(void *arg, uint64_t request_id, bool gone);
/* A read that admin_begin() asked for may be served. Return: false: not one of ours. */
bool admin_read_done(struct node *n, uint64_t request_id, enum replica_status status);
/* A file made by the shadow. Return: false: not one of ours. */
bool admin_snapshot_written(struct node *n, const char *path, int status, const char *sentence);
void admin_compacted(struct node *n, uint64_t index);
void admin_sweep(struct node *n);
/* Give up what runs. Return: false: a job is still to end (it calls node_unref()). */
void admin_close(struct node *n);

/* node_readiness.c */

/* Why this node can't work, with the remedy; "" = it can.  Lives until the next call. */
const char *node_reason(struct node *n);
/* The member that says that this node is none any more: its leader, or any if it has none; 0 = nobody. */
uint64_t node_removed_by(const struct node *n);
/* Once a second: log it when it begins and when it ends; likewise a clock that is off. */
void node_reason_sweep(struct node *n);

/* node_http.c: serve metrics and health, if config.http says where; from node_start() and
 * node_close(). */
int node_http_open(struct node *n, char **ret_message);
void node_http_close(struct node *n);

/* node_mark.c: what a file in the data directory says by being there. */
bool node_mark_is_set(const struct node *n, const char *name);
int node_mark_set(const struct node *n, const char *name, bool on); /* Return: 0; negative errno. */

/* node_take_over.c: another cluster may take over from this node's (node_restore.h). */

/* The era of its cluster (replica_era()). */
uint64_t node_era(const struct node *n);
/* This member belongs to a later era: stop, for good. */
void node_taken_over(void *arg, uint64_t by);
/* Was it told so before?  Return: 0; -EBADMSG with a sentence. */
int node_check_taken_over(const struct node *n, char **ret_message);

/* node_standby.c */

/* Is it to stay a standby, unless an operator promotes it?  So its options say, or an operator who has demoted
 * it. */
bool node_stays_standby(const struct node *n);
/* The members changed: note whether this node was demoted. */
void node_note_role(struct node *n, const struct raft_configuration *members);

/* node_level.c */
void node_level_start(struct node *n);
/* What the members know, to the replica: whenever it may have changed. */
void node_level_tell(struct node *n);
enum replica_status node_level_hold(struct node *n, bool held, const char **ret_text);
/* Fill in what is known of a member's version. */
void node_level_member(const struct node *n, Hf__Member *m);

/* stall.c */
void stall_poll_begins(struct node *n, uint64_t now_ns);
void stall_poll_ended(struct node *n);

/* One part less is open. */
void node_unref(struct node *n);

#endif
