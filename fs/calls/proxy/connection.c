/* One proxied connection: a local client on one side ("near") and a node on the other ("far"). */
#include "fs/calls/proxy/proxy_internal.h"

#include "fs/host/sys/locked_proc.h"
#include "raftstore/base/log.h"
#include "raftstore/wire/frame.h"
#include "raftstore/wire/level.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#define SILENT_MS       2000u /* Wait for a hello after which new clients try other nodes first. */
#define HELLO_BYTES_MAX 4096u
/* Unsent output per client above which reading from the node and the client pauses. */
#define BACKLOG_BYTES (256u * 1024u)
/* Unsent output of one user's clients, and of all clients, above which a slow client is
 * disconnected.  One user alone therefore never causes another user's client to be disconnected. */
#define BACKLOG_USER (16u * 1024u * 1024u)
#define BACKLOG_ALL  (64u * 1024u * 1024u)
/* The watchdog's timeout for the daemon follows the shortest session TTL of the proxy's clients. A
 * shorter TTL counts as this value, so that a user cannot make that timeout arbitrarily short. */
#define TTL_MIN_MS    1000u
#define REQUESTS_MAX  64u           /* Queued requests per client; at this limit, reading pauses. */
#define REQUEST_BYTES (16u * 1024u) /* The same for their total size. */

static const struct stream_ops near_ops, far_ops;

static void count_user(const struct proxy_connection *l, enum user_measure measure)
{
    struct fs *fs = l->proxy->fs;
    user_counts_add_uid(&fs->user_counts, fs->namer.host, l->user.uid, measure);
}

void proxy_fail(struct proxy_connection *l, uint64_t id, Hf__Failure__Code code, const char *text)
{
    Hf__NodeFrame frame = HF__NODE_FRAME__INIT;
    Hf__Failure failure = HF__FAILURE__INIT;
    failure.code = code;
    failure.text = (char *)(uintptr_t)text; /* The text is only serialized. */
    frame.id = id;
    frame.body_case = HF__NODE_FRAME__BODY_FAILURE;
    frame.failure = &failure;
    if (code == HF__FAILURE__CODE__BUSY || code == HF__FAILURE__CODE__DENIED)
        count_user(l, USER_REFUSALS);
    pack_add_frame(stream_out(l->near), &frame.base);
}

void proxy_connection_unref(struct proxy_connection *l)
{
    if (--l->n_refs > 0)
        return;
    proxy_requests_clear(l);
    free(l->nodes);
    buf_deinit(&l->hello);
    free(l->host);
    free(l->user.groups);
    free(l);
}

void proxy_connection_close(struct proxy_connection *l)
{
    if (l->closed)
        return;
    l->closed = true;
    dial_cancel(l->dial);
    stream_close(l->near); /* Flushes pending output. */
    stream_close(l->far);
    LIST_REMOVE(l, entry);
    if (l->session_ttl_ms != 0) {
        l->proxy->n_sessions--;
        crash_context_set_session(l->user.pid, false);
    }
    proxy_admission_end(l);
    proxy_connection_unref(l);
}

static void refuse(struct proxy_connection *l, Hf__Failure__Code code, const char *text)
{
    LOG_DEBUG("proxy rejected a connection", "uid=%u pid=%u why=%s", (unsigned)l->user.uid,
              l->user.pid, log_quote(bytes_str(text)));
    proxy_fail(l, 0, code, text);
    proxy_connection_close(l);
}

void proxy_connection_set_ttl(struct proxy_connection *l, uint64_t ttl_ms)
{
    if (ttl_ms == 0 || ttl_ms > LOCK_TTL_MS_MAX || l->closed)
        return;
    l->proxy->n_sessions += l->session_ttl_ms == 0;
    crash_context_set_session(l->user.pid, true);
    proxy_admission_set_session(l, true);
    l->session_ttl_ms = ttl_ms > TTL_MIN_MS ? ttl_ms : TTL_MIN_MS;
    l->proxy->on_session(l->proxy->arg);
}

/* ---- Flow control ---- */

void proxy_connection_pace(struct proxy_connection *l)
{
    if (l->closed)
        return;
    if (!l->greeted || l->far_paused || l->n_requests >= REQUESTS_MAX ||
        l->request_bytes > REQUEST_BYTES || stream_pending_bytes(l->far) > BACKLOG_BYTES)
        stream_pause(l->near);
    else
        stream_resume(l->near);
}

static bool has_excess_backlog(const struct proxy *r, uid_t uid)
{
    const struct proxy_connection *l;
    size_t all_bytes = 0, user_bytes = 0;
    LIST_FOREACH(l, &r->links, entry) {
        size_t bytes = stream_pending_bytes(l->near);
        all_bytes += bytes;
        user_bytes += l->user.uid == uid ? bytes : 0;
    }
    return user_bytes > BACKLOG_USER || all_bytes > BACKLOG_ALL;
}

/* Apply backpressure for a client that reads too slowly. */
static void on_backlog(struct proxy_connection *l)
{
    if (has_excess_backlog(l->proxy, l->user.uid)) {
        LOG_WARN_LIMITED(
            "closing a connection to the mount's socket: too many responses are unread; "
            "resume or stop this user's suspended holdfast commands",
            "uid=%u pid=%u", (unsigned)l->user.uid, l->user.pid);
        proxy_connection_close(l);
        return;
    }
    stream_pause(l->far);
    l->far_paused = true;
    proxy_connection_pace(l);
    if (l->stuck_ms == 0)
        l->stuck_ms = uv_now(l->proxy->hub.loop);
}

static void on_near_drained(void *arg)
{
    struct proxy_connection *l = arg;
    l->stuck_ms = 0;
    if (!l->far_paused)
        return;
    l->far_paused = false;
    l->n_refs++; /* The node's buffered frames can close the connection. */
    stream_resume(l->far);
    proxy_connection_pace(l);
    proxy_connection_unref(l);
}

static void on_far_drained(void *arg)
{
    proxy_connection_pace(arg);
}

/* ---- Node side ---- */

static void dial_next(struct proxy_connection *l, const char *why);

/* Remember the member addresses that a node reports, because clients request nodes by these
 * addresses. */
static void learn_members(struct proxy *r, Hf__Member *const *members, size_t n_members)
{
    unsigned n = 0;
    for (size_t i = 0; i < n_members && n < PROXY_NODES_MAX; i++) {
        r->members[n].id = members[i]->node_id;
        (void)snprintf(r->members[n].address, sizeof r->members[n].address, "%s",
                       members[i]->client_address);
        n++;
    }
    if (n > 0)
        r->n_members = n;
}

/* Check a node's hello against its certificate. Return: NULL if it is valid, or an error message.
 */
static const char *check_node(const struct proxy_connection *l, const Hf__NodeFrame *frame)
{
    const struct identity *identity = stream_identity(l->far);
    if (frame == NULL || frame->body_case != HF__NODE_FRAME__BODY_HELLO)
        return "invalid handshake from the server; check that the address is the client port of a "
               "node";
    if (identity != NULL &&
        (identity->kind != IDENTITY_NODE || identity->node_id != WIRE_HELLO_SENDER(frame->hello)))
        return "the node's certificate does not match its node ID";
    return NULL;
}

static int on_node_hello(struct proxy_connection *l, struct bytes body)
{
    struct arena arena;
    arena_init(&arena);
    Hf__NodeFrame *frame = (Hf__NodeFrame *)pack_parse(&arena, &hf__node_frame__descriptor, body);
    bool failed = frame != NULL && frame->body_case == HF__NODE_FRAME__BODY_FAILURE;
    const char *why = failed ? NULL : check_node(l, frame);
    if (failed && l->took_spare) { /* The node may have refused only the spare connection. */
        arena_deinit(&arena);
        return -ECONNRESET;
    }
    if (failed) {
        frame_add(stream_out(l->near), body);
    } else if (why == NULL) {
        frame->hello->proxy_level = LEVEL_NEWEST;
        pack_add_frame(stream_out(l->near), &frame->base);
        learn_members(l->proxy, frame->hello->members, frame->hello->n_members);
        if (frame->hello->leader_id == WIRE_HELLO_SENDER(frame->hello))
            proxy_spare_prepare(l->proxy, l->host, l->nodes[l->n_tried - 1].address);
    }
    arena_deinit(&arena);
    if (why != NULL) {
        refuse(l, HF__FAILURE__CODE__UNKNOWN, why);
    } else if (failed) {
        proxy_connection_close(l);
    } else {
        l->greeted = true;
        free(l->nodes);
        l->nodes = NULL;
        proxy_connection_pace(l);
    }
    return 0;
}

/* A node announces new members in a Pong without a request ID, so that field comes first. */
static void check_for_members(struct proxy *r, struct bytes body)
{
    struct arena arena;
    if (body.size == 0 || ((const uint8_t *)body.data)[0] >> 3 != HF__NODE_FRAME__BODY_PONG)
        return;
    arena_init(&arena);
    const Hf__NodeFrame *frame =
        (Hf__NodeFrame *)pack_parse(&arena, &hf__node_frame__descriptor, body);
    if (frame != NULL && frame->body_case == HF__NODE_FRAME__BODY_PONG)
        learn_members(r, frame->pong->members, frame->pong->n_members);
    arena_deinit(&arena);
}

static int on_far_frame(void *arg, struct bytes body)
{
    struct proxy_connection *l = arg;
    if (!l->greeted)
        return on_node_hello(l, body);
    if (!proxy_turn_admits(l, body.size))
        return STREAM_LATER;
    struct active_request outer = crash_context_enter(REQUEST_SOCKET, l->user.uid, "response");
    check_for_members(l->proxy, body);
    if (!proxy_intercept_response(l, body))
        frame_add(stream_out(l->near), body);
    crash_context_leave(outer);
    if (stream_pending_bytes(l->near) > BACKLOG_BYTES)
        on_backlog(l);
    return 0;
}

static void on_far_ended(void *arg, int status)
{
    struct proxy_connection *l = arg;
    const char *tls_error = status == -EACCES ? stream_tls_error(l->far) : "";
    l->far = NULL;
    l->n_tried -= l->took_spare; /* The same node may accept a new connection. */
    if (l->greeted)
        proxy_connection_close(l); /* The client reconnects and retries its own requests. */
    else
        dial_next(l, tls_error[0] != '\0' ? tls_error : uv_strerror(status));
}

static const struct stream_ops far_ops = {
    .frame = on_far_frame,
    .ended = on_far_ended,
    .drained = on_far_drained,
};

static int send_hello(struct proxy_connection *l, struct stream *s)
{
    l->far = s;
    stream_share(s);
    int status = stream_start(s, &far_ops, l, FRAME_NODE_BYTES_MAX, PROXY_USER_TIMEOUT_MS);
    if (status == 0)
        buf_add(stream_out(s), l->hello.data, l->hello.size);
    return status;
}

static void on_dialed(void *arg, int status, struct stream *s)
{
    struct proxy_connection *l = arg;
    l->dial = NULL;
    if (status == 0)
        status = send_hello(l, s);
    if (status < 0) {
        stream_close(l->far);
        l->far = NULL;
        dial_next(l, uv_strerror(status));
    }
}

/* Return an allocated message if the mount's certificate is not valid now, or NULL.  A node that
 * rejects the certificate only closes the connection, which does not reveal the cause. */
static char *certificate_problem(const struct proxy *proxy)
{
    char *cause = NULL;
    int64_t now_s = (int64_t)(clock_wall_ns(clock_system()) / NS_PER_S);
    if (proxy->hub.tls == NULL || tls_context_check_time(proxy->hub.tls, now_s, &cause) == 0)
        return NULL;
    char *message =
        xasprintf("%s/tls.crt: %s; run 'holdfast doctor' as root for the commands that renew it",
                  proxy->fs->options->tls, cause);
    free(cause);
    return message;
}

/* Connect to the next candidate node, or fail the connection if none is left.
 * @why: the error of the previous attempt; NULL for the first attempt. */
static void dial_next(struct proxy_connection *l, const char *why)
{
    struct address a;
    if (l->n_tried < l->n_nodes && address_parse(l->nodes[l->n_tried].address, &a) == 0) {
        const char *address = l->nodes[l->n_tried++].address;
        struct stream *spare = why == NULL ? proxy_spare_take(l->proxy, l->host, address) : NULL;
        l->took_spare = spare != NULL;
        if (l->took_spare)
            (void)send_hello(l, spare); /* Cannot fail for a running stream. */
        else
            l->dial = dial_start(&l->proxy->hub, &a, PROXY_DIAL_MS, false, on_dialed, l);
        return;
    }
    char text[600], *invalid = certificate_problem(l->proxy);
    const char *last = l->n_tried > 0 ? l->nodes[l->n_tried - 1].address : "a node";
    if (invalid != NULL)
        why = invalid;
    (void)snprintf(text, sizeof text, "the mount cannot connect to %s: %s", last,
                   why != NULL ? why : "no valid address is known");
    refuse(l, HF__FAILURE__CODE__UNKNOWN, text);
    free(invalid);
}

/* ---- Node selection ---- */

/* Return true if `address` has accepted a connection but does not respond to its hello. */
static bool is_silent(const struct proxy *r, const char *address)
{
    for (const struct proxy_connection *l = LIST_FIRST(&r->links); l != NULL;
         l = LIST_NEXT(l, entry))
        if (l->far != NULL && !l->greeted && uv_now(r->hub.loop) - l->began_ms > SILENT_MS &&
            strcmp(l->nodes[l->n_tried - 1].address, address) == 0)
            return true;
    return false;
}

/* List all known nodes for this connection to try: the leader first, then the nodes that the mount
 * is connected to, then all other nodes.  The mount's own connection does not prove that the leader
 * serves new ones, so a silent leader comes last. */
static void choose_any(struct proxy_connection *l, const struct client_node *known, unsigned n)
{
    int leader_rank = 0;
    for (unsigned i = 0; i < n; i++)
        if (known[i].leads && is_silent(l->proxy, known[i].address))
            leader_rank = 3;
    for (int round = 0; round < 4; round++)
        for (unsigned i = 0; i < n; i++) {
            int rank = known[i].leads ? leader_rank : known[i].connected ? 1 : 2;
            if (rank == round)
                (void)snprintf(l->nodes[l->n_nodes++].address, sizeof l->nodes[0].address, "%s",
                               known[i].address);
        }
}

/* Make the node with address `member` the only one that this connection tries. The address may come
 * from the cluster's member list or from the addresses that the mount was started with. The mount's
 * own address for that node is tried first, but is obsolete if the node has moved. */
static void
choose(struct proxy_connection *l, const char *member, const struct client_node *known, unsigned n)
{
    const struct proxy *r = l->proxy;
    const char *address = NULL;
    uint64_t id = 0;
    for (unsigned i = 0; i < n; i++)
        if (strcmp(known[i].address, member) == 0)
            address = known[i].address;
    for (unsigned i = 0; i < r->n_members; i++)
        if (strcmp(r->members[i].address, member) == 0)
            id = r->members[i].id;
    for (unsigned i = 0; i < n && id != 0 && address == NULL; i++)
        if (known[i].node_id == id)
            address = known[i].address;
    if (address != NULL)
        (void)snprintf(l->nodes[l->n_nodes++].address, sizeof l->nodes[0].address, "%s", address);
    if (id != 0 && (address == NULL || strcmp(address, member) != 0))
        (void)snprintf(l->nodes[l->n_nodes++].address, sizeof l->nodes[0].address, "%s", member);
}

static void find_node(struct proxy_connection *l, const char *member)
{
    struct client_node known[PROXY_NODES_MAX];
    unsigned n = client_nodes(l->proxy->fs->client, known, PROXY_NODES_MAX);
    l->nodes = xcalloc(PROXY_NODES_MAX, sizeof *l->nodes);
    if (member[0] == '\0')
        choose_any(l, known, n);
    else
        choose(l, member, known, n);
    if (l->n_nodes == 0)
        refuse(l, HF__FAILURE__CODE__UNKNOWN,
               "the mount knows no cluster member with the requested address");
    else
        dial_next(l, NULL);
}

/* ---- Client side ---- */

/* Return true if `given` is the socket's key.  The time does not depend on which bytes match. */
static bool is_key(const char *given, const char *key)
{
    size_t size = strlen(key);
    unsigned differ = 0;
    if (strlen(given) != size)
        return false;
    for (size_t i = 0; i < size; i++)
        differ |= (unsigned char)(given[i] ^ key[i]);
    return differ == 0;
}

static void on_hello(struct proxy_connection *l, const Hf__ClientHello *h)
{
    const struct proxy *r = l->proxy;
    Hf__ClientFrame frame = HF__CLIENT_FRAME__INIT;
    Hf__ClientHello hello = HF__CLIENT_HELLO__INIT;
    if (!is_key(h->relay_key, r->fs->socket_key)) {
        refuse(l, HF__FAILURE__CODE__DENIED,
               "invalid key for the mount's socket; connecting requires access to the mount");
        return;
    }
    if (l->refusal != nullptr && !h->is_upkeep) {
        proxy_admission_refuse(l, l->refusal);
        return;
    }
    hello.version = h->version;
    hello.version_min = h->version_min;
    hello.agent = h->agent;
    hello.host = l->user.is_owner && r->hub.tls == NULL ? h->host : (char *)(uintptr_t)r->host;
    hello.level = h->level;
    hello.has_uid = true;
    hello.uid = l->user.uid;
    hello.forward_to = h->forward_to;
    frame.body_case = HF__CLIENT_FRAME__BODY_HELLO;
    frame.hello = &hello;
    pack_add_frame(&l->hello, &frame.base);
    l->host = xstrdup(hello.host != NULL ? hello.host : "");
    stream_set_frame_bytes_max(l->near, FRAME_CLIENT_BYTES_MAX);
    stream_pause(l->near);
    find_node(l, h->member);
}

static int handle_frame(struct proxy_connection *l, struct bytes body)
{
    if (l->hello.size > 0) {
        if (!proxy_turn_admits(l, body.size))
            return STREAM_LATER;
        int r = proxy_request(l, body);
        /* The proxy itself responds to some requests, so pausing the node is not enough. */
        if (r == 0 && stream_pending_bytes(l->near) > BACKLOG_BYTES)
            on_backlog(l);
        else if (r == 0)
            proxy_connection_pace(l);
        return r;
    }
    struct arena arena;
    arena_init(&arena);
    const Hf__ClientFrame *frame =
        (Hf__ClientFrame *)pack_parse(&arena, &hf__client_frame__descriptor, body);
    bool greets = frame != NULL && frame->body_case == HF__CLIENT_FRAME__BODY_HELLO;
    if (greets)
        on_hello(l, frame->hello);
    arena_deinit(&arena);
    return greets ? 0 : -EPROTO;
}

static int on_near_frame(void *arg, struct bytes body)
{
    struct proxy_connection *l = arg;
    struct active_request outer =
        crash_context_enter(REQUEST_SOCKET, l->user.uid, l->hello.size > 0 ? "request" : "hello");
    int r = handle_frame(l, body);
    crash_context_leave(outer);
    return r;
}

static void on_near_ended(void *arg, int status)
{
    struct proxy_connection *l = arg;
    (void)status;
    proxy_connection_close(l);
}

static const struct stream_ops near_ops = {
    .frame = on_near_frame,
    .ended = on_near_ended,
    .drained = on_near_drained,
};

/* Get the client's credentials from the kernel. Return: 0 or a negative errno. */
static int read_user(struct proxy_connection *l)
{
    struct ucred cred;
    uv_os_fd_t fd;
    socklen_t size = sizeof cred;
    int r = uv_fileno((uv_handle_t *)stream_handle(l->near), &fd);
    if (r < 0)
        return r;
    if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &cred, &size) < 0)
        return -errno;
    l->user.uid = cred.uid;
    l->user.gid = cred.gid;
    l->user.pid = cred.pid > 0 ? (uint32_t)cred.pid : 0;
    l->user.is_owner = cred.uid == 0 || cred.uid == geteuid() || l->proxy->is_open;
    size = 0;
    if (getsockopt(fd, SOL_SOCKET, SO_PEERGROUPS, NULL, &size) == 0)
        return 0; /* No supplementary groups. */
    if (errno != ERANGE)
        return -errno;
    l->user.groups = xmalloc(size);
    if (getsockopt(fd, SOL_SOCKET, SO_PEERGROUPS, l->user.groups, &size) < 0)
        return -errno;
    l->user.n_groups = size / sizeof l->user.groups[0];
    return 0;
}

static void admit(struct proxy_connection *l)
{
    if (proxy_admission_begin(l) && !l->proxy->serves_all &&
        !crash_context_has_session(l->user.pid))
        stream_pause(l->near);
}

void proxy_connection_accept(struct proxy *r, uv_stream_t *server)
{
    struct proxy_connection *l = xcalloc(1, sizeof *l);
    l->proxy = r;
    l->n_refs = 1;
    l->began_ms = uv_now(r->hub.loop);
    TAILQ_INIT(&l->requests);
    l->near = stream_new(&r->hub, true, TLS_SERVER);
    stream_share(l->near);
    LIST_INSERT_HEAD(&r->links, l, entry);
    int status = uv_accept(server, stream_handle(l->near));
    if (status == 0)
        status = read_user(l);
    if (status == 0)
        status = stream_start(l->near, &near_ops, l, HELLO_BYTES_MAX, 0);
    if (status < 0)
        proxy_connection_close(l);
    else if (!r->fs->options->allow_other && l->user.uid != geteuid())
        refuse(l, HF__FAILURE__CODE__DENIED,
               "the mount belongs to another user and was mounted without allow_other");
    else if (l->user.uid == r->fatal.uid && uv_now(r->hub.loop) < r->barred_until_ms)
        refuse(l, HF__FAILURE__CODE__BUSY,
               "a request of this user has just crashed the mount's daemon; retry in a second, "
               "and report a bug with the mount's log");
    else
        admit(l);
}
