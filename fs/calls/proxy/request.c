/* Handles the requests of the proxy's clients.
 *
 * An unprivileged user's lock commands and path queries are authorized one at a time, in order of
 * arrival. Keepalives and other requests that need no lookup bypass that queue. */
#include "fs/calls/proxy/proxy_internal.h"

#include "fs/calls/ops/rate_limit.h"
#include "fs/calls/ops/state.h"
#include "fs/locks/cluster/target.h"
#include "raftstore/base/credentials.h"
#include "raftstore/wire/frame.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <stdlib.h>

static const char refused[] =
    "through a mount's socket, only root or the mount's owner may send this request";
static const char cannot_stop[] =
    "below feature level 11, a break does not wait for the holder to stop, so only an "
    "administrator "
    "may break a lock; upgrade all nodes, or run the command as root on a node";
static const char too_many[] = "too many requests are in flight on this connection";
static const char too_long[] =
    "the request has an invalid path or owner; a path may have 1023 bytes, 16 components and no "
    "NUL byte, and an owner 128 bytes";

static void forward(struct proxy_connection *l, struct bytes body)
{
    frame_add(stream_out(l->far), body);
}

/* Forward a frame with its command replaced by `c`. */
static void
forward_command(struct proxy_connection *l, const Hf__ClientFrame *frame, const Hf__Command *c)
{
    struct buf packed = BUF_INIT;
    Hf__ClientFrame out = HF__CLIENT_FRAME__INIT;
    pack_add(&packed, &c->base);
    out.id = frame->id;
    out.body_case = HF__CLIENT_FRAME__BODY_COMMAND;
    out.command = pack_binary(buf_bytes(&packed));
    out.trace = frame->trace;
    pack_add_frame(stream_out(l->far), &out.base);
    buf_deinit(&packed);
}

/* Forward a frame.  The response to a query or subscription can name paths that the mount has not
 * checked, so the node gets the user's credentials. */
static void forward_read(struct proxy_connection *l, Hf__ClientFrame *frame)
{
    struct buf credentials = BUF_INIT;
    user_access_credentials(&l->user, &credentials);
    if (frame->body_case == HF__CLIENT_FRAME__BODY_SUBSCRIBE)
        frame->subscribe->credentials = pack_binary(buf_bytes(&credentials));
    else if (frame->body_case == HF__CLIENT_FRAME__BODY_QUERY)
        frame->query->credentials = pack_binary(buf_bytes(&credentials));
    pack_add_frame(stream_out(l->far), &frame->base);
    buf_deinit(&credentials);
}

/* Forward a request whose response must be inspected.  @argument: see struct proxy_awaited. */
static void forward_awaited(struct proxy_connection *l,
                            Hf__ClientFrame *frame,
                            enum proxy_awaited_what what,
                            uint64_t argument)
{
    uint64_t id = proxy_await(l, frame->id, what, argument);
    if (id == 0) {
        proxy_fail(l, frame->id, HF__FAILURE__CODE__BUSY, too_many);
        return;
    }
    frame->id = id;
    forward_read(l, frame);
}

/* Return true for a SESSION_OPEN that also acquires locks (lock_command.session_number). */
static bool opens_and_acquires(const Hf__Command *c)
{
    return c->op == LOCK_OP_SESSION_OPEN && c->session_number != 0 && c->n_paths > 0;
}

/* Overwrite the command's identity fields with the credentials that the kernel reported. */
static void set_user(const struct proxy_connection *l, Hf__Command *c)
{
    const struct proxy *r = l->proxy;
    if (c->op == LOCK_OP_SESSION_OPEN && (!l->user.is_owner || r->hub.tls != NULL))
        /* The mount's certificate is valid only for this host. */
        c->host = pack_binary(bytes_str(r->host));
    bool opens_for_user = c->op == LOCK_OP_SESSION_OPEN && !l->user.is_owner;
    /* The history names the sender of a break, and of a release that may not come from the holder. */
    bool is_recorded =
        c->op == LOCK_OP_BREAK || (c->op == LOCK_OP_RELEASE && (c->flags & LOCK_F_IDLE) != 0);
    if (c->op == LOCK_OP_BREAK)
        c->owner = (ProtobufCBinaryData){}; /* The audit log would take a subject from it. */
    if (c->op != LOCK_OP_ACQUIRE && c->op != LOCK_OP_CONFIRM_STOP && c->session_number == 0 &&
        !opens_for_user && !is_recorded)
        return;
    c->uid = l->user.uid;
    c->gid = l->user.gid;
    if (c->user.len > 0 || is_recorded) /* Otherwise the cluster may not accept a name. */
        c->user = pack_binary(bytes_str(user_names_get(r->fs->user_names, c->uid)));
    if (l->user.pid != 0)
        c->pid = l->user.pid;
    c->perm &= 0777u;
}

static void open_session(struct proxy_connection *l, Hf__ClientFrame *frame, Hf__Command *c)
{
    uint64_t id = proxy_await(l, frame->id, PROXY_OPEN, c->ttl_ms);
    if (id == 0) {
        proxy_fail(l, frame->id, HF__FAILURE__CODE__BUSY, too_many);
        return;
    }
    frame->id = id;
    forward_command(l, frame, c);
}

/* ---- Authorization queue ---- */

static void enqueue(struct proxy_connection *l, struct bytes body)
{
    struct proxy_request *q = xmalloc(sizeof *q + body.size);
    q->size = body.size;
    memcpy(q->body, body.data, body.size);
    TAILQ_INSERT_TAIL(&l->requests, q, entry);
    l->n_requests++;
    l->request_bytes += body.size;
}

static void drop_first(struct proxy_connection *l)
{
    struct proxy_request *q = TAILQ_FIRST(&l->requests);
    TAILQ_REMOVE(&l->requests, q, entry);
    l->n_requests--;
    l->request_bytes -= q->size;
    proxy_check_end(l);
    free(q);
}

void proxy_requests_clear(struct proxy_connection *l)
{
    while (!TAILQ_EMPTY(&l->requests))
        drop_first(l);
}

/* Forward an authorized request, or send the client a failure. */
static void settle(struct proxy_connection *l,
                   Hf__ClientFrame *frame,
                   const Hf__Command *c,
                   enum proxy_verdict verdict,
                   const char *why)
{
    if (verdict == PROXY_DENY)
        proxy_fail(l, frame->id, HF__FAILURE__CODE__DENIED, why);
    else if (verdict == PROXY_UNKNOWN && c == NULL)
        proxy_fail(l, frame->id, HF__FAILURE__CODE__NO_QUORUM,
                   "the mount cannot check permissions: no response from the cluster; retry later");
    else if (verdict == PROXY_UNKNOWN)
        proxy_fail(l, frame->id, HF__FAILURE__CODE__BUSY,
                   "the mount cannot check permissions: no response from the cluster; retry later");
    else if (c != NULL)
        forward_command(l, frame, c);
    else if (frame->body_case == HF__CLIENT_FRAME__BODY_SUBSCRIBE ||
             frame->query->what == HF__QUERY__WHAT__HISTORY)
        forward_read(l, frame);
    else
        forward_awaited(l, frame,
                        frame->query->what == HF__QUERY__WHAT__LIST ? PROXY_LIST : PROXY_SHOW, 0);
}

/* Return the command whose permission check applies to `c`: for a SESSION_OPEN, the acquire that it
 * contains, in `room`. */
static Hf__Command *command_to_check(Hf__Command *c, Hf__Command *room)
{
    if (!opens_and_acquires(c))
        return c;
    *room = *c;
    room->op = LOCK_OP_ACQUIRE;
    room->token = room->ttl_ms = 0;
    return room;
}

/* Authorize a command and forward it, or send the client a failure.  A SESSION_OPEN whose acquire is
 * not allowed is forwarded without it; the client then sends the acquire and gets the reason. */
static void settle_command(struct proxy_connection *l,
                           Hf__ClientFrame *frame,
                           Hf__Command *c,
                           const struct proxy_facts *facts)
{
    Hf__Command room;
    const char *why = "";
    set_user(l, c);
    Hf__Command *checked = command_to_check(c, &room);
    enum proxy_verdict verdict = proxy_authorize_command(&l->user, facts, checked, &why);
    struct buf credentials = BUF_INIT;
    if (c->op == LOCK_OP_BREAK)
        c->flags = LOCK_F_TEAM;
    /* A file can be created after the lookups, so the lock table checks an acquire again. */
    if (checked->op == LOCK_OP_ACQUIRE || (c->flags & LOCK_F_TEAM) != 0) {
        user_access_credentials(&l->user, &credentials);
        c->credentials = pack_binary(buf_bytes(&credentials));
        c->needs = checked->op == LOCK_OP_ACQUIRE ? NEEDS_LOCK : 0;
    }
    if ((c->flags & LOCK_F_TEAM) != 0 && l->proxy->read_only) {
        proxy_fail(l, frame->id, HF__FAILURE__CODE__DENIED,
                   "cannot end another user's lock through a read-only mount; use a writable one");
    } else if (checked == c) {
        settle(l, frame, c, verdict, why);
    } else {
        c->gid = checked->gid;
        if (verdict != PROXY_ALLOW)
            c->n_paths = 0;
        open_session(l, frame, c);
    }
    c->credentials = (ProtobufCBinaryData){0};
    buf_deinit(&credentials);
}

/* Return the query whose permission check applies to a frame. For a subscription, this is a
 * stand-in query in `room`: subscribing needs search permission on the root directory, as does
 * reading the same events from `.holdfast/events`. */
static const Hf__Query *query_of(const Hf__ClientFrame *frame, Hf__Query *room)
{
    if (frame->body_case == HF__CLIENT_FRAME__BODY_QUERY)
        return frame->query;
    *room = (Hf__Query)HF__QUERY__INIT;
    room->what = HF__QUERY__WHAT__SHOW;
    room->path = pack_binary(bytes_str("events"));
    return room;
}

/* Return true if the frame queries a lock that the user may break.  @facts: may be NULL. */
static bool is_show_of_team(const struct proxy_connection *l,
                            const Hf__ClientFrame *frame,
                            const struct proxy_facts *facts)
{
    return facts != nullptr && frame->body_case == HF__CLIENT_FRAME__BODY_QUERY &&
           frame->query->what == HF__QUERY__WHAT__SHOW &&
           proxy_user_may_break(&l->user, facts, pack_bytes(frame->query->path));
}

/* Authorize the first queued request.
 *
 * @facts: the lookup results; if NULL, the request may stay queued while lookups run. */
static void authorize_first(struct proxy_connection *l, const struct proxy_facts *facts)
{
    static const struct proxy_facts none;
    const struct proxy_request *q = TAILQ_FIRST(&l->requests);
    struct proxy_lookups *lookups = xmalloc(sizeof *lookups);
    struct arena arena;
    Hf__Query room;
    Hf__Command acquire;
    const char *why = "";
    arena_init(&arena);
    /* The frame was validated before it was queued. */
    Hf__ClientFrame *frame = (Hf__ClientFrame *)pack_parse(&arena, &hf__client_frame__descriptor,
                                                           bytes_of(q->body, q->size));
    Hf__Command *c = frame->body_case != HF__CLIENT_FRAME__BODY_COMMAND
                         ? NULL
                         : (Hf__Command *)pack_parse(&arena, &hf__command__descriptor,
                                                     pack_bytes(frame->command));
    if (facts != NULL)
        lookups->n = 0;
    else if (c != NULL)
        proxy_lookups_for_command(&l->user, command_to_check(c, &acquire), lookups);
    else
        proxy_lookups_for_query(query_of(frame, &room), lookups);
    bool known = lookups->n == 0;
    if (!known) {
        proxy_check_begin(l, lookups);
    } else if (c != NULL) {
        settle_command(l, frame, c, facts != NULL ? facts : &none);
    } else {
        enum proxy_verdict verdict = proxy_authorize_query(&l->user, facts != NULL ? facts : &none,
                                                           query_of(frame, &room), &why);
        if (verdict == PROXY_ALLOW && is_show_of_team(l, frame, facts))
            forward_awaited(l, frame, PROXY_SHOW, PROXY_MAY_BREAK);
        else
            settle(l, frame, NULL, verdict, why);
    }
    arena_deinit(&arena);
    free(lookups);
    if (known)
        drop_first(l);
}

void proxy_requests_run(struct proxy_connection *l)
{
    const struct proxy_request *q;
    while (!l->closed && (q = TAILQ_FIRST(&l->requests)) != NULL) {
        const struct proxy_facts *facts = l->check != NULL ? proxy_check_facts(l->check) : NULL;
        if ((l->check != NULL && facts == NULL) || !proxy_turn_admits(l, q->size))
            return;
        authorize_first(l, facts);
    }
}

/* ---- Incoming requests ---- */

/* Reject a request for a session that is not the user's. Respond as a node does for an unknown
 * session, so as not to reveal that another user has it. */
static void no_session(struct proxy_connection *l, uint64_t id)
{
    Hf__NodeFrame frame = HF__NODE_FRAME__INIT;
    Hf__Result result = HF__RESULT__INIT;
    result.code = LOCK_NO_SESSION;
    frame.id = id;
    frame.body_case = HF__NODE_FRAME__BODY_RESULT;
    frame.result = &result;
    pack_add_frame(stream_out(l->near), &frame.base);
}

/* Forward a keepalive.  If the session's TTL is unknown, intercept the node's response to learn it,
 * because a client that has reconnected does not send the TTL again. */
static void keep_session(struct proxy_connection *l, Hf__ClientFrame *frame, const Hf__Command *c)
{
    uint64_t id = l->session_ttl_ms == 0 ? proxy_await(l, frame->id, PROXY_KEEPALIVE, 0) : 0;
    if (id != 0)
        frame->id = id;
    forward_command(l, frame, c);
}

/* With TLS, root has only the mount's certificate, which is not that of an administrator. */
static void forward_for_owner(struct proxy_connection *l, Hf__ClientFrame *frame, Hf__Command *c)
{
    if (proxy_is_team_break(c) && l->proxy->hub.tls != nullptr &&
        client_has_stop_holds(l->proxy->fs->client))
        c->flags = LOCK_F_TEAM;
    set_user(l, c);
    forward_command(l, frame, c);
}

static void
on_command(struct proxy_connection *l, Hf__ClientFrame *frame, Hf__Command *c, struct bytes body)
{
    struct fs *fs = l->proxy->fs;
    const char *why;
    if (c == NULL) {
        proxy_fail(l, frame->id, HF__FAILURE__CODE__BAD_REQUEST, "malformed request");
        return;
    }
    if (l->refusal != nullptr && (c->op == LOCK_OP_ACQUIRE || opens_and_acquires(c))) {
        proxy_fail(l, frame->id, HF__FAILURE__CODE__BUSY, l->refusal);
        return;
    }
    if (c->op == LOCK_OP_ACQUIRE && !user_rate_allows(fs->ops->rate, l->user.uid)) {
        proxy_fail(l, frame->id, HF__FAILURE__CODE__BUSY,
                   "lock requests exceed the mount's rate= limit; retry later");
        return;
    }
    if (c->op == LOCK_OP_ACQUIRE && l->proxy->read_only) {
        proxy_fail(l, frame->id, HF__FAILURE__CODE__DENIED,
                   "cannot acquire a lock through a read-only mount");
        return;
    }
    /* A retried open returns the session that holds the owner's locks, so the owner must be the
     * user's. */
    if (c->op == LOCK_OP_SESSION_OPEN && !l->user.is_owner &&
        !proxy_is_own_owner(&l->user, pack_bytes(c->owner)))
        c->session_number = 0;
    /* Without the paths, the client sends a separate acquire.  That one is refused above, or counts
     * exactly once against rate=. */
    if (opens_and_acquires(c) && (l->proxy->read_only || fs->ops->rate != NULL))
        c->n_paths = 0;
    if (c->op == LOCK_OP_SESSION_OPEN && l->session_ttl_ms == 0)
        proxy_connection_set_ttl(l, c->ttl_ms);
    if (c->op == LOCK_OP_SESSION_CLOSE)
        proxy_admission_set_session(l, false);
    if (l->user.is_owner && c->op == LOCK_OP_SESSION_KEEPALIVE) {
        keep_session(l, frame, c);
    } else if (l->user.is_owner) {
        forward_for_owner(l, frame, c);
    } else if (!proxy_allows_command(c, &why)) {
        proxy_fail(l, frame->id, HF__FAILURE__CODE__DENIED, why);
    } else if (c->op == LOCK_OP_BREAK && !client_has_stop_holds(fs->client)) {
        proxy_fail(l, frame->id, HF__FAILURE__CODE__DENIED, cannot_stop);
    } else if (!proxy_command_fits(c)) {
        proxy_fail(l, frame->id, HF__FAILURE__CODE__BAD_REQUEST, too_long);
    } else if (opens_and_acquires(c)) {
        enqueue(l, body);
    } else if (c->op == LOCK_OP_SESSION_OPEN) {
        set_user(l, c);
        open_session(l, frame, c);
    } else if (!proxy_session_is_own(l->proxy, c->session_id, l->user.uid)) {
        no_session(l, frame->id);
    } else if (c->op == LOCK_OP_SESSION_KEEPALIVE) {
        keep_session(l, frame, c);
    } else if (c->op == LOCK_OP_SESSION_CLOSE) {
        forward_awaited(l, frame, PROXY_CLOSE, c->session_id);
    } else {
        enqueue(l, body);
    }
}

static void on_query(struct proxy_connection *l, Hf__ClientFrame *frame, struct bytes body)
{
    switch (frame->query->what) {
    case HF__QUERY__WHAT__STATUS:
    case HF__QUERY__WHAT__MEMBERS:
    case HF__QUERY__WHAT__SESSIONS:
    case HF__QUERY__WHAT__HOSTS:
    case HF__QUERY__WHAT__HOST_HOLDS:
    case HF__QUERY__WHAT__COUNTS:
        forward_read(l, frame);
        break;
    case HF__QUERY__WHAT__TOKEN:
        forward_awaited(l, frame, PROXY_TOKEN, 0);
        break;
    case HF__QUERY__WHAT__SHOW:
    case HF__QUERY__WHAT__LIST:
    case HF__QUERY__WHAT__HISTORY:
        if (!proxy_allows_query(frame->query))
            proxy_fail(l, frame->id, HF__FAILURE__CODE__DENIED, refused);
        else if (!proxy_path_fits(pack_bytes(frame->query->path)))
            proxy_fail(l, frame->id, HF__FAILURE__CODE__BAD_REQUEST, too_long);
        else
            enqueue(l, body);
        break;
    default:
        proxy_fail(l, frame->id, HF__FAILURE__CODE__DENIED, refused);
        break;
    }
}

static void
on_subscribe(struct proxy_connection *l, const Hf__ClientFrame *frame, struct bytes body)
{
    const Hf__Subscribe *s = frame->subscribe;
    if (s->session_id != 0 && !proxy_session_is_own(l->proxy, s->session_id, l->user.uid))
        proxy_fail(l, frame->id, HF__FAILURE__CODE__DENIED, "the session belongs to another user");
    else if (s->n_prefixes > 0)
        enqueue(l, body);
    else
        forward(l, body);
}

static void
dispatch(struct proxy_connection *l, Hf__ClientFrame *frame, struct arena *arena, struct bytes body)
{
    if (frame->body_case == HF__CLIENT_FRAME__BODY_COMMAND)
        on_command(
            l, frame,
            (Hf__Command *)pack_parse(arena, &hf__command__descriptor, pack_bytes(frame->command)),
            body);
    else if (l->user.is_owner || frame->body_case == HF__CLIENT_FRAME__BODY_PING)
        forward(l, body);
    else if (frame->body_case == HF__CLIENT_FRAME__BODY_QUERY)
        on_query(l, frame, body);
    else if (frame->body_case == HF__CLIENT_FRAME__BODY_SUBSCRIBE)
        on_subscribe(l, frame, body);
    else
        proxy_fail(l, frame->id, HF__FAILURE__CODE__DENIED, refused);
}

int proxy_request(struct proxy_connection *l, struct bytes body)
{
    struct arena arena;
    if (!proxy_frame_fits(body))
        return -EPROTO;
    arena_init(&arena);
    Hf__ClientFrame *frame =
        (Hf__ClientFrame *)pack_parse(&arena, &hf__client_frame__descriptor, body);
    int r = frame == NULL || frame->id == 0 || frame->id >= PROXY_IDS ? -EPROTO : 0;
    if (r == 0)
        dispatch(l, frame, &arena, body);
    arena_deinit(&arena);
    if (r == 0)
        proxy_requests_run(l);
    return r;
}
