#include "tests/sim/timeline.h"

#include "tests/sim/sim.h"

#include <stdlib.h>
#include <string.h>

static_assert(ALL_PATHS + SUBDIRECTORIES + CLIENTS_MAX <= 64, "a set of names has 64 bits");

struct timeline {
    struct buf *states; /* Each is an array of facts.  State 0 is empty. */
    size_t n, n_alloc;
};

/* Collects the facts of one state. */
struct scan {
    const struct world *world;
    const struct lock_table *table;
    struct fact node; /* The fields that all facts of the current name share. */
    struct buf facts;
};

struct timeline *timeline_new(void)
{
    struct timeline l = {xcalloc(1, sizeof *l.states), 1, 1};
    return xmemdup(&l, sizeof l);
}

void timeline_free(struct timeline *l)
{
    for (size_t i = 0; i < l->n; i++)
        buf_deinit(&l->states[i]);
    free(l->states);
    free(l);
}

size_t timeline_now(const struct world *w)
{
    return w->timeline->n - 1;
}

struct facts timeline_at(const struct world *w, size_t state)
{
    const struct buf *b = &w->timeline->states[state];
    const struct fact *first = (const void *)b->data;
    return (struct facts){first, b->size > 0 ? first + b->size / sizeof *first : first};
}

uint64_t timeline_name(struct bytes path)
{
    char text[16] = "", *dot;
    if (path.size == 0 || path.size >= sizeof text)
        return 0;
    memcpy(text, path.data, path.size);
    if (strncmp(text, "own", 3) == 0) { /* "ownMOUNT.SLOT" */
        unsigned long mount = strtoul(text + 3, &dot, 10);
        return NAME_OF_CLAIM(mount + strtoul(dot + 1, NULL, 10));
    }
    for (unsigned i = 0; i < ALL_PATHS + SUBDIRECTORIES; i++) {
        if (strcmp(text, i < ALL_PATHS ? world_path(i) : world_directory(i - ALL_PATHS)) == 0)
            return NAME_OF_PATH(i);
    }
    return 0;
}

static void add(struct scan *s, struct fact f)
{
    f.name = s->node.name;
    f.file_id = s->node.file_id;
    f.has_links = s->node.has_links;
    buf_add(&s->facts, &f, sizeof f);
}

static bool visit_hold(void *arg, const struct lock_hold_view *h)
{
    struct scan *s = arg;
    if (h->ttl_ms != 0 || !h->lapsed || lock_level(s->table) < LOCK_LEVEL_LIVENESS)
        add(s, (struct fact){.type = h->ttl_ms != 0 ? FACT_LEASE : FACT_LOCK,
                             .id = h->token,
                             .mount = world_mount_of(s->world, h->owner),
                             .pid = h->holder.pid,
                             .kind = h->kind,
                             .is_shared = h->mode == LOCK_SHARED && h->limit == 0,
                             .is_stop = bytes_has_prefix(h->owner, LOCK_STOP_PREFIX),
                             .follows = h->follows,
                             .file_token = h->file_token,
                             .start = h->start,
                             .end = h->end});
    return true;
}

static bool visit_waiter(void *arg, const struct lock_waiter_view *v)
{
    struct scan *s = arg;
    struct fact waiter = {.type = FACT_WAITER,
                          .mount = world_mount_of(s->world, v->owner),
                          .pid = v->holder.pid,
                          .kind = v->kind,
                          .is_shared = v->mode == LOCK_SHARED && v->limit == 0,
                          .start = v->start,
                          .end = v->end};
    if (waiter.mount != NULL)
        mount_describe_waiter(&waiter);
    add(s, waiter);
    return true;
}

static void add_lock(struct scan *s, const struct lock_node_view *node)
{
    if (node->n_holds > 0)
        lock_node_holds(s->table, node, visit_hold, s);
    if (node->n_waiters > 0)
        lock_node_waiters(s->table, node, visit_waiter, s);
}

static bool visit_node(void *arg, const struct lock_node_view *node)
{
    struct scan *s = arg;
    s->node = (struct fact){.name = timeline_name(node->path),
                            .file_id = node->file.id,
                            .has_links = node->file.n_links > 1};
    if (node->type == LOCK_NODE_DIRECTORY)
        add(s, (struct fact){.type = FACT_DIRECTORY, .id = node->directory_id});
    if (node->file.id != 0)
        add(s, (struct fact){.type = FACT_FILE, .id = node->file.id});
    if (node->delay_until_ns != 0) /* A lock-delay refuses requests as a waiter does. */
        add(s, (struct fact){.type = FACT_WAITER, .end = LOCK_RANGE_END});
    add_lock(s, node);
    return true;
}

/* No listing shows the lock of a removed file, so the scan finds it through its holders. */
static bool visit_session_hold(void *arg, struct bytes path, const struct lock_hold_view *h)
{
    struct scan *s = arg;
    (void)h;
    if (lock_path_is_removed(path)) {
        struct lock_node_view node = lock_lookup(s->table, path);
        s->node = (struct fact){.file_id = world_file_of_lock(s->table, path)};
        add_lock(s, &node);
    }
    return true;
}

static bool visit_session(void *arg, const struct lock_session_view *session)
{
    struct scan *s = arg;
    if (session->n_holds > 0)
        lock_session_holds(s->table, session->session_id, visit_session_hold, s);
    return true;
}

static bool has_mounts(const struct world *w)
{
    for (unsigned i = 0; i < w->n_clients; i++) {
        if (w->clients[i].mount != NULL)
            return true;
    }
    return false;
}

void timeline_add(struct world *w, const struct lock_table *t, const struct lock_command *c)
{
    struct timeline *l = w->timeline;
    struct scan s = {.world = w, .table = t};
    if (!has_mounts(w) || w->options.jobs)
        return;
    lock_list_prefix(t, bytes_str(""), bytes_str(""), visit_node, NULL, &s);
    lock_sessions(t, 0, visit_session, &s);
    if (c != NULL && c->op == LOCK_OP_RENAME && (c->flags & LOCK_F_MAKE) != 0) {
        s.node = (struct fact){.name = timeline_name(c->paths[0])};
        add(&s, (struct fact){.type = FACT_RENAME, .id = timeline_name(c->paths[1])});
    }
    if (l->n == l->n_alloc) {
        l->n_alloc *= 2;
        l->states = xrealloc(l->states, l->n_alloc * sizeof *l->states);
    }
    l->states[l->n++] = s.facts;
}
