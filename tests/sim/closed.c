/* Checks that a lock released by close(2) is free immediately: no later non-blocking request may
 * fail because of it. */
#include "tests/sim/sim.h"

#include <stdlib.h>
#include <string.h>

#include "raftstore/lock/resolve.h"
#include "raftstore/lock/view.h"

/* An owner of flock or fcntl locks, whose texts are used once. */
struct closed_owner {
    char text[LOCK_OWNER_BYTES_MAX + 1];
    uint64_t closed_ns; /* When it was closed; 0 = not. */
    uint64_t blamed_ns; /* All that was in the way of its last try was closed by then; 0 = not. */
};

static struct closed_owner *find(const struct world *w, struct bytes text)
{
    for (size_t i = w->n_closed; i-- > 0;) {
        if (bytes_equal(bytes_str(w->closed[i].text), text))
            return &w->closed[i];
    }
    return NULL;
}

static struct closed_owner *find_or_add(struct world *w, struct bytes text)
{
    struct closed_owner *o = find(w, text);
    if (o != NULL || text.size > LOCK_OWNER_BYTES_MAX)
        return o;
    w->closed = xrealloc(w->closed, (w->n_closed + 1) * sizeof *o);
    o = &w->closed[w->n_closed++];
    *o = (struct closed_owner){0};
    memcpy(o->text, text.data, text.size);
    return o;
}

void world_closed(struct world *w, const char *owner)
{
    if (w->healed)
        find_or_add(w, bytes_str(owner))->closed_ns = w->now_ns;
}

static void on_message(struct call *c)
{
    struct world *w = c->arg;
    unsigned path = (unsigned)c->a, mount = (unsigned)(c->a >> 32);
    if (world_is_quiet(w))
        return;
    for (unsigned i = 0; i < w->n_clients; i++) {
        struct client *other = &w->clients[i];
        if (other->mount != NULL && other->number - other->process != mount &&
            mount_try(other->mount, other->process, path))
            return;
    }
}

void world_hand_over(struct world *w, unsigned mount, unsigned path)
{
    world_call(w, world_between(w, MS / 50, MS), on_message, w)->a = (uint64_t)mount << 32 | path;
}

struct blame {
    const struct world *world;
    const struct lock_command *command;
    uint64_t closed_ns; /* The latest. */
    bool in_use;
};

static bool visit_hold(void *arg, const struct lock_hold_view *h)
{
    struct blame *b = arg;
    const struct lock_command *c = b->command;
    if (h->start > c->end || c->start > h->end || bytes_equal(h->owner, c->owner) ||
        (h->mode == LOCK_SHARED && c->mode == LOCK_SHARED))
        return true;
    const struct closed_owner *o = find(b->world, h->owner);
    b->in_use = o == NULL || o->closed_ns == 0;
    if (!b->in_use && o->closed_ns > b->closed_ns)
        b->closed_ns = o->closed_ns;
    return !b->in_use;
}

void closed_blame(struct world *w,
                  const struct lock_table *t,
                  const struct lock_command *c,
                  const struct lock_result *r)
{
    struct blame b = {.world = w, .command = c};
    if (!w->healed || c->op != LOCK_OP_ACQUIRE || c->wait_ms != 0 || c->n_paths != 1 ||
        r->code != LOCK_CONFLICT)
        return;
    struct lock_target target = {c->paths[0], c->parent_id, c->file_id, c->owner,
                                 (c->flags & LOCK_F_OR_NAME) != 0};
    char buffer[LOCK_PATH_BYTES_MAX];
    struct bytes path;
    if (lock_locate(t, &target, buffer, &path) != LOCK_OK)
        return;
    struct lock_node_view node = lock_lookup(t, path);
    lock_node_holds(t, &node, visit_hold, &b);
    struct closed_owner *o = find_or_add(w, c->owner);
    if (o != NULL)
        o->blamed_ns = b.in_use || node.n_waiters > 0 ? 0 : b.closed_ns;
}

bool world_refused(struct world *w, const char *owner, uint64_t began_ns)
{
    const struct closed_owner *o = find(w, bytes_str(owner));
    /* Where there is another leader, or a mount is not connected yet, it may come to that. */
    bool calm = w->healed && began_ns > w->heal_ns + 3000 * MS &&
                (w->now_ns < w->heal_ns + 5000 * MS || began_ns > w->heal_ns + 9000 * MS);
    if (calm && o != NULL && o->blamed_ns != 0 && o->blamed_ns < began_ns)
        world_fail(w, "%s is refused a lock that was closed %.1f ms before it tried", owner,
                   (double)(began_ns - o->blamed_ns) / 1e6);
    return calm;
}
