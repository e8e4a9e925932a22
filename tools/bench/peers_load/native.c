/* Benchmark client for Holdfast's native protocol. Each call runs the event loop until the response
 * arrives. */
#include "raftstore/base/protocol.h"
#include "raftstore/client/client.h"
#include "raftstore/wire/pack.h"
#include "tools/bench/peers_load/load.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define SESSION_TTL_MS 15000u
#define GRACE_MS       1000u
#define REQUEST_MS     10000u /* The client library retries until this timeout. */

struct native_session {
    uv_loop_t loop;
    struct client *client;
    char owner[32];
    uint64_t token; /* Fencing token of the held lock. */
    int status;     /* Result of the last request. */
    bool responded;
};

static int
native_open(const struct load_options *o, unsigned client, unsigned attempt, void **ret_session)
{
    struct native_session *s = calloc(1, sizeof *s);
    char addresses[1024] = "";

    if (s == NULL)
        return -ENOMEM;
    for (unsigned i = 0; i < o->n_targets; i++) {
        size_t n = strlen(addresses);
        (void)snprintf(addresses + n, sizeof addresses - n, "%s%s", i > 0 ? "," : "",
                       load_target(o, client, attempt + i));
    }
    (void)snprintf(s->owner, sizeof s->owner, "peers.%d", (int)getpid());
    int r = uv_loop_init(&s->loop);
    if (r == 0)
        r = client_new(&(struct client_config){.loop = &s->loop,
                                               .addresses = addresses,
                                               .agent = "peers-load",
                                               .session_ttl_ms = SESSION_TTL_MS},
                       &s->client);
    if (r != 0) {
        free(s);
        return r;
    }
    *ret_session = s;
    return 0;
}

static void native_close(void *session)
{
    struct native_session *s = session;

    client_close(s->client, GRACE_MS, NULL, NULL);
    (void)uv_run(&s->loop, UV_RUN_DEFAULT);
    (void)uv_loop_close(&s->loop);
    free(s);
}

static void on_result(void *arg, const struct client_result *r)
{
    struct native_session *s = arg;

    s->responded = true;
    s->status = r->status;
    if (r->status != 0)
        return;
    if (r->result->code == LOCK_OK)
        s->token = r->result->token;
    else
        s->status = r->result->code == LOCK_CONFLICT ? -EEXIST : -EPROTO;
}

static void on_reply(void *arg, const struct client_reply *r)
{
    struct native_session *s = arg;

    s->responded = true;
    s->status = r->status == 0 && r->query->n_nodes != 1 ? -ENOENT : r->status;
}

/* Wait for the response, unless `status` shows that sending the request failed. */
static int wait_for_response(struct native_session *s, int status)
{
    s->responded = status != 0;
    s->status = status;
    while (!s->responded)
        (void)uv_run(&s->loop, UV_RUN_ONCE);
    return s->status;
}

static int command(struct native_session *s, const char *lock, Hf__Command *c)
{
    ProtobufCBinaryData path = pack_binary(bytes_str(lock));

    c->paths = &path;
    c->n_paths = 1;
    c->owner = pack_binary(bytes_str(s->owner));
    return wait_for_response(s, client_command(s->client, c, REQUEST_MS, on_result, s, NULL));
}

static int native_acquire(void *session, const char *lock, bool wait)
{
    Hf__Command c = HF__COMMAND__INIT;

    c.op = LOCK_OP_ACQUIRE;
    c.flags = LOCK_F_PARENTS;
    c.mode = LOCK_EXCLUSIVE;
    c.kind = LOCK_KIND_API;
    c.ttl_ms = LOAD_TTL_S * UINT64_C(1000);
    c.wait_ms = wait ? LOAD_WAIT_MS : 0;
    c.pid = (uint32_t)getpid();
    return command(session, lock, &c);
}

static int native_release(void *session, const char *lock)
{
    struct native_session *s = session;
    Hf__Command c = HF__COMMAND__INIT;

    c.op = LOCK_OP_RELEASE;
    c.token = s->token;
    return command(s, lock, &c);
}

static int native_read(void *session, const char *lock)
{
    struct native_session *s = session;
    Hf__Query q = HF__QUERY__INIT;

    q.what = HF__QUERY__WHAT__SHOW;
    q.path = pack_binary(bytes_str(lock));
    q.brief = true;
    return wait_for_response(s, client_query(s->client, &q, REQUEST_MS, false, on_reply, s));
}

const struct load_service load_native = {
    .name = "native",
    .queues = true,
    .open = native_open,
    .close = native_close,
    .acquire = native_acquire,
    .release = native_release,
    .read = native_read,
};
