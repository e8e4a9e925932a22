/* Limits the time that one turn of the event loop spends on clients' requests.
 *
 * A request of a few bytes can take milliseconds, and a client can send thousands without waiting.
 * A turn therefore has one budget for handling frames and one for responding to confirmed reads.
 * The remaining work waits for later turns, in which the connections are served round-robin.  The
 * budgets are separate so that a keepalive does not wait for the responses to earlier reads. */
#include "raftstore/listener/listener_internal.h"

bool turn_has_room(const struct listener *l, enum turn_budget budget)
{
    return l->config.turn_ns == 0 || l->turn.spent_ns[budget] < l->config.turn_ns;
}

void turn_charge(struct listener *l, enum turn_budget budget, uint64_t since_ns)
{
    l->turn.spent_ns[budget] += clock_mono_ns(l->config.clock) - since_ns;
}

bool turn_defer_frame(struct conn *c)
{
    struct listener *l = c->listener;
    bool is_next = l->turn.n_paused == 0 || l->turn.spent_ns[TURN_FRAMES] < l->turn.share_end_ns;
    if (is_next && turn_has_room(l, TURN_FRAMES))
        return false;
    c->is_paused = true;
    l->turn.n_paused++;
    TAILQ_INSERT_TAIL(&l->turn.paused, c, paused_link);
    return true;
}

static void unpause(struct conn *c)
{
    c->is_paused = false;
    c->listener->turn.n_paused--;
    TAILQ_REMOVE(&c->listener->turn.paused, c, paused_link);
}

static void serve_read(struct listener *l, uint64_t id)
{
    uint64_t since_ns = clock_mono_ns(l->config.clock);
    l->config.serve_read(l->config.arg, id);
    turn_charge(l, TURN_READS, since_ns);
}

void listener_read_confirmed(struct listener *l, uint64_t id)
{
    struct request *r = request_find(&l->requests, id);
    struct conn *c = r != NULL && r->kind == REQUEST_QUERY ? r->owner : NULL;
    if (c == NULL || (TAILQ_EMPTY(&l->turn.readers) && turn_has_room(l, TURN_READS))) {
        serve_read(l, id);
        return;
    }
    if (STAILQ_EMPTY(&c->confirmed))
        TAILQ_INSERT_TAIL(&l->turn.readers, c, reader_link);
    STAILQ_INSERT_TAIL(&c->confirmed, r, confirmed_link);
}

/* Dequeue a connection's oldest confirmed read, and move the connection to the end of the round. */
static uint64_t take_read(struct conn *c)
{
    struct listener *l = c->listener;
    const struct request *r = STAILQ_FIRST(&c->confirmed);
    STAILQ_REMOVE_HEAD(&c->confirmed, confirmed_link);
    TAILQ_REMOVE(&l->turn.readers, c, reader_link);
    if (!STAILQ_EMPTY(&c->confirmed))
        TAILQ_INSERT_TAIL(&l->turn.readers, c, reader_link);
    return request_id(r);
}

void turn_forget(struct conn *c)
{
    if (c->is_paused)
        unpause(c);
    while (!STAILQ_EMPTY(&c->confirmed))
        listener_read_done(c->listener, take_read(c), REPLICA_OK);
}

bool listener_begin_turn(struct listener *l)
{
    l->turn.spent_ns[TURN_FRAMES] = l->turn.spent_ns[TURN_READS] = 0;
    return l->turn.n_paused > 0 || !TAILQ_EMPTY(&l->turn.readers);
}

void listener_serve_deferred(struct listener *l)
{
    struct conn *c;
    while (turn_has_room(l, TURN_READS) && (c = TAILQ_FIRST(&l->turn.readers)) != NULL)
        serve_read(l, take_read(c));
    while (turn_has_room(l, TURN_FRAMES) && (c = TAILQ_FIRST(&l->turn.paused)) != NULL) {
        /* Each connection gets an equal share of the budget, and at least one frame. */
        l->turn.share_end_ns =
            l->turn.spent_ns[TURN_FRAMES] + l->config.turn_ns / l->turn.n_paused + 1;
        unpause(c);
        stream_resume(c->stream);
    }
    l->turn.share_end_ns = 0;
}
