/* What all kinds of client requests share: admission, lifetime and error responses.
 *
 * listener_frame.c parses the frames.  listener_command.c, listener_query.c and listener_admin.c each
 * handle one kind of request. */
#ifndef HOLDFAST_LISTENER_LISTENER_REQUEST_H
#define HOLDFAST_LISTENER_LISTENER_REQUEST_H

#include "raftstore/listener/listener_internal.h"
#include "raftstore/lock/resolve.h"

void conn_respond(struct conn *c, const Hf__NodeFrame *frame);

/* Send an error response, which also names the leader. */
void conn_respond_error(struct conn *c,
                        uint64_t frame_id,
                        Hf__Failure__Code code,
                        const char *text);

/* The same for a status of the replica.  @text: NULL or empty for that status's default. */
void conn_respond_status(struct conn *c,
                         uint64_t frame_id,
                         enum replica_status status,
                         const char *text);

/* Send a DENIED response, and free the NUL-terminated `message`. */
void conn_deny(struct conn *c, uint64_t frame_id, struct buf *message);

/* Return true if the request in the current frame may proceed. Otherwise it has been queued, or
 * rejected because it timed out in the queue or was evicted. A command that renews or releases a
 * hold proceeds instead of being rejected, because load must not cost a holder its lock. */
bool conn_admit(struct conn *c, uint64_t frame_id, enum lane lane, enum replica_urgency urgency);

/* Allocate a request. If the node is stopping or the client has too many in flight, send an error
 * and return NULL. */
struct request *conn_begin_request(struct conn *c, uint64_t frame_id, enum request_kind kind);

/* Free a request, and return its cost to the scheduler. */
void listener_end_request(struct listener *l, struct request *r);

/* Send an error response for `r` and end its span. */
void conn_fail_request(struct conn *c,
                       struct request *r,
                       enum replica_status status,
                       const char *text);

/* Trace a request under the current path of its target. */
void request_trace_target(struct conn *c,
                          struct request *r,
                          const char *name,
                          const struct lock_target *target);

/* Return the name of a request's type, for its span. */
const char *request_enum_name(const ProtobufCEnumDescriptor *descriptor, int value);

/* Handle one request of a client. */
void conn_command(struct conn *c, uint64_t frame_id, struct bytes bytes);
void conn_query(struct conn *c,
                uint64_t frame_id,
                const Hf__Query *q,
                Hf__ClientFrame__ReadMode mode);
void conn_admin(struct conn *c, uint64_t frame_id, const Hf__Admin *a);

#endif
