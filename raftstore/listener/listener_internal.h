/* What listener.c (connections) and listener_request.c (what is said on them) share. */
#ifndef HOLDFAST_LISTENER_LISTENER_INTERNAL_H
#define HOLDFAST_LISTENER_LISTENER_INTERNAL_H

#include "raftstore/listener/histogram.h"
#include "raftstore/listener/holder_probe.h"
#include "raftstore/listener/listener.h"
#include "raftstore/listener/request_stats.h"
#include "raftstore/listener/requests.h"
#include "raftstore/listener/scheduler.h"
#include "raftstore/stream/bind.h"
#include "raftstore/wire/pack.h"

#define LISTENER_BINDS_MAX 2
#define HELLO_BYTES_MAX    4096u

/* Commands and reads are scheduled separately, so that neither waits for the other. */
enum lane { LANE_COMMANDS, LANE_READS, LANES };

/* Why a frame is being handled. */
enum frame_origin {
    FRAME_ARRIVED,  /* It was just read, and may have to be queued. */
    FRAME_ADMITTED, /* It was queued, and it is its turn. */
    FRAME_OVERDUE,  /* It was queued for too long. */
    FRAME_EVICTED,  /* Its queue was too large, or its connection ended. */
};

/* A client's connection. */
struct conn {
    TAILQ_ENTRY(conn) link; /* In `fresh` until its hello, then in `conns`. */
    struct listener *listener;
    struct stream *stream;
    struct listener_asker who; /* Once it was asked for: conn_who(). */
    struct access access;      /* conn_access() brings it up to date. */
    struct request_list requests;
    unsigned n_requests[REQUEST_KINDS];
    struct flow flows[LANES];
    bool hello;
    bool answers;                  /* Questions about its holds: see holder_probe.h. */
    uint64_t session_id;           /* For which it sent a command last. */
    struct inquiry_list inquiries; /* That it was sent. */
    bool doomed;                   /* Does not read: to be closed at the flush. */
    uint64_t begin_ms;             /* When it was accepted; the clock's. */
    struct events_sub *sub;        /* Owned; NULL = never subscribed. */
    struct buf events;             /* Fields of the Events frame that is being gathered. */
    uint64_t chunk_request;        /* Whose chunk is on its way; 0 = none. */
    size_t counted;                /* What of the listener's output_bytes is this one's. */
    bool is_old_mount;             /* A mount that does not know LOCK_LEVEL_IDENTITY. */
    char old_mount_host[LOCK_HOST_BYTES_MAX + 1]; /* From its hello. */
};

TAILQ_HEAD(conn_list, conn);

struct listener {
    struct listener_config config;
    struct arena arena;        /* Requests while they are read. */
    struct arena answer_arena; /* Answers to queries while they are made. */
    struct requests requests;
    struct scheduler schedulers[LANES];
    struct {
        struct bytes body;
        enum frame_origin origin;
        uint64_t arrived_ns;
    } frame; /* The frame that is being handled. */
    struct bind_set binds[LISTENER_BINDS_MAX];
    unsigned n_binds;
    unsigned n_binds_open;
    struct access_policy *policy; /* NULL: none. */
    uint64_t policy_index;        /* Events up to this one were filtered by an older one. */
    struct access_log denials;
    bool has_trace; /* The request that is being read belongs to this trace: */
    struct trace_context trace;
    struct buf changed;     /* A command with a field set by us. */
    struct conn_list fresh; /* No hello yet; oldest first. */
    struct conn_list conns;
    struct inquiry_queue inquiries;
    unsigned n_tries; /* That wait for their answers. */
    unsigned n_conns;
    size_t output_bytes; /* Waiting for all clients, as of when each was last looked at. */
    bool draining;
    uint64_t told_full_ms;         /* When "too many connections" was logged last. */
    uint64_t old_mount_log_due_ms; /* No refused directory rename is logged before this time. */
    struct histogram command_us;
    unsigned what; /* Kind of the request at hand, for what is counted. */
    struct request_stats counts;
    struct listener_stats stats;
    void (*closed)(void *arg);
    void *closed_arg;
};

/* Where to append frames; NULL when the connection has too much unread output (it is doomed). */
struct buf *conn_out(struct conn *c);
void conn_close(struct conn *c);

/* What the client may do, as of now. */
struct access *conn_access(struct conn *c);

/* May it send that?  What may not is counted and logged, and the sentence for the client is
 * appended, with a NUL.
 *
 * @bytes:    the packed command; set to another one (that lasts until the next call) if it may do
 * it with a field changed.
 * @answered: the answer is about to be made; else it is to be asked for.
 * @ret_code: the result to send for ACCESS_UNRESOLVED.
 * Return: ACCESS_YES, _NO, _NO_SESSION, _LATER or _UNRESOLVED. */
enum access_answer conn_may_command(struct conn *c,
                                    const struct lock_command *command,
                                    struct bytes *bytes,
                                    enum lock_code *ret_code,
                                    struct buf *ret_message);
bool conn_may_query(struct conn *c, const Hf__Query *q, bool answered, struct buf *ret_message);
bool conn_may_admin(struct conn *c, struct buf *ret_message);

/* struct events_sub.filter */
const struct lock_effect *
conn_filter(void *arg, const struct lock_effect *effect, struct lock_effect *room);

/* old_mounts.c ----------------------------------------------------------------------------- */

enum old_mount_verdict { OLD_MOUNT_ALLOW, OLD_MOUNT_REFUSE, OLD_MOUNT_RETRY };

void old_mount_note_hello(struct conn *c, const Hf__ClientHello *hello);

/* Check whether a command would rename a directory that an older mount may be using.  The caller's
 * session_id must be that of the command.  A refusal is logged. */
enum old_mount_verdict old_mount_check(struct conn *caller, const struct lock_command *command);

/* listener_trace.c ------------------------------------------------------------------------- */

/* Who it is, without a trace.  With an audit it is called at the hello, so that it is known when
 * the stream is gone. */
const struct listener_asker *conn_who(struct conn *c);

/* A frame came, with these bytes as its trace (ClientFrame.trace; may be empty). */
void conn_trace(struct conn *c, struct bytes trace);

/* A request was begun: its place in a trace, its span, a debug line. */
void conn_trace_request(struct conn *c, struct request *r, const char *name, struct bytes path);

/* It is answered: with a failure's sentence, or NULL. */
void request_trace_answered(struct request *r, const char *failure);

/* The client is gone, but its command is under way: who it was is kept with that. */
void request_keep_asker(struct request *r);

/* The client is gone, but its command is under way: who it was is kept with that. */
void request_keep_asker(struct request *r);

/* A line of what the client may not do. @what: the verb; may be NULL. */
void conn_audit_denied(struct conn *c, const char *what, struct bytes path, struct bytes reason);

/* What an operator asked for, kept with the request; and what became of it. */
void conn_audit_admin(struct conn *c, struct request *r, const Hf__Admin *a);
void request_audit_admin(struct listener *l,
                         const struct request *r,
                         enum replica_status status,
                         const char *text);

/* End the Events frame that is being gathered, so that what is appended next comes after it. */
void conn_seal_events(struct conn *c);

/* Append one field of an Events frame (struct events_sub.deliver). */
void conn_event(void *arg, struct bytes field);

/* Give a command to the node, if its client is still there.
 *
 * Return: false: it was not taken; the client was told, and the request is over. */
bool request_submit(struct listener *l, struct request *r, struct bytes command);

/* A frame of a client. Return: 0, or a negative errno that ends the connection. */
int conn_frame(struct conn *c, struct bytes body);

/* Handle a request that a scheduler returned, and free it. */
void conn_dequeued(struct scheduled *q, enum frame_origin origin);

#endif
