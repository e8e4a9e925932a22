#include "tests/sim/cable.h"

#include <errno.h>
#include <stdlib.h>
#include <uv.h>

#define RETRY_NS  (100 * NS_PER_MS) /* Retransmission interval. */
#define PATIENCE  (8 * NS_PER_S)    /* As TCP_USER_TIMEOUT. */
#define PIECE_MAX 64u               /* Maximum size of a piece when a segment is split. */

struct end {
    const struct cable_ops *ops; /* NULL = closed, or not yet there. */
    void *arg;
    struct buf on_way; /* Bytes in flight to the other end. */
    bool moving;       /* A delivery is scheduled. */
    bool fin;          /* Closed; notify the other end after the last byte. */
    int error;         /* The error to report to the other end. */
    uint64_t stuck_ns; /* When delivery became blocked; 0 = not blocked. */
};

struct cable {
    struct world *world;
    unsigned app, node;
    unsigned via; /* The node that the application connects to; it forwards to `node`. */
    struct end ends[2];
    unsigned n_refs; /* Scheduled calls plus open ends. */
};

static void cable_unref(struct cable *c)
{
    if (--c->n_refs > 0)
        return;
    buf_deinit(&c->ends[0].on_way);
    buf_deinit(&c->ends[1].on_way);
    free(c);
}

static uint64_t delay_ns(struct world *w)
{
    return world_chance(w, world_is_healed(w) ? 0 : 30)
               ? world_between(w, NS_PER_MS, 60 * NS_PER_MS)
               : world_between(w, 50 * NS_PER_US, 400 * NS_PER_US);
}

static bool is_cut(const struct cable *c, enum cable_end from)
{
    return world_is_cut(c->world, c->app, c->via, from) ||
           (c->via != c->node && !world_can_forward(c->world, c->via, c->node, from));
}

static void move(struct cable *c, enum cable_end from, uint64_t in_ns);

static void lose(struct cable *c, enum cable_end end, int error)
{
    struct end *e = &c->ends[end];
    const struct cable_ops *ops = e->ops;
    void *arg = e->arg;
    if (ops == NULL)
        return;
    cable_close(c, end);
    ops->lost(arg, error);
}

/* Deliver the bytes in flight from this end. */
static void arrive(struct cable *c, enum cable_end from)
{
    struct end *e = &c->ends[from], *to = &c->ends[!from];
    struct world *w = c->world;
    uint64_t now_ns = world_now_ns(w);
    uint64_t awake_ns =
        from == CABLE_NODE ? world_app_asleep_ns(w, c->app) : world_node_asleep_ns(w, c->node);
    /* A paused node delays the data that it forwards, but loses none. */
    if (c->via != c->node && world_node_asleep_ns(w, c->via) > awake_ns)
        awake_ns = world_node_asleep_ns(w, c->via);
    if (to->ops == NULL) {
        buf_deinit(&e->on_way);
        return;
    }
    if (awake_ns > now_ns) {
        move(c, from, awake_ns - now_ns);
        return;
    }
    if (is_cut(c, from)) {
        if (e->stuck_ns == 0)
            e->stuck_ns = now_ns;
        if (now_ns - e->stuck_ns > PATIENCE) {
            buf_deinit(&e->on_way);
            lose(c, from, UV_ETIMEDOUT);
            lose(c, !from, UV_ETIMEDOUT); /* The other end has the same timeout. */
        } else {
            move(c, from, RETRY_NS / 2 + world_below(w, RETRY_NS));
        }
        return;
    }
    e->stuck_ns = 0;
    if (e->on_way.size > 0) {
        size_t n = e->on_way.size;
        if (world_chance(w, 50))
            n = 1 + world_below(w, n < PIECE_MAX ? n : PIECE_MAX);
        struct buf piece = BUF_INIT;
        buf_add(&piece, e->on_way.data, n);
        buf_consume(&e->on_way, n);
        to->ops->bytes(to->arg, buf_bytes(&piece));
        buf_deinit(&piece);
    }
    if (e->on_way.size > 0)
        move(c, from, delay_ns(w));
    else if (e->fin)
        lose(c, !from, e->error);
}

static void on_move(struct call *call)
{
    struct cable *c = call->arg;
    enum cable_end from = (enum cable_end)call->a;
    c->ends[from].moving = false;
    arrive(c, from);
    cable_unref(c);
}

static void move(struct cable *c, enum cable_end from, uint64_t in_ns)
{
    if (c->ends[from].moving)
        return;
    c->ends[from].moving = true;
    c->n_refs++;
    world_call(c->world, in_ns, on_move, c)->a = from;
}

/* Deliver the connection request to the node, or retry during a partition. */
static void on_syn(struct call *call)
{
    struct cable *c = call->arg;
    struct world *w = c->world;
    if (c->ends[CABLE_APP].ops == NULL) {
        cable_unref(c);
    } else if (is_cut(c, CABLE_APP) || is_cut(c, CABLE_NODE) ||
               world_app_asleep_ns(w, c->app) > world_now_ns(w)) {
        world_call(w, RETRY_NS, on_syn, c); /* The new call inherits the reference. */
    } else {
        c->n_refs++;
        if (world_accept(w, c->node, c)) {
            c->ends[CABLE_APP].ops->connected(c->ends[CABLE_APP].arg);
        } else {
            c->n_refs--;
            lose(c, CABLE_APP, UV_ECONNREFUSED);
        }
        cable_unref(c);
    }
}

struct cable *cable_connect(struct world *w,
                            unsigned app,
                            unsigned via,
                            unsigned node,
                            const struct cable_ops *ops,
                            void *arg)
{
    struct cable *c = xcalloc(1, sizeof *c);
    c->world = w;
    c->app = app;
    c->via = via;
    c->node = node;
    c->ends[CABLE_APP].ops = ops;
    c->ends[CABLE_APP].arg = arg;
    c->n_refs = 2; /* The application's end, and the call. */
    world_call(w, delay_ns(w), on_syn, c);
    return c;
}

void cable_take(struct cable *c, const struct cable_ops *ops, void *arg)
{
    c->ends[CABLE_NODE].ops = ops;
    c->ends[CABLE_NODE].arg = arg;
}

void cable_send(struct cable *c, enum cable_end from, struct bytes bytes)
{
    struct end *e = &c->ends[from];
    if (e->ops == NULL || bytes.size == 0)
        return;
    buf_add(&e->on_way, bytes.data, bytes.size);
    move(c, from, delay_ns(c->world));
}

void cable_close(struct cable *c, enum cable_end end)
{
    struct end *e = &c->ends[end];
    if (e->ops == NULL)
        return;
    e->ops = NULL;
    e->fin = true;
    e->error = UV_EOF;
    if (c->ends[!end].ops != NULL)
        move(c, end, delay_ns(c->world));
    cable_unref(c);
}
