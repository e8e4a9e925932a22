/* The parts of the relay; for relay*.c only.
 *
 *     proxy.c          the socket, who connects, and when it has to end
 *     socket_dir.c    the listening socket, in the supervisor
 *     quota.c    limits on connections
 *     connection.c     one program and one node: hellos, frames both ways
 *     legacy_clients.c   clients of version 0.2.0 that no longer send the key
 *     request.c  what an ordinary user asks for, in order
 *     lookup.c    asking the cluster what must be known for that
 *     permissions.c    judging it; pure
 *     response.c   what he may see of the answers; sessions */
#ifndef HOLDFAST_FS_PROXY_PROXY_INTERNAL_H
#define HOLDFAST_FS_PROXY_PROXY_INTERNAL_H

#include "fs/proxy/permissions.h"
#include "fs/proxy/proxy.h"
#include "fs/proxy/quota.h"
#include "raftstore/stream/dial.h"
#include "raftstore/stream/stream.h"

#define RELAY_NODES_MAX   64u /* That are tried, or known by their hellos. */
#define RELAY_AWAITED_MAX 64u /* Answers of one program that are looked at. */

/* A session that was opened here by an ordinary user: nobody else may speak in its name. */
struct relay_session {
    struct saved saved;
    uint64_t id; /* Key. */
    uid_t uid;
    uint64_t ttl_ms;
    uint64_t used_ms; /* Loop time. */
    bool restored;    /* It was opened through an earlier daemon. */
    UT_hash_handle hh;
};

struct relay_node {
    uint64_t id;
    char address[300];
};

struct relay {
    struct fs *fs;
    const char *host;
    void (*on_session)(void *arg);
    void *arg;
    struct stream_hub hub;
    uv_pipe_t server;
    uv_prepare_t prepare; /* Writes what was put out, before the loop waits. */
    uv_timer_t sweep;
    LIST_HEAD(, relay_link) links;
    struct relay_quota quota;
    bool is_open; /* Everybody could connect to the nodes himself: in the clear, over TCP. */
    struct relay_session *sessions;             /* uthash. */
    struct relay_node members[RELAY_NODES_MAX]; /* As a node told them last. */
    unsigned n_members;
    bool read_only; /* The mount is: nobody can make a file there. */
    bool closed;
};

/* One request that waits for its turn. */
struct relay_request {
    TAILQ_ENTRY(relay_request) entry;
    size_t size;
    uint8_t body[]; /* A packed ClientFrame. */
};

enum relay_awaited_what { RELAY_OPEN, RELAY_KEEPALIVE, RELAY_SHOW, RELAY_LIST, RELAY_TOKEN };

struct relay_awaited {
    uint64_t id; /* That the node was given: ours alone, so that no other answer is taken for it. */
    uint64_t own; /* That the program gave. */
    enum relay_awaited_what what;
    uint64_t ttl_ms; /* OPEN. */
};

struct relay_link {
    LIST_ENTRY(relay_link) entry;
    struct relay *relay;
    struct relay_user user;
    unsigned n_refs;     /* Its own, and one of a check under way. */
    struct stream *near; /* To the program. */
    struct stream *far;  /* To the node; NULL before. */
    struct dial *dial;
    struct relay_node *nodes; /* To be tried; owned. */
    unsigned n_nodes, n_tried;
    struct buf hello; /* For the node: a frame. */
    bool greeted;     /* The node's hello came. */
    bool admitted;    /* It counts against the quota. */
    bool closed;
    bool far_paused;         /* The program reads slowly. */
    uint64_t session_ttl_ms; /* Of the client's session; 0: unknown, or it has none. */
    uint64_t began_ms;
    uint64_t stuck_ms; /* Since when it has taken nothing; 0 = it does. */
    TAILQ_HEAD(, relay_request) requests;
    unsigned n_requests;
    struct relay_check *check; /* Of the first of them; NULL = none. */
    struct relay_awaited awaited[RELAY_AWAITED_MAX];
    unsigned n_awaited;
    uint64_t n_ids; /* Given so far. */
};

/* ---- connection.c ------------------------------------------------------------------------- */

/* Somebody has connected. */
void relay_link_accept(struct relay *r, uv_stream_t *server);
void relay_link_close(struct relay_link *l);
void relay_link_unref(struct relay_link *l);

/* Tell the program why its request, or its connection (id 0), is refused. */
void relay_fail(struct relay_link *l, uint64_t id, Hf__Failure__Code code, const char *text);

/* The client has a session with this TTL. */
void relay_link_set_ttl(struct relay_link *l, uint64_t ttl_ms);

/* Read on, or not for now. */
void relay_link_pace(struct relay_link *l);

/* ---- legacy_clients.c ----------------------------------------------------------------------- */

/* Whether this client may continue without the socket's key. */
bool relay_legacy_admits(const struct relay_link *l, const Hf__ClientHello *hello);

/* ---- request.c ---------------------------------------------------------------------- */

/* A frame of the program.  Return: 0; a negative errno that ends the connection. */
int relay_request(struct relay_link *l, struct bytes body);

/* Carry out what waits, up to the first that needs a check. */
void relay_requests_run(struct relay_link *l);
void relay_requests_clear(struct relay_link *l);

/* ---- lookup.c ------------------------------------------------------------------------ */

/* Find out what must be known to judge a request.  relay_checked() follows, from the loop. */
void relay_check_begin(struct relay_link *l, const struct relay_questions *questions);
void relay_checked(struct relay_link *l, const struct relay_facts *facts);

/* ---- response.c ----------------------------------------------------------------------- */

/* Numbers of frames from here on are the relay's. */
#define RELAY_IDS (UINT64_C(1) << 62)

/* Look at the answer to this frame when it comes.
 *
 * Return: the id to send it with; 0: too many are awaited. */
uint64_t
relay_await(struct relay_link *l, uint64_t id, enum relay_awaited_what what, uint64_t ttl_ms);

/* A frame of the node.  Return: true: the program was told what it may know. */
bool relay_answer(struct relay_link *l, struct bytes body);

/* Is it this user's?  Then it was used just now. */
bool relay_session_is_own(struct relay *r, uint64_t id, uid_t uid);
void relay_sessions_sweep(struct relay *r);

/* Those that were opened while another daemon served the mount. */
void relay_sessions_restore(struct relay *r);
bool relay_has_restored_session(const struct relay *r, uid_t uid);
void relay_sessions_free(struct relay *r);

#endif
