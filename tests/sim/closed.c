/* Checks that a lock released by close(2) is free immediately: no later non-blocking request may
 * fail because of it. */
#include "tests/sim/sim.h"

#include <stdlib.h>
#include <string.h>

#include "raftstore/lock/resolve.h"
#include "raftstore/lock/view.h"

/* A process that has closed its locks, or has been refused a lock. */
struct closed_process {
    const struct mount *mount;
    uint32_t pid;
    uint64_t closed_ns;    /* When it last closed its locks; 0 if it has not. */
    uint64_t closed_token; /* The newest token at that time. */
    /* When the last of the holds that refused its latest request was closed; 0 if one is in use. */
    uint64_t blamed_ns;
};

static struct closed_process *find(const struct world *w, const struct mount *m, uint32_t pid)
{
    for (size_t i = w->n_closed; i-- > 0;) {
        if (w->closed[i].mount == m && w->closed[i].pid == pid)
            return &w->closed[i];
    }
    return NULL;
}

static struct closed_process *find_or_add(struct world *w, const struct mount *m, uint32_t pid)
{
    struct closed_process *p = find(w, m, pid);
    if (p != NULL)
        return p;
    w->closed = xrealloc(w->closed, (w->n_closed + 1) * sizeof *p);
    w->closed[w->n_closed] = (struct closed_process){.mount = m, .pid = pid};
    return &w->closed[w->n_closed++];
}

void world_closed(struct world *w, const struct mount *m, uint32_t pid)
{
    if (!w->healed)
        return;
    struct closed_process *p = find_or_add(w, m, pid);
    p->closed_ns = w->now_ns;
    p->closed_token = world_last_token(w);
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
    const struct closed_process *o =
        find(b->world, world_mount_of(b->world, h->owner), h->holder.pid);
    b->in_use = o == NULL || h->ttl_ms != 0 || h->token > o->closed_token;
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
    const struct mount *m = world_mount_of(w, c->owner);
    if (m != NULL)
        find_or_add(w, m, c->pid)->blamed_ns = b.in_use || node.n_waiters > 0 ? 0 : b.closed_ns;
}

bool world_refused(struct world *w, const struct mount *m, uint32_t pid, uint64_t began_ns)
{
    const struct closed_process *o = find(w, m, pid);
    /* The refusal is allowed during a leader change or while a mount reconnects. */
    bool calm = w->healed && began_ns > w->heal_ns + 3000 * MS &&
                (w->now_ns < w->heal_ns + 5000 * MS || began_ns > w->heal_ns + 9000 * MS);
    if (calm && o != NULL && o->blamed_ns != 0 && o->blamed_ns < began_ns)
        world_fail(w, "pid %u is refused a lock that was closed %.1f ms before it tried", pid,
                   (double)(began_ns - o->blamed_ns) / 1e6);
    return calm;
}
