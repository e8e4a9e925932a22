/* Parse and dispatch client requests, and send the responses. */
#include "raftstore/listener/listener_internal.h"

#include "raftstore/base/clock.h"
#include "raftstore/base/credentials.h"
#include "raftstore/base/json_size.h"
#include "raftstore/base/log.h"
#include "raftstore/base/protocol.h"
#include "raftstore/base/version.h"
#include "raftstore/listener/access.h"
#include "raftstore/lock/resolve.h"
#include "raftstore/replica/translate.h"
#include "raftstore/wire/frame.h"
#include "raftstore/wire/level.h"
#include "raftstore/wire/trace.h"
#include "raftstore/wire/varint.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include <jansson.h>

/* The scheduler counts each unit of a command's work as this many bytes.  A client's expensive commands
 * then wait in its own queue, and not in the replica's, where they would delay every keepalive. */
#define WORK_BYTES ((size_t)128)

static void put(struct conn *c, const Hf__NodeFrame *frame)
{
    struct buf *out = conn_out(c);
    if (out != NULL)
        pack_add_frame(out, &frame->base);
}

static void fail(struct conn *c, uint64_t frame_id, Hf__Failure__Code code, const char *text)
{
    struct listener *l = c->listener;
    struct listener_leader leader = l->config.leader(l->config.arg);
    Hf__NodeFrame frame = HF__NODE_FRAME__INIT;
    Hf__Failure failure = HF__FAILURE__INIT;
    failure.code = code;
    failure.text = (char *)(uintptr_t)text; /* The encoder only reads the string. */
    failure.leader_id = leader.id;
    failure.leader_client_address = (char *)(uintptr_t)leader.address;
    frame.id = frame_id;
    frame.body_case = HF__NODE_FRAME__BODY_FAILURE;
    frame.failure = &failure;
    if (code == HF__FAILURE__CODE__BUSY)
        l->stats.refused_busy++;
    request_stats_failed(&l->counts, l->what, (int)code);
    put(c, &frame);
}

static void
fail_status(struct conn *c, uint64_t frame_id, enum replica_status status, const char *text)
{
    static const struct {
        Hf__Failure__Code code;
        const char *text;
    } table[] = {
        [REPLICA_OK] = {HF__FAILURE__CODE__UNKNOWN, "internal error"},
        [REPLICA_NOT_LEADER] = {HF__FAILURE__CODE__NOT_LEADER, "this node is not the leader"},
        [REPLICA_UNKNOWN] = {HF__FAILURE__CODE__UNKNOWN,
                             "leadership was lost: the outcome is unknown; retry the request"},
        [REPLICA_BUSY] = {HF__FAILURE__CODE__BUSY,
                          "the node is busy: too many requests are waiting; retry later"},
        [REPLICA_NO_QUORUM] = {HF__FAILURE__CODE__NO_QUORUM,
                               "no quorum: too few nodes responded in time"},
        [REPLICA_BAD] = {HF__FAILURE__CODE__BAD_REQUEST, "malformed request"},
        [REPLICA_REFUSED] = {HF__FAILURE__CODE__REFUSED,
                             "the cluster's membership rules do not allow this change"},
        [REPLICA_STOPPED] = {HF__FAILURE__CODE__SHUTTING_DOWN, "this node is stopping"},
    };
    size_t i = (size_t)status < sizeof table / sizeof table[0] ? (size_t)status : REPLICA_OK;
    fail(c, frame_id, table[i].code, text != NULL && *text != '\0' ? text : table[i].text);
}

/* Send an error response for `r` and end its span. */
static void
fail_request(struct conn *c, struct request *r, enum replica_status status, const char *text)
{
    request_trace_end(r, status == REPLICA_NOT_LEADER ? "not the leader"
                                                      : "the request was not executed");
    fail_status(c, r->frame_id, status, text);
}

/* Send a DENIED response, and free the NUL-terminated `message`. */
static void deny(struct conn *c, uint64_t frame_id, struct buf *message)
{
    fail(c, frame_id, HF__FAILURE__CODE__DENIED, (const char *)message->data);
    buf_deinit(message);
}

/* Requests. -------------------------------------------------------------------------------- */

/* Hand a client over to be forwarded to another node, or refuse it.  Frees `c`. */
static void forward(struct conn *c, uint64_t node_id)
{
    const struct listener *l = c->listener;
    if (l->config.forward != NULL && !listener_is_full(l) &&
        l->config.forward(l->config.arg, node_id, c->stream, l->frame.body))
        c->stream = NULL;
    else
        fail(c, 0, HF__FAILURE__CODE__NOT_LEADER, "this node cannot forward to the leader now");
    conn_close(c);
}

static int on_hello(struct conn *c, const Hf__ClientHello *h)
{
    struct listener *l = c->listener;
    char agent[VERSION_AGENT_BYTES];
    if (h->version < WIRE_VERSION_MIN || h->version_min > WIRE_VERSION) {
        fail(c, 0, HF__FAILURE__CODE__VERSION,
             "client and node have no protocol version in common");
        conn_close(c); /* Closing flushes the response. */
        return 0;
    }
    if (c->surplus) {
        char text[140];
        (void)snprintf(text, sizeof text,
                       "the node is at its limit of %u client connections; raise its "
                       "--connections-max and descriptor limit",
                       l->config.connections_max);
        fail(c, 0, HF__FAILURE__CODE__BUSY, text);
        conn_close(c); /* Closing flushes the response. */
        return 0;
    }
    const char *why =
        l->config.refusal != NULL ? l->config.refusal(l->config.arg, c->stream) : NULL;
    if (why != NULL) {
        LOG_WARN_LIMITED("client refused", "why=%s", log_quote(bytes_str(why)));
        /* This is the only code that released clients treat as a permanent refusal. */
        fail(c, 0, HF__FAILURE__CODE__VERSION, why);
        conn_close(c); /* Closing flushes the response. */
        return 0;
    }
    if (h->forward_to != 0 && h->forward_to != l->config.node_id) {
        forward(c, h->forward_to);
        return 0;
    }
    uint32_t level = l->config.level(l->config.arg);
    if (h->level < level_clients_min(level)) {
        char text[200];
        (void)snprintf(
            text, sizeof text,
            "this cluster requires clients of Holdfast %s or later; upgrade Holdfast on this host",
            level_version(level_clients_min(level)));
        fail(c, 0, HF__FAILURE__CODE__VERSION, text);
        conn_close(c); /* Closing flushes the response. */
        return 0;
    }
    c->access.level = h->level;
    old_mount_note_hello(c, h);
    struct listener_leader leader = l->config.leader(l->config.arg);
    Hf__NodeFrame frame = HF__NODE_FRAME__INIT;
    Hf__NodeHello hello = HF__NODE_HELLO__INIT;
    hello.version = WIRE_VERSION;
    hello.version_min = WIRE_VERSION_MIN;
    (void)version_agent("holdfastd", agent);
    hello.agent = agent;
    hello.node_id = l->config.node_id;
    hello.leader_id = leader.id;
    hello.leader_client_address = (char *)(uintptr_t)leader.address;
    hello.level = level;
    hello.keeps_spares = true;
    hello.reports_term = l->config.replica != NULL;
    l->config.members(l->config.arg, &l->arena, &hello);
    frame.body_case = HF__NODE_FRAME__BODY_HELLO;
    frame.hello = &hello;
    put(c, &frame);
    conn_move(c, &l->conns);
    c->hello = true;
    c->accepts_probes = h->level >= 1;
    if (l->config.audit != NULL)
        (void)conn_requester(c);
    stream_set_frame_bytes_max(c->stream, FRAME_CLIENT_BYTES_MAX);
    LOG_DEBUG("client connected", "agent=%s host=%s", log_quote(bytes_str(h->agent)),
              log_quote(bytes_str(h->host)));
    return 0;
}

/* Return true for a session keepalive or close. These are exempt from the in-flight limit, because
 * a client sends few at a time. */
static bool is_keepalive(unsigned what)
{
    return what == LOCK_OP_SESSION_KEEPALIVE || what == LOCK_OP_SESSION_CLOSE;
}

/* Allocate a request. If the node is stopping or the client has too many in flight, send an error
 * and return NULL. */
static struct request *begin(struct conn *c, uint64_t frame_id, enum request_kind kind)
{
    struct listener *l = c->listener;
    if (l->draining) {
        fail_status(c, frame_id, REPLICA_STOPPED, NULL);
        return NULL;
    }
    if (c->n_requests[kind] >= LISTENER_REQUESTS_MAX && !is_keepalive(l->what)) {
        fail(c, frame_id, HF__FAILURE__CODE__BUSY,
             "too many requests are in flight on this connection");
        return NULL;
    }
    struct request *r = request_new(&l->requests, kind);
    r->owner = c;
    r->frame_id = frame_id;
    r->begin_ns = l->frame.arrived_ns;
    r->what = l->what;
    LIST_INSERT_HEAD(&c->requests, r, link);
    c->n_requests[kind]++;
    return r;
}

static void end(struct listener *l, struct request *r)
{
    struct conn *c = r->owner;
    enum lane lane = r->kind == REQUEST_QUERY ? LANE_READS : LANE_COMMANDS;
    scheduler_finish(&l->schedulers[lane], c != NULL ? &c->flows[lane] : NULL, r->cost);
    if (c != NULL) {
        LIST_REMOVE(r, link);
        c->n_requests[r->kind]--;
    }
    request_free(&l->requests, r);
}

static enum replica_urgency urgency_of(unsigned op)
{
    switch (op) {
    case LOCK_OP_SESSION_KEEPALIVE:
    case LOCK_OP_SESSION_CLOSE:
        return REPLICA_KEEPALIVE;
    case LOCK_OP_RENEW:
    case LOCK_OP_RELEASE:
    case LOCK_OP_CANCEL:
    case LOCK_OP_WAIT:
        return REPLICA_UPKEEP;
    default:
        return REPLICA_ORDINARY;
    }
}

/* Return true if the request in the current frame may proceed. Otherwise it has been queued, or
 * rejected because it timed out in the queue or was evicted. A command that renews or releases a
 * hold proceeds instead of being rejected, because load must not cost a holder its lock. */
static bool admit(struct conn *c, uint64_t frame_id, enum lane lane, enum replica_urgency urgency)
{
    struct listener *l = c->listener;
    struct scheduler *s = &l->schedulers[lane];
    enum frame_origin origin = l->frame.origin;
    if (origin == FRAME_ARRIVED && !scheduler_admits(s, &c->flows[lane])) {
        scheduler_enqueue(s, &c->flows[lane], l->frame.arrived_ns, l->frame.body);
        return false;
    }
    if (origin == FRAME_ARRIVED || origin == FRAME_ADMITTED || urgency != REPLICA_ORDINARY)
        return true;
    /* A read that times out in this queue fails with "no quorum", as it would in the replica. */
    bool read_timed_out = origin == FRAME_OVERDUE && lane == LANE_READS;
    fail_status(c, frame_id, read_timed_out ? REPLICA_NO_QUORUM : REPLICA_BUSY, NULL);
    return false;
}

/* Respond with a result that does not come from the log, and so has no timestamp. */
static void respond_code(struct conn *c, uint64_t frame_id, enum lock_code code)
{
    struct listener *l = c->listener;
    const struct lock_result result = {.code = code};
    struct buf *out = conn_out(c);
    request_stats_count(&l->counts, l->what, code);
    if (out != NULL)
        translate_result(&result, 0, frame_id, out);
}

/* Authorize a command. If it may not proceed, send the response and return false. */
static bool
may_command(struct conn *c, uint64_t frame_id, const struct lock_command *k, struct bytes *bytes)
{
    struct buf message = BUF_INIT;
    enum lock_code code = LOCK_INVALID;
    enum access_decision decision = conn_may_command(c, k, bytes, &code, &message);
    if (decision == ACCESS_NO)
        deny(c, frame_id, &message);
    /* The response does not reveal whether another client owns the session. */
    else if (decision == ACCESS_NO_SESSION)
        respond_code(c, frame_id, LOCK_NO_SESSION);
    else if (decision == ACCESS_UNRESOLVED)
        respond_code(c, frame_id, code);
    else if (decision == ACCESS_LATER)
        fail_status(c, frame_id, REPLICA_BUSY, NULL);
    buf_deinit(&message);
    return decision == ACCESS_YES;
}

/* Return true unless the command may rename a directory that a mount of an older release is using.
 * On false, the client has been sent an error. */
static bool is_safe_for_old_mounts(struct conn *c, uint64_t frame_id, const struct lock_command *k)
{
    enum old_mount_verdict verdict = old_mount_check(c, k);
    if (verdict == OLD_MOUNT_RETRY)
        fail_status(c, frame_id, REPLICA_BUSY, NULL);
    /* Clients of all releases since 0.2.0 report this result as EOPNOTSUPP. */
    else if (verdict == OLD_MOUNT_REFUSE)
        fail(c, frame_id, HF__FAILURE__CODE__VERSION,
             "cannot rename a directory while a mount older than Holdfast 0.3.0 is connected: "
             "upgrade the host that the leader's log names");
    return verdict == OLD_MOUNT_ALLOW;
}

/* Trace a request under the current path of its target. */
static void
trace_target(struct conn *c, struct request *r, const char *name, const struct lock_target *target)
{
    const struct listener_config *config = &c->listener->config;
    char buffer[LOCK_PATH_BYTES_MAX];
    struct bytes path;
    if (target->parent_id == 0 ||
        lock_locate(config->state(config->arg).table, target, buffer, &path) != LOCK_OK)
        path = target->path;
    conn_trace_request(c, r, name, path);
}

/* Session commands are frequent and of little interest, so they do not start traces. */
static bool is_session_op(enum lock_op op)
{
    return op == LOCK_OP_SESSION_OPEN || op == LOCK_OP_SESSION_KEEPALIVE ||
           op == LOCK_OP_SESSION_CLOSE;
}

/* Reject a command that needs a higher feature level (wire/level.h) than the cluster has. Applying
 * it would make nodes of different versions diverge. */
static void refuse_newer(struct conn *c, uint64_t frame_id, struct bytes command)
{
    char text[200];
    uint32_t wanted = level_of_command(command);
    (void)snprintf(
        text, sizeof text,
        "unsupported request: every node must run %s, and the cluster is still at feature level %u",
        level_version(wanted), c->listener->config.level(c->listener->config.arg));
    fail(c, frame_id, HF__FAILURE__CODE__VERSION, text);
}

bool request_submit(struct listener *l, struct request *r, struct bytes command)
{
    struct conn *c = r->owner;
    enum replica_status status = REPLICA_STOPPED;
    if (c == NULL || l->closed != NULL) {
        end(l, r);
        return false;
    }
    l->what = r->what;
    /* Read the clock after the request has arrived: cluster time is stamped from it, and the client
     * measures its deadline from before it sent the request. */
    status = l->config.submit(l->config.arg, clock_mono_ns(l->config.clock), request_id(r),
                              urgency_of(r->what), command);
    if (status == REPLICA_OK) {
        if (r->what != LOCK_OP_SESSION_KEEPALIVE)
            r->cost = scheduler_start(&l->schedulers[LANE_COMMANDS], &c->flows[LANE_COMMANDS],
                                      command.size + r->work * WORK_BYTES);
        return true;
    }
    if (status == REPLICA_TOO_NEW) {
        request_trace_end(r, "the cluster's feature level is too low");
        refuse_newer(c, r->frame_id, command);
    } else {
        fail_request(c, r, status, NULL);
    }
    end(l, r);
    return false;
}

static void on_command(struct conn *c, uint64_t frame_id, struct bytes bytes)
{
    struct listener *l = c->listener;
    struct lock_command checked;
    l->what = REQUEST_WHAT_OTHER;
    int rv = translate_parse(&l->arena, bytes, &checked);
    if (rv == -ENOTSUP) {
        refuse_newer(c, frame_id, bytes);
        return;
    }
    if (rv < 0 || !lock_op_is_client(checked.op)) {
        fail_status(c, frame_id, REPLICA_BAD, NULL);
        return;
    }
    l->what = (unsigned)checked.op;
    /* A keepalive may overtake the session's commands: it only moves the session's deadline and
     * acknowledges results that the client already has. */
    if (checked.op != LOCK_OP_SESSION_KEEPALIVE &&
        !admit(c, frame_id, LANE_COMMANDS, urgency_of(l->what)))
        return;
    if (!may_command(c, frame_id, &checked, &bytes))
        return;
    c->session_id = checked.session_id;
    if (!is_safe_for_old_mounts(c, frame_id, &checked))
        return;
    if (holder_probe_confirmed(c, &checked)) {
        respond_code(c, frame_id, LOCK_OK);
        return;
    }
    struct request *r = begin(c, frame_id, REQUEST_COMMAND);
    if (r == NULL)
        return;
    const struct lock_table *table = l->config.state(l->config.arg).table;
    r->work = table != NULL ? lock_estimate_work(table, &checked) : 0;
    if (l->has_trace || (l->config.spans != NULL && !is_session_op(checked.op))) {
        struct lock_target target = {checked.n_paths > 0 ? checked.paths[0] : bytes_of(NULL, 0),
                                     checked.parent_id, checked.file_id, checked.owner,
                                     (checked.flags & LOCK_F_OR_NAME) != 0};
        trace_target(c, r, lock_op_name(checked.op), &target);
    }
    if (holder_probe_defer(l, r, &checked, bytes) || !request_submit(l, r, bytes))
        return;
    l->stats.keepalives += checked.op == LOCK_OP_SESSION_KEEPALIVE;
    holder_probe_released(c, &checked);
}

/* Copy `data` to *at, point `data` at the copy, and advance *at. */
static void copy_bytes(ProtobufCBinaryData *data, uint8_t **at)
{
    if (data->len > 0)
        memcpy(*at, data->data, data->len);
    data->data = *at;
    *at += data->len;
}

/* Copy a query and its byte fields into one allocation. */
static Hf__Query *query_copy(const Hf__Query *q)
{
    uint8_t *p = xmalloc(sizeof *q + q->path.len + q->after.len + q->owner.len +
                         q->credentials.len + q->find.len);
    Hf__Query *copy = (Hf__Query *)p;
    *copy = *q;
    copy->base.n_unknown_fields = 0;
    copy->base.unknown_fields = NULL;
    p += sizeof *q;
    copy_bytes(&copy->path, &p);
    copy_bytes(&copy->after, &p);
    copy_bytes(&copy->owner, &p);
    copy_bytes(&copy->credentials, &p);
    copy_bytes(&copy->find, &p);
    return copy;
}

/* Authorize a query against the current state and send the response. Return false if it was denied.
 * @mode: how the read was served. */
static bool
respond_query(struct conn *c, uint64_t frame_id, const Hf__Query *q, Hf__ClientFrame__ReadMode mode)
{
    struct listener *l = c->listener;
    struct buf message = BUF_INIT;
    if (!conn_may_query(c, q, true, &message)) {
        deny(c, frame_id, &message);
        return false;
    }
    struct buf *out = conn_out(c);
    if (out == NULL)
        return true;
    size_t mark = out->size;
    l->config.answer(l->config.arg, &c->access, frame_id, q, &l->response_arena, out);
    if (mode != HF__CLIENT_FRAME__READ_MODE__PLAIN)
        listener_add_quorum(l, out, mark, mode == HF__CLIENT_FRAME__READ_MODE__UNCONFIRMED);
    arena_reset(&l->response_arena);
    return true;
}

static const char *enum_name(const ProtobufCEnumDescriptor *descriptor, int value)
{
    const ProtobufCEnumValue *v = protobuf_c_enum_descriptor_get_value(descriptor, value);
    return v != NULL ? v->name : "?";
}

/* Respond to a read and count it. */
static void serve_read(struct listener *l,
                       const struct request *r,
                       const Hf__Query *q,
                       Hf__ClientFrame__ReadMode mode)
{
    bool by_client = mode == HF__CLIENT_FRAME__READ_MODE__UNCONFIRMED;
    span_event(r->span, "read index confirmed", by_client ? "holdfast.by_client" : NULL, 1);
    if (r->owner == NULL || respond_query(r->owner, r->frame_id, q, mode))
        request_stats_done(&l->counts, r->what, LOCK_OK,
                           clock_mono_ns(l->config.clock) - r->begin_ns);
}

static void
on_query(struct conn *c, uint64_t frame_id, const Hf__Query *q, Hf__ClientFrame__ReadMode mode)
{
    struct listener *l = c->listener;
    struct buf message = BUF_INIT;
    unsigned what = (unsigned)q->what; /* Untrusted: the client can send any value. */
    l->what = what <= HF__QUERY__WHAT__HISTORY ? REQUEST_WHAT_QUERY + what : REQUEST_WHAT_OTHER;
    if (q->what == HF__QUERY__WHAT__STATUS) {
        /* STATUS reports local state and needs no quorum. */
        if (respond_query(c, frame_id, q, HF__CLIENT_FRAME__READ_MODE__PLAIN))
            request_stats_count(&l->counts, l->what, LOCK_OK);
        return;
    }
    if (q->path.len > LOCK_PATH_BYTES_MAX || q->after.len > LOCK_PATH_BYTES_MAX ||
        q->owner.len > LOCK_OWNER_BYTES_MAX ||
        q->credentials.len > 4 * (CREDENTIALS_GROUPS_MAX + 2)) {
        /* The limits bound the memory that query_copy() allocates. */
        fail_status(c, frame_id, REPLICA_BAD, "the path, cursor or owner in the query is too long");
        return;
    }
    if (!admit(c, frame_id, LANE_READS, REPLICA_ORDINARY))
        return;
    if (!conn_may_query(c, q, false, &message)) {
        deny(c, frame_id, &message);
        return;
    }
    struct request *r = begin(c, frame_id, REQUEST_QUERY);
    if (r == NULL)
        return;
    if (l->has_trace || l->config.spans != NULL) {
        struct lock_target target = {pack_bytes(q->path), q->parent_id, q->file_id,
                                     pack_bytes(q->owner), q->or_name};
        trace_target(c, r, enum_name(&hf__query__what__descriptor, (int)q->what), &target);
    }
    if (conn_read_unconfirmed(c, q, mode)) {
        serve_read(l, r, q, mode);
        request_trace_end(r, NULL);
        end(l, r);
        return;
    }
    r->body = query_copy(q);
    r->with_voters = mode != HF__CLIENT_FRAME__READ_MODE__PLAIN;
    enum replica_status status = l->config.read(l->config.arg, r->begin_ns, request_id(r));
    if (status != REPLICA_OK) {
        fail_request(c, r, status, NULL);
        end(l, r);
        return;
    }
    r->cost = scheduler_start(&l->schedulers[LANE_READS], &c->flows[LANE_READS], 0);
}

/* Serve a certificate request, which needs no admin right because clients renew their own
 * certificates with it. */
static void on_certificates(struct conn *c, uint64_t frame_id, const Hf__Admin *a)
{
    struct listener *l = c->listener;
    struct access_denial denial;
    char *certificate = stream_certificate(c->stream), *response = NULL;
    const char *text = NULL;
    const struct listener_certificates request = {
        .stream = c->stream,
        .json = pack_bytes(a->request),
        .certificate = certificate,
        .requester = conn_requester(c),
        .is_admin = access_admin(conn_access(c), &denial) == ACCESS_YES};
    enum replica_status status =
        l->draining ? REPLICA_STOPPED
                    : l->config.certificates(l->config.arg, &request, &response, &text);
    free(certificate);
    if (status != REPLICA_OK) {
        fail_status(c, frame_id, status, text);
        return;
    }
    Hf__NodeFrame frame = HF__NODE_FRAME__INIT;
    Hf__AdminReply reply = HF__ADMIN_REPLY__INIT;
    reply.response = pack_binary(bytes_str(response));
    frame.id = frame_id;
    frame.body_case = HF__NODE_FRAME__BODY_ADMIN;
    frame.admin = &reply;
    request_stats_count(&l->counts, l->what, LOCK_OK);
    put(c, &frame);
    free(response);
}

/* Whatever the policy says, any node can admit hosts, so it can list and record identities, and any
 * other host can give up its own key. */
static bool needs_no_admin_right(const struct conn *c, const Hf__Admin *a)
{
    const struct identity *peer = stream_identity(c->stream);
    if (a->what != HF__ADMIN__WHAT__IDENTITIES || peer == NULL)
        return false;
    json_t *request = json_loadb((const char *)a->request.data, a->request.len, 0, NULL);
    const char *action = json_string_value(json_object_get(request, "action"));
    bool is_allowed =
        action != NULL && (peer->kind == IDENTITY_NODE ? strcmp(action, "revoke") != 0
                                                       : strcmp(action, "leave") == 0);
    json_decref(request);
    return is_allowed;
}

static void on_admin(struct conn *c, uint64_t frame_id, const Hf__Admin *a)
{
    struct listener *l = c->listener;
    struct buf message = BUF_INIT;
    l->what = REQUEST_WHAT_ADMIN;
    const char *text = NULL;
    uint64_t now_ns = clock_mono_ns(l->config.clock);
    if (json_is_too_large(pack_bytes(a->request))) {
        fail_status(c, frame_id, REPLICA_BAD, JSON_TOO_LARGE);
        return;
    }
    if (a->what == HF__ADMIN__WHAT__CERTIFICATES && l->config.certificates != NULL) {
        on_certificates(c, frame_id, a);
        return;
    }
    if (!needs_no_admin_right(c, a) && !conn_may_admin(c, &message)) {
        deny(c, frame_id, &message);
        return;
    }
    struct request *r = begin(c, frame_id, REQUEST_ADMIN);
    if (r == NULL)
        return;
    if (l->has_trace || l->config.spans != NULL)
        conn_trace_request(c, r, enum_name(&hf__admin__what__descriptor, (int)a->what),
                           bytes_of(NULL, 0));
    conn_audit_admin(c, r, a);
    enum replica_status status = l->config.admin(l->config.arg, now_ns, request_id(r), a, &text);
    if (status != REPLICA_OK) {
        if (status != REPLICA_NOT_LEADER) /* The client retries at the leader, which audits it. */
            request_audit_admin(l, r, status, text);
        fail_request(c, r, status, text);
        end(l, r);
    }
}

static void on_subscribe(struct conn *c, uint64_t frame_id, const Hf__Subscribe *s)
{
    struct listener *l = c->listener;
    l->what = REQUEST_WHAT_SUBSCRIBE;
    if (c->sub == NULL) {
        c->sub = xcalloc(1, sizeof *c->sub);
        c->sub->deliver = conn_event;
        c->sub->overrun = conn_overrun;
        c->sub->arg = c;
    }
    if (s->from_index == 0) /* The new subscription starts where the old one ends. */
        events_catch_up(l->config.events, c->sub);
    c->sub->filter = l->policy != NULL || c->access.level < LEVEL_NEWEST ? conn_filter : NULL;
    if (events_subscribe(l->config.events, c->sub, s) < 0) {
        fail(c, frame_id, HF__FAILURE__CODE__BAD_REQUEST,
             "too many path prefixes in one event subscription");
        return;
    }
    Hf__NodeFrame frame = HF__NODE_FRAME__INIT;
    Hf__SubscribeReply reply = HF__SUBSCRIBE_REPLY__INIT;
    uint64_t applied = l->config.applied_index(l->config.arg);
    reply.gap = s->from_index != 0 && (!events_can_replay(l->config.events, s->from_index) ||
                                       s->from_index < l->policy_index);
    /* This node may lag behind the client's previous node, so `from_index` may exceed `applied`. */
    reply.index = c->sub->after_index = s->from_index == 0 || reply.gap ? applied : s->from_index;
    frame.id = frame_id;
    request_stats_count(&l->counts, l->what, LOCK_OK);
    frame.body_case = HF__NODE_FRAME__BODY_SUBSCRIBED;
    frame.subscribed = &reply;
    put(c, &frame);
    if (reply.index < applied)
        events_replay(l->config.events, c->sub, l->config.wall_offset_ns(l->config.arg));
}

/* @news: has the members to announce; may be NULL. */
static void send_pong(struct conn *c, uint64_t frame_id, const Hf__NodeHello *news)
{
    struct listener *l = c->listener;
    Hf__NodeFrame frame = HF__NODE_FRAME__INIT;
    Hf__Pong pong = HF__PONG__INIT;
    struct listener_leader leader = l->config.leader(l->config.arg);
    pong.leader_id = leader.id;
    pong.leader_heard_ms = leader.heard_ms;
    pong.level = l->config.level(l->config.arg);
    listener_add_term(l, &pong);
    if (news != NULL) {
        pong.members = news->members;
        pong.n_members = news->n_members;
    }
    frame.id = frame_id;
    frame.body_case = HF__NODE_FRAME__BODY_PONG;
    frame.pong = &pong;
    put(c, &frame);
}

static void notify(struct listener *l, const Hf__NodeHello *news)
{
    struct conn *c;
    TAILQ_FOREACH(c, &l->conns, link) {
        if (c->access.level > 0 && !c->doomed)
            send_pong(c, 0, news);
    }
}

void listener_notify_level(struct listener *l)
{
    notify(l, NULL);
}

void listener_notify_members(struct listener *l)
{
    Hf__NodeHello news = HF__NODE_HELLO__INIT;
    struct arena arena;
    arena_init(&arena);
    l->config.members(l->config.arg, &arena, &news);
    notify(l, &news);
    arena_deinit(&arena);
}

static int dispatch(struct conn *c, const Hf__ClientFrame *f)
{
    c->listener->what = REQUEST_WHAT_OTHER;
    if (!c->hello) {
        if (f->body_case != HF__CLIENT_FRAME__BODY_HELLO)
            return -EPROTO;
        if (!f->hello->is_spare || c->list != &c->listener->fresh)
            return on_hello(c, f->hello);
        conn_move(c, &c->listener->spares);
        return 0;
    }
    if (f->id == 0)
        return -EPROTO;
    switch (f->body_case) {
    case HF__CLIENT_FRAME__BODY_COMMAND:
        on_command(c, f->id, pack_bytes(f->command));
        return 0;
    case HF__CLIENT_FRAME__BODY_QUERY:
        on_query(c, f->id, f->query, f->read_mode);
        return 0;
    case HF__CLIENT_FRAME__BODY_SUBSCRIBE:
        on_subscribe(c, f->id, f->subscribe);
        return 0;
    case HF__CLIENT_FRAME__BODY_PING:
        send_pong(c, f->id, NULL);
        return 0;
    case HF__CLIENT_FRAME__BODY_ADMIN:
        on_admin(c, f->id, f->admin);
        return 0;
    case HF__CLIENT_FRAME__BODY__NOT_SET: /* A request type from a newer version. */
        fail(c, f->id, HF__FAILURE__CODE__BAD_REQUEST, "unknown kind of request");
        return 0;
    default:
        return -EPROTO;
    }
}

/* Parse a length-delimited protobuf field with a one-byte tag. Return the position after it, or
 * NULL if the input is not that field. */
static const uint8_t *
read_bytes(const uint8_t *p, const uint8_t *end, unsigned field, struct bytes *ret)
{
    uint64_t size;
    if (p == end || *p != (field << 3 | 2) || (p = varint_read(p + 1, end, &size)) == NULL ||
        size > (uint64_t)(end - p))
        return NULL;
    *ret = bytes_of(p, (size_t)size);
    return p + size;
}

/* Fast path: parse a ClientFrame that is exactly {id, command} or {id, command, trace} without
 * copying the command. Return false for any other frame. */
static bool frame_is_command(struct bytes body,
                             uint64_t *ret_id,
                             struct bytes *ret_command,
                             struct bytes *ret_trace)
{
    const uint8_t *p = body.data;
    const uint8_t *end = p + body.size;
    if (p == end || *p != (1 << 3 | 0) || (p = varint_read(p + 1, end, ret_id)) == NULL ||
        *ret_id == 0 || (p = read_bytes(p, end, 3, ret_command)) == NULL)
        return false;
    *ret_trace = bytes_of(NULL, 0);
    return p == end || read_bytes(p, end, WIRE_TRACE_FIELD, ret_trace) == end;
}

static int
handle_frame(struct conn *c, struct bytes body, enum frame_origin origin, uint64_t arrived_ns)
{
    struct listener *l = c->listener;
    uint64_t id;
    struct bytes command, trace;
    int rv;
    l->has_trace = false;
    l->frame.body = body;
    l->frame.origin = origin;
    l->frame.arrived_ns = arrived_ns;
    if (c->hello && frame_is_command(body, &id, &command, &trace)) {
        conn_trace(c, trace);
        on_command(c, id, command);
        rv = 0;
    } else {
        const Hf__ClientFrame *f =
            (const Hf__ClientFrame *)pack_parse(&l->arena, &hf__client_frame__descriptor, body);
        if (f != NULL)
            conn_trace(c, pack_bytes(f->trace));
        rv = f == NULL ? -EPROTO : dispatch(c, f);
    }
    arena_reset(&l->arena);
    return rv;
}

int conn_frame(struct conn *c, struct bytes body)
{
    return handle_frame(c, body, FRAME_ARRIVED, clock_mono_ns(c->listener->config.clock));
}

void conn_dequeued(struct scheduled *q, enum frame_origin origin)
{
    int rv = handle_frame(q->flow->owner, bytes_of(q->frame, q->size), origin, q->arrived_ns);
    assert(rv == 0); /* The frame was valid when it was queued. */
    free(q);
}

/* Request completion. ---------------------------------------------------------------------- */

static void command_span(struct request *r,
                         enum replica_status status,
                         const struct lock_result *result,
                         uint64_t index)
{
    if (status == REPLICA_OK) {
        span_event(r->span, "committed", "holdfast.index", (int64_t)index);
        span_text(r->span, "holdfast.result", bytes_str(lock_code_name(result->code)));
        if (result->token != 0)
            span_number(r->span, "holdfast.token", (int64_t)result->token);
    }
    request_trace_end(r, status == REPLICA_OK ? NULL : "the outcome is unknown");
}

void listener_command_done(struct listener *l,
                           uint64_t now_ns,
                           uint64_t id,
                           enum replica_status status,
                           const struct lock_result *result,
                           uint64_t index)
{
    struct request *r = request_find(&l->requests, id);
    if (r == NULL)
        return;
    struct conn *c = r->owner;
    uint64_t frame_id = r->frame_id, took_ns = now_ns - r->begin_ns;
    l->what = r->what;
    if (r->span != NULL)
        command_span(r, status, result, index);
    /* The leader delays keepalives on purpose, so they would distort the commit latency. */
    bool batched = r->what == LOCK_OP_SESSION_KEEPALIVE;
    if (status == REPLICA_OK && !batched)
        histogram_add(&l->command_us, now_ns, took_ns / NS_PER_US);
    if (status == REPLICA_OK)
        request_stats_done(&l->counts, r->what, result->code, took_ns);
    end(l, r);
    if (c == NULL)
        return;
    if (status != REPLICA_OK) {
        fail_status(c, frame_id, status, NULL);
        return;
    }
    /* A result follows the events before it, but a session's renewal must not depend on them. */
    if (!batched || result->code != LOCK_OK)
        events_catch_up(l->config.events, c->sub);
    /* A client takes a result's index to mean that it knows every break of its locks until then. */
    if (c->sub != NULL && c->sub->is_behind)
        index = 0;
    struct buf *out = conn_out(c);
    if (out == NULL)
        return;
    bool is_only_output = out->size == 0;
    translate_result(result, index, frame_id, out);
    /* A command that shares its entry with hundreds of keepalives must not wait for their writes. */
    if (batched && is_only_output)
        stream_flush_last(c->stream);
}

void listener_read_done(struct listener *l, uint64_t id, enum replica_status status)
{
    struct request *r = request_find(&l->requests, id);
    if (r == NULL)
        return;
    struct conn *c = r->owner;
    l->what = r->what;
    if (status == REPLICA_OK)
        serve_read(l, r, r->body,
                   r->with_voters ? HF__CLIENT_FRAME__READ_MODE__WITH_VOTERS
                                  : HF__CLIENT_FRAME__READ_MODE__PLAIN);
    if (c != NULL && status != REPLICA_OK)
        fail_status(c, r->frame_id, status, NULL);
    request_trace_end(r, status == REPLICA_OK ? NULL : "no quorum");
    end(l, r);
}

static void admin_counted(struct listener *l, const struct request *r)
{
    request_stats_done(&l->counts, r->what, LOCK_OK, clock_mono_ns(l->config.clock) - r->begin_ns);
}

void listener_admin_done(
    struct listener *l, uint64_t id, enum replica_status status, const char *text, uint64_t index)
{
    struct request *r = request_find(&l->requests, id);
    if (r == NULL)
        return;
    struct conn *c = r->owner;
    uint64_t frame_id = r->frame_id;
    l->what = r->what;
    if (status == REPLICA_OK)
        admin_counted(l, r);
    request_audit_admin(l, r, status, text);
    request_trace_end(r, status == REPLICA_OK ? NULL : text);
    end(l, r);
    if (c == NULL)
        return;
    if (status != REPLICA_OK) {
        fail_status(c, frame_id, status, text);
        return;
    }
    Hf__NodeFrame frame = HF__NODE_FRAME__INIT;
    Hf__AdminReply reply = HF__ADMIN_REPLY__INIT;
    reply.index = index;
    reply.text = (char *)(uintptr_t)(text != NULL ? text : "");
    frame.id = frame_id;
    frame.body_case = HF__NODE_FRAME__BODY_ADMIN;
    frame.admin = &reply;
    put(c, &frame);
}

bool listener_chunk(struct listener *l, uint64_t id, const Hf__SnapshotChunk *chunk)
{
    struct request *r = request_find(&l->requests, id);
    struct conn *c = r == NULL ? NULL : r->owner;
    struct buf *out = c == NULL ? NULL : conn_out(c);
    if (out == NULL) {
        if (r != NULL) {
            request_audit_admin(l, r, REPLICA_UNKNOWN, "the client disconnected");
            end(l, r);
        }
        return false;
    }
    Hf__NodeFrame frame = HF__NODE_FRAME__INIT;
    frame.id = r->frame_id;
    frame.body_case = HF__NODE_FRAME__BODY_CHUNK;
    frame.chunk = (Hf__SnapshotChunk *)(uintptr_t)chunk; /* The encoder only reads the chunk. */
    pack_add_frame(out, &frame.base);
    if (chunk->last) {
        admin_counted(l, r);
        request_audit_admin(l, r, REPLICA_OK, NULL);
        end(l, r);
    } else {
        c->chunk_request = id;
    }
    return true;
}
