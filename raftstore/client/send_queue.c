/* Queues the client's unsent commands and decides which to send next.
 *
 * Each request class (class.h) has its own queue, so a full class blocks no other. Renewals,
 * releases and cancels go first: they must not starve behind acquires, and they free capacity for
 * them. Commands on the same owner or hold are never reordered, so "acquire, release" cannot become
 * "release, acquire". */
#include "raftstore/client/internal.h"

#include <assert.h>
#include <stdlib.h>

#define RESULTS_WINDOW 4096u /* Results that the cluster caches per session (LOCK_RESULTS_MAX). */
/* Part of RESULTS_WINDOW reserved for renewals, releases and cancels. */
#define UPKEEP_WINDOW 512u

void send_queue_init(struct client *c)
{
    for (unsigned i = 0; i < SEND_QUEUES; i++)
        TAILQ_INIT(&c->commands.queues[i]);
}

/* ---- Per-key ordering ---- */

static struct send_queue_key *key_find(const struct client *c, uint64_t key)
{
    struct send_queue_key *l = NULL;
    if (c->commands.queue_keys != NULL)
        HASH_FIND(hh, c->commands.queue_keys, &key, sizeof key, l);
    return l;
}

static struct send_queue_key *key_get(struct client *c, uint64_t key)
{
    struct send_queue_key *l = key_find(c, key);
    if (l == NULL) {
        l = xcalloc(1, sizeof *l);
        l->key = key;
        TAILQ_INIT(&l->list);
        HASH_ADD(hh, c->commands.queue_keys, key, sizeof l->key, l);
    }
    return l;
}

static void key_remove(struct client *c, struct command *k)
{
    struct send_queue_key *l = key_find(c, k->order_key);
    assert(l != NULL);
    TAILQ_REMOVE(&l->list, k, key_link);
    if (!TAILQ_EMPTY(&l->list))
        return;
    HASH_DELETE(hh, c->commands.queue_keys, l);
    free(l);
}

/* ---- Insertion and removal ---- */

/* @follows_change: an earlier change may be unsent.  The command then joins its queue, so that it
 * gets a higher sequence number. */
static unsigned queue_of(const struct command *k, bool follows_change)
{
    if (k->op == LOCK_OP_CANCEL && !k->is_change)
        return SEND_QUEUE_CANCELS;
    return follows_change && k->op != LOCK_OP_RENEW ? CLIENT_WRITE : (unsigned)k->class;
}

static struct command_list *enter(struct client *c, struct command *k, bool follows_change)
{
    k->queue = queue_of(k, follows_change);
    c->commands.n_unsent++;
    c->commands.n_unsent_changes += k->is_change;
    return &c->commands.queues[k->queue];
}

void send_queue_add(struct client *c, struct command *k)
{
    struct command_list *queue = enter(c, k, c->commands.n_unsent_changes > 0);
    TAILQ_INSERT_TAIL(queue, k, link);
    if (k->order_key != 0)
        TAILQ_INSERT_TAIL(&key_get(c, k->order_key)->list, k, key_link);
}

void send_queue_add_front(struct client *c, struct command *k)
{
    struct command_list *queue = enter(c, k, !TAILQ_EMPTY(&c->commands.changes));
    TAILQ_INSERT_HEAD(queue, k, link);
    if (k->order_key != 0)
        TAILQ_INSERT_HEAD(&key_get(c, k->order_key)->list, k, key_link);
}

void send_queue_remove(struct client *c, struct command *k)
{
    TAILQ_REMOVE(&c->commands.queues[k->queue], k, link);
    if (k->order_key != 0)
        key_remove(c, k);
    c->commands.n_unsent--;
    c->commands.n_unsent_changes -= k->is_change;
}

/* ---- Scheduling ---- */

/* Return true if the limits allow the command to take a sequence number and be sent. The cluster
 * caches a bounded number of results, starting at the oldest pending command. Cancels are exempt
 * from the limit on commands in flight, because they must precede the commands that they make room
 * for. */
static bool has_room(const struct client *c, const struct command *k)
{
    const struct command *first = TAILQ_FIRST(&c->commands.assigned);
    uint64_t span = first != NULL ? c->session.seq_next - first->seq : 0;
    if (span >= (k->class == CLIENT_UPKEEP ? RESULTS_WINDOW : RESULTS_WINDOW - UPKEEP_WINDOW))
        return false;
    return k->op == LOCK_OP_CANCEL || bulkhead_has_room(&c->bulkhead, k->class);
}

/* Return true if the command is an acquire that must wait until an abandoned command of the same
 * owner has been cleaned up. */
static bool held_back(const struct client *c, const struct command *k)
{
    /* An abandoned command that is resubmitted must not block itself. */
    return k->op == LOCK_OP_ACQUIRE && !k->bars_owner && commands_owner_busy(c, k->owner_key);
}

static bool can_send(const struct client *c)
{
    /* A change that is sent in a session that has already ended has an unknown outcome, and could
     * not be sent again in the next one. */
    if (c->config.orders_changes && !c->session.is_confirmed)
        return false;
    return c->route.primary != NULL && c->session.state == SESSION_OPEN && !c->stopped;
}

bool send_queue_may_bypass(struct client *c, const struct command *k)
{
    return can_send(c) &&
           TAILQ_EMPTY(&c->commands.queues[queue_of(k, c->commands.n_unsent_changes > 0)]) &&
           has_room(c, k) && !held_back(c, k) &&
           (k->order_key == 0 || key_find(c, k->order_key) == NULL);
}

static void pump(struct client *c, unsigned queue, uint64_t now)
{
    struct command *k, *next;
    for (k = TAILQ_FIRST(&c->commands.queues[queue]); k != NULL && has_room(c, k); k = next) {
        next = TAILQ_NEXT(k, link);
        bool is_behind = k->order_key != 0 && TAILQ_FIRST(&key_find(c, k->order_key)->list) != k;
        if (is_behind && k->is_change)
            return;
        if (is_behind || held_back(c, k))
            continue;
        send_queue_remove(c, k);
        commands_start(c, k, now);
    }
}

void send_queue_pump(struct client *c, uint64_t now)
{
    if (c->commands.n_unsent == 0 || !can_send(c))
        return;
    /* Acknowledging the sequence numbers of long waiters may make room in the cluster's result
     * cache. */
    commands_park_old(c);
    bool waits = c->commands.waits_next;
    c->commands.waits_next = !waits;
    pump(c, SEND_QUEUE_CANCELS, now);
    pump(c, CLIENT_UPKEEP, now);
    pump(c, waits ? CLIENT_WAIT : CLIENT_WRITE, now);
    pump(c, waits ? CLIENT_WRITE : CLIENT_WAIT, now);
}
