/* A modelled client that ends a run by taking each name in each way.  All other clients are dead or
 * hold nothing by then, so every request must succeed without waiting. */
#include "tests/sim/sim.h"

#include <stdio.h>

static const struct way {
    const char *name;
    enum lock_kind kind;
    enum lock_mode mode;
    bool is_lease;
    uint32_t limit;
} ways[] = {
    {"a lease", LOCK_KIND_API, LOCK_EXCLUSIVE, true, 0},
    {"a shared session hold", LOCK_KIND_API, LOCK_SHARED, false, 0},
    {"a semaphore", LOCK_KIND_API, LOCK_EXCLUSIVE, true, 7},
    {"O_EXCL", LOCK_KIND_EXCL, LOCK_EXCLUSIVE, true, 0},
    {"mkdir", LOCK_KIND_MKDIR, LOCK_EXCLUSIVE, true, 0},
    {"symlink", LOCK_KIND_SYMLINK, LOCK_EXCLUSIVE, true, 0},
    {"flock", LOCK_KIND_FLOCK, LOCK_EXCLUSIVE, false, 0},
    {"fcntl", LOCK_KIND_POSIX, LOCK_EXCLUSIVE, false, 0},
    {"an OFD lock", LOCK_KIND_OFD, LOCK_EXCLUSIVE, false, 0},
};
#define WAYS (sizeof ways / sizeof ways[0])

/* Only the first request for a name meets what dead clients left there, so the order varies. */
static const struct way *current_way(const struct world *w)
{
    return &ways[(w->probe.step + w->probe.step / WAYS + w->options.seed) % WAYS];
}

static unsigned current_path(const struct world *w)
{
    return (unsigned)((w->probe.step / WAYS + w->options.seed) % ALL_PATHS);
}

static bool is_possible(const struct world *w)
{
    const struct way *way = current_way(w);
    return current_path(w) != TREE || (way->kind == LOCK_KIND_API && way->limit == 0);
}

bool probe_is_done(const struct world *w)
{
    return w->probe.step == WAYS * ALL_PATHS;
}

void probe_act(struct world *w, struct client *c)
{
    const struct lock_table *t = world_table(w);
    while (!probe_is_done(w) && !is_possible(w))
        w->probe.step++;
    if (probe_is_done(w))
        return;
    const struct way *way = current_way(w);
    struct bytes path = bytes_str(world_path(current_path(w)));
    struct lock_node_view node = lock_lookup(t, path);
    ProtobufCBinaryData packed = pack_binary(path);
    Hf__Command m = HF__COMMAND__INIT;
    char owner[32];
    snprintf(owner, sizeof owner, "c%u-%u", c->number, w->probe.step);
    m.n_paths = 1;
    m.paths = &packed;
    if (w->probe.token != 0) {
        m.op = LOCK_OP_RELEASE;
        m.token = w->probe.token;
    } else if (node.type == LOCK_NODE_DIRECTORY && !node.implicit && node.n_holds == 0) {
        m.op = LOCK_OP_RMDIR; /* A `persist` mount creates directories that are not locks. */
    } else if (way->is_lease && way->kind != LOCK_KIND_API && node.file.id != 0) {
        m.op = LOCK_OP_REMOVE; /* As on a disk, a file prevents the creation of its name. */
    } else {
        m.op = LOCK_OP_ACQUIRE;
        m.flags = LOCK_F_PARENTS;
        m.owner = pack_binary(bytes_str(owner));
        m.kind = way->kind;
        m.mode = way->mode;
        m.limit = way->limit;
        m.ttl_ms = way->is_lease ? LONG_TTL_MS : 0;
        m.note = pack_binary(bytes_str(way->kind == LOCK_KIND_SYMLINK ? owner : ""));
    }
    client_send(w, c, &m, current_path(w));
}

void probe_reply(struct world *w, struct client *c, const struct lock_result *r)
{
    uint32_t op = c->requests[SLOT_OP].op;
    if (r->code != LOCK_OK)
        world_fail(w, "no live client holds %s, but command %u for %s fails: %s",
                   world_path(current_path(w)), op, current_way(w)->name, lock_code_name(r->code));
    w->probe.token = op == LOCK_OP_ACQUIRE ? r->token : 0;
    w->probe.step += op == LOCK_OP_RELEASE;
    probe_act(w, c);
}
