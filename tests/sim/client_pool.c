/* Modelled requests for k of n locks, and the checks of their grants.
 *
 * The pool has its own names, which the tree lock covers.  Its leases have a lock-delay and are never
 * released, so a member is unavailable until its deadline plus that delay. */
#include "tests/sim/sim.h"

#include <stdio.h>
#include <string.h>

#define DELAY_MS 100u

static const char *const members[POOL_MEMBERS] = {"pool0", "pool1", "pool2", "pool3"};

static unsigned member_index(struct bytes path)
{
    unsigned i = 0;
    while (i < POOL_MEMBERS && !bytes_equal(path, bytes_str(members[i])))
        i++;
    return i;
}

bool pool_has_member(struct bytes path)
{
    return member_index(path) < POOL_MEMBERS;
}

static unsigned n_requested(struct bytes owner)
{
    return ((const uint8_t *)owner.data)[owner.size - 1] - (unsigned)'0';
}

/* A pass over the table's waiters, from the oldest to the newest. */
struct queue_pass {
    struct world *world;
    const struct lock_table *table;
    struct lock_node_view tree, members[POOL_MEMBERS];
    unsigned available; /* The set of the free members that no earlier waiter has requested. */
};

static bool find_waiter(void *arg, const struct lock_waiter_view *v)
{
    const void **wanted = arg;
    if (v->opaque == *wanted)
        *wanted = NULL;
    return *wanted != NULL;
}

static bool waits_for(const struct lock_table *t,
                      const struct lock_waiter_view *v,
                      const struct lock_node_view *node)
{
    const void *wanted = v->opaque;
    lock_node_waiters(t, node, find_waiter, (void *)&wanted);
    return wanted == NULL;
}

static bool check_waiter(void *arg, const struct lock_waiter_view *v)
{
    struct queue_pass *q = arg;
    unsigned requested = 0;
    for (unsigned i = 0; i < POOL_MEMBERS; i++)
        requested |= (unsigned)waits_for(q->table, v, &q->members[i]) << i;
    unsigned n_available = (unsigned)__builtin_popcount(requested & q->available);
    if (requested != 0 && n_available >= n_requested(v->owner))
        world_fail(q->world, "%.*s waits, although %u locks of the pool are available",
                   (int)v->owner.size, (const char *)v->owner.data, n_available);
    q->available &= waits_for(q->table, v, &q->tree) ? 0 : ~requested;
    return q->available != 0;
}

void pool_check_waiters(struct world *w, const struct lock_table *t)
{
    struct queue_pass q = {.world = w, .table = t};
    q.tree = lock_lookup(t, bytes_str(world_path(TREE)));
    for (unsigned i = 0; i < POOL_MEMBERS && q.tree.n_holds == 0; i++) {
        const struct lock_node_view *m = &q.members[i];
        q.members[i] = lock_lookup(t, bytes_str(members[i]));
        q.available |= (unsigned)(m->n_waiters > 0 && m->n_holds == 0 && m->delay_until_ns == 0)
                       << i;
    }
    if (q.available != 0)
        lock_waiters(t, check_waiter, &q);
}

void pool_ask(struct world *w, struct client *c)
{
    Hf__Command m = HF__COMMAND__INIT;
    ProtobufCBinaryData paths[POOL_MEMBERS];
    uint64_t first = world_below(w, POOL_MEMBERS);
    char owner[48];
    m.op = LOCK_OP_ACQUIRE;
    m.flags = LOCK_F_ANY | LOCK_F_NO_LESS;
    m.count = 2 + (uint32_t)world_below(w, 2);
    m.n_paths = POOL_MEMBERS - (size_t)world_below(w, 2);
    m.paths = paths;
    for (unsigned i = 0; i < POOL_MEMBERS; i++)
        paths[i] = pack_binary(bytes_str(members[(first + i) % POOL_MEMBERS]));
    /* The last digit tells n_requested() how many locks the owner has requested. */
    snprintf(owner, sizeof owner, "c%u-%llu-%u", c->number, (unsigned long long)c->serial, m.count);
    m.owner = pack_binary(bytes_str(owner));
    m.mode = LOCK_EXCLUSIVE;
    m.ttl_ms = world_lasting(w, 20, 200);
    m.lock_delay_ms = DELAY_MS;
    m.wait_ms = world_chance(w, 600) ? world_lasting(w, 200, 1500) : 0;
    client_send(w, c, &m, 0);
    c->requests[SLOT_OP].meddles = true; /* The client does not rely on the result. */
}

void pool_describe(Hf__Command *m, ProtobufCBinaryData paths[POOL_MEMBERS], unsigned count)
{
    for (unsigned i = 0; i < POOL_MEMBERS; i++)
        paths[i] = pack_binary(bytes_str(members[i]));
    m->paths = paths;
    m->n_paths = POOL_MEMBERS;
    m->flags |= count < POOL_MEMBERS ? LOCK_F_ANY : 0;
    m->count = count > 1 && count < POOL_MEMBERS ? count : 0;
    m->lock_delay_ms = DELAY_MS;
}

void pool_check_grant(struct world *w,
                      uint64_t stamp_ns,
                      const struct lock_effects *effects,
                      const struct lock_effect *e)
{
    unsigned member = member_index(e->path), n_granted = 0;
    if (e->type != LOCK_EFFECT_GRANTED || member == POOL_MEMBERS)
        return;
    if (stamp_ns < w->pool_free_ns[member])
        world_fail(w, "%s is granted during an earlier lease or its lock-delay", members[member]);
    w->pool_free_ns[member] = e->deadline_ns + DELAY_MS * MS;
    for (size_t i = 0; i < effects->n; i++)
        n_granted += effects->list[i].type == LOCK_EFFECT_GRANTED &&
                     bytes_equal(effects->list[i].owner, e->owner);
    if (n_granted != n_requested(e->owner))
        world_fail(w, "%.*s is granted %u locks of the pool", (int)e->owner.size,
                   (const char *)e->owner.data, n_granted);
}
