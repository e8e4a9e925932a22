/* Inspects and filters the responses that unprivileged proxy clients receive. */
#include "fs/calls/proxy/proxy_internal.h"

#include "raftstore/wire/frame.h"
#include "raftstore/wire/pack.h"

uint64_t proxy_await(struct proxy_connection *l,
                     uint64_t id,
                     enum proxy_awaited_what what,
                     uint64_t argument)
{
    if (l->n_awaited == PROXY_AWAITED_MAX)
        return 0;
    uint64_t ours = PROXY_IDS + ++l->n_ids;
    l->awaited[l->n_awaited++] = (struct proxy_awaited){ours, id, what, argument};
    return ours;
}

/* Return the ID of a packed NodeFrame, which is its first field; 0 if the frame is not a response.
 */
static uint64_t id_of(struct bytes body)
{
    const uint8_t *p = body.data;
    uint64_t id = 0;
    if (body.size == 0 || p[0] != 1 << 3)
        return 0;
    for (size_t i = 1; i < body.size && i <= 10; i++) {
        id |= (uint64_t)(p[i] & 0x7f) << (7 * (i - 1));
        if (p[i] < 0x80)
            return id;
    }
    return 0;
}

static bool take(struct proxy_connection *l, uint64_t id, struct proxy_awaited *ret)
{
    for (unsigned i = 0; id != 0 && i < l->n_awaited; i++) {
        if (l->awaited[i].id != id)
            continue;
        *ret = l->awaited[i];
        l->awaited[i] = l->awaited[--l->n_awaited];
        return true;
    }
    return false;
}

/* ---- Filtering ---- */

/* Hide the holders, waiters and file of a directory entry that the user may not read. The entry's
 * name stays, because the user may list the directory. */
static void blank(Hf__Node *node)
{
    node->n_holds = node->n_waiters = node->n_delays = 0;
    node->file = NULL;
    node->blocker = NULL;
}

/* Hide the contents and notes of a private lock from a user who may break it, and so needs to see its
 * holders and their tokens. */
static void hide_texts(Hf__Node *node)
{
    node->file = nullptr;
    for (size_t i = 0; i < node->n_holds; i++)
        node->holds[i]->note.len = 0;
}

static bool must_hide_blocker_note(const struct access_user *u, const Hf__QueryReply *q)
{
    if (q->blocked_by == NULL || q->blocked_by->n_holds == 0 || q->n_nodes == 0)
        return false;
    if (q->blocked_by->holds[0]->uid == u->uid)
        return false;
    /* The directories above a lock in the queried tree have not been checked. */
    return lock_name_is_tree(pack_bytes(q->nodes[0]->path)) ||
           !proxy_user_may_read(u, q->blocked_by);
}

/* Remove what the user may not read from a response. Return: NULL, or an error message if the whole
 * response is denied. */
static const char *
filter(const struct access_user *u, const struct proxy_awaited *awaited, Hf__QueryReply *q)
{
    enum proxy_awaited_what what = awaited->what;
    if (must_hide_blocker_note(u, q))
        q->blocked_by->holds[0]->note.len = 0;
    for (size_t i = 0; i < q->n_nodes; i++) {
        Hf__Node *node = q->nodes[i];
        if (what == PROXY_TOKEN && (node->n_holds == 0 || node->holds[0]->uid != u->uid))
            return "the hold with this token belongs to another user";
        if (proxy_user_may_read(u, node))
            continue;
        if (what == PROXY_SHOW && awaited->argument == PROXY_MAY_BREAK && node->n_holds > 0)
            hide_texts(node);
        else if (what == PROXY_SHOW && node->type != LOCK_NODE_DIRECTORY)
            return "no read permission on the lock file";
        if (what == PROXY_LIST)
            blank(node);
    }
    return NULL;
}

bool proxy_intercept_response(struct proxy_connection *l, struct bytes body)
{
    struct proxy_awaited awaited;
    struct arena arena;
    if (l->n_awaited == 0 || !take(l, id_of(body), &awaited))
        return false;
    arena_init(&arena);
    Hf__NodeFrame *frame = (Hf__NodeFrame *)pack_parse(&arena, &hf__node_frame__descriptor, body);
    const char *why = frame == NULL ? "invalid response from the node" : NULL;
    bool is_result = frame != NULL && frame->body_case == HF__NODE_FRAME__BODY_RESULT;
    if (is_result && awaited.what == PROXY_KEEPALIVE)
        proxy_connection_set_ttl(l, frame->result->ttl_ms);
    else if (is_result && awaited.what == PROXY_CLOSE)
        proxy_session_on_closed(l->proxy, awaited.argument);
    else if (is_result && frame->result->code == LOCK_OK)
        proxy_session_on_opened(l->proxy, frame->result->session_id, l->user.uid, awaited.argument);
    if (frame != NULL && frame->body_case == HF__NODE_FRAME__BODY_QUERY)
        why = filter(&l->user, &awaited, frame->query);
    if (why != NULL) {
        proxy_fail(l, awaited.own, HF__FAILURE__CODE__DENIED, why);
    } else {
        frame->id = awaited.own;
        pack_add_frame(stream_out(l->near), &frame->base);
    }
    arena_deinit(&arena);
    return true;
}
