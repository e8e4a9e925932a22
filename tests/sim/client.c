/* Modelled clients that use sessions, leases, waits, renewals and reads, with retries. They
 * compute local deadlines as client/client.h specifies. */
#include "tests/sim/sim.h"

#include <stdio.h>
#include <string.h>

#include "raftstore/lock/view.h"

#define RETRY_NS (250 * MS)
#define WRITERS  2u /* With options.overlap: the first clients. */

uint64_t client_clock_ns(const struct world *w, const struct client *c)
{
    return clock_local_ns(w->now_ns, c->drift_ppm, c->offset_ns);
}

/* Every owner begins with letters and slashes, followed by the number of its client. */
struct client *client_of_owner(struct world *w, struct bytes owner)
{
    const char *p = owner.data;
    unsigned number = 0;
    size_t i = 0;
    while (i < owner.size && ((p[i] >= 'a' && p[i] <= 'z') || p[i] == '/'))
        i++;
    while (i < owner.size && p[i] >= '0' && p[i] <= '9')
        number = number * 10 + (unsigned)(p[i++] - '0');
    return &w->clients[number];
}

/* Each mount has MOUNT_PROCESSES clients in a row. */
static void client_start_mount(struct client *c, struct world *w)
{
    c->mount = mount_new(w, c->number);
    for (unsigned i = 1; i < MOUNT_PROCESSES; i++) {
        c[i].mount = c->mount;
        c[i].process = i;
    }
}

static bool is_meddler(const struct world *w, const struct client *c)
{
    return w->options.handoffs && w->meddles && c->number == 0;
}

static void client_start_library(struct client *c, struct world *w)
{
    c->waits.ttl_ms = world_lasting(w, 600, 1500);
    c->waits.takes_grants = world_chance(w, 800);
}

void client_start(struct client *c, struct world *w, unsigned kinds)
{
    if (w->options.reads)
        kinds = 1;
    if (w->options.handoffs && c->mount == NULL && (c->number < 3 || world_chance(w, 700)))
        client_start_library(c, w);
    else if (kinds >= 2 && c->mount == NULL && c->number + MOUNT_PROCESSES <= w->n_clients &&
             (kinds == 3 || world_chance(w, 500)))
        client_start_mount(c, w);
    else if (kinds >= 1 && c->mount == NULL && !w->options.jobs && world_chance(w, 600))
        c->app = app_new(w, c->number, PATHS);
    else if (c->mount == NULL && !w->options.overlap && world_chance(w, 300))
        c->waits.ttl_ms = world_lasting(w, 400, 3000);
    c->drift_ppm = (int64_t)world_below(w, 6001) - 3000;
    c->offset_ns = world_below(w, 1000000) * MS;
    c->guess = (unsigned)world_below(w, w->n_nodes);
    world_event(w, EVENT_CLIENT, c->number, world_between(w, 500 * MS, 1500 * MS));
}

void client_stop(struct client *c)
{
    for (unsigned i = 0; i < SLOTS; i++)
        c->requests[i].active = false;
    if (c->app != NULL)
        app_stop(c->app);
    if (c->mount != NULL && c->process == 0)
        mount_stop(c->mount);
}

void client_free(struct client *c)
{
    if (c->app != NULL)
        app_free(c->app);
    if (c->mount != NULL && c->process == 0)
        mount_free(c->mount);
    for (unsigned i = 0; i < SLOTS; i++)
        buf_deinit(&c->requests[i].packed);
}

/* ---- Local deadlines --------------------------------------------------------------------- */

/* Return sent + (deadline - stamp), minus an allowance for clock drift. */
static uint64_t deadline_from(uint64_t sent_ns, uint64_t stamp_ns, uint64_t deadline_ns)
{
    uint64_t span = deadline_ns > stamp_ns ? deadline_ns - stamp_ns : 0;
    uint64_t allowance = span / 128 + 5 * MS;
    return span > allowance ? sent_ns + span - allowance : sent_ns;
}

uint64_t client_deadline_ns(const struct client *c, uint64_t deadline_ns)
{
    return deadline_from(c->pair_sent_ns, c->pair_stamp_ns, deadline_ns);
}

static void pair_learn(struct client *c, const struct request *q, const struct lock_result *result)
{
    if (result->repeated || result->stamp_ns == 0 || q->first_ns < c->pair_sent_ns)
        return;
    c->pair_sent_ns = q->first_ns;
    c->pair_stamp_ns = result->stamp_ns;
}

/* ---- Requests ---------------------------------------------------------------------------- */

static void request_transmit(struct world *w, struct client *c, enum slot slot, bool again_soon)
{
    struct request *q = &c->requests[slot];
    struct event *e;
    q->attempts++;
    if (!world_chance(w, w->healed ? 0 : 20)) {
        e = world_event(w, EVENT_REQUEST, c->guess, world_between(w, MS / 10, MS));
        e->a = q->serial;
        e->b = c->number;
        buf_add(&e->bytes, q->packed.data, q->packed.size);
    }
    e = world_event(w, EVENT_CLIENT_RETRY, c->number, again_soon ? 60 * MS : RETRY_NS);
    e->a = slot;
    q->retry_order = e->order;
}

static struct request *request_begin(struct world *w, struct client *c, enum slot slot)
{
    struct request *q = &c->requests[slot];
    struct buf packed = q->packed;
    packed.size = 0;
    *q = (struct request){.active = true, .packed = packed, .serial = ++c->serial};
    q->first_ns = client_clock_ns(w, c);
    return q;
}

static uint64_t ack_seq(const struct client *c)
{
    uint64_t seq = c->seq;
    for (unsigned i = 0; i < SLOTS; i++) {
        if (c->requests[i].active && c->requests[i].seq != 0 && c->requests[i].seq <= seq)
            seq = c->requests[i].seq - 1;
    }
    return seq;
}

static void
request_command(struct world *w, struct client *c, enum slot slot, Hf__Command *m, unsigned path)
{
    uint64_t acknowledged = ack_seq(c);
    struct request *q = request_begin(w, c, slot);
    q->op = m->op;
    q->path = path;
    q->mode = (enum lock_mode)m->mode;
    q->limit = m->limit;
    q->ttl_ms = m->ttl_ms;
    q->confirms = (m->flags & LOCK_F_CONFIRM) != 0;
    if (m->op != LOCK_OP_SESSION_OPEN) {
        q->seq = ++c->seq;
        m->session_id = c->session_id;
        m->seq = q->seq;
        m->ack_seq = acknowledged;
    }
    pack_add(&q->packed, &m->base);
    request_transmit(w, c, slot, false);
}

void client_send(struct world *w, struct client *c, Hf__Command *m, unsigned path)
{
    request_command(w, c, SLOT_OP, m, path);
}

void client_send_in(struct world *w, struct client *c, enum slot s, Hf__Command *m, unsigned path)
{
    request_command(w, c, s, m, path);
}

static void ask_keepalive(struct world *w, struct client *c)
{
    Hf__Command m = HF__COMMAND__INIT;
    m.op = LOCK_OP_SESSION_KEEPALIVE;
    request_command(w, c, SLOT_KEEPALIVE, &m, 0);
}

static void path_name(unsigned path, char *out, size_t size)
{
    snprintf(out, size, "%s", world_path(path));
}

static bool has_level(struct world *w, uint32_t level)
{
    const struct node *leader = check_leader_ready(w);
    return leader != NULL && lock_level(replica_table(leader->replica)) >= level;
}

static void ask_acquire(struct world *w, struct client *c, unsigned path)
{
    Hf__Command m = HF__COMMAND__INIT;
    char name[16], owner[48];
    path_name(path, name, sizeof name);
    snprintf(owner, sizeof owner, "c%u-%llu", c->number, (unsigned long long)c->serial);
    ProtobufCBinaryData paths[1] = {{strlen(name), (uint8_t *)name}};
    m.op = LOCK_OP_ACQUIRE;
    m.n_paths = 1;
    m.paths = paths;
    m.owner = (ProtobufCBinaryData){strlen(owner), (uint8_t *)owner};
    m.mode = world_chance(w, 200) ? LOCK_SHARED : LOCK_EXCLUSIVE;
    /* Use semaphores on some paths, occasionally with a different limit. */
    if (m.mode == LOCK_EXCLUSIVE && path % 2 == 1 && path != TREE && world_chance(w, 800))
        m.limit = world_chance(w, 850) ? 1 + path : 1 + (uint32_t)world_below(w, 4);
    m.ttl_ms = world_chance(w, 700) ? world_lasting(w, 100, 1500) : 0;
    m.wait_ms = world_chance(w, 600) ? world_lasting(w, 200, 2500) : 0;
    /* Acquire some leases as O_EXCL does, without a prior lookup. */
    if (m.ttl_ms != 0 && m.limit == 0 && m.mode == LOCK_EXCLUSIVE && world_chance(w, 300))
        m.kind = LOCK_KIND_EXCL;
    if (m.ttl_ms != 0 && m.wait_ms != 0 && !w->options.overlap && world_chance(w, 500) &&
        has_level(w, LOCK_LEVEL_LIVENESS))
        m.flags = LOCK_F_CONFIRM;
    if (w->options.overlap) {
        m.mode = c->number < WRITERS ? LOCK_EXCLUSIVE : LOCK_SHARED;
        m.kind = LOCK_KIND_API;
        m.limit = 0;
        m.ttl_ms = 0;
        m.wait_ms = LOCK_WAIT_FOREVER;
    }
    request_command(w, c, SLOT_OP, &m, path);
}

static void ask_on_hold(struct world *w, struct client *c, unsigned path, uint32_t op)
{
    Hf__Command m = HF__COMMAND__INIT;
    char name[16];
    path_name(path, name, sizeof name);
    ProtobufCBinaryData paths[1] = {{strlen(name), (uint8_t *)name}};
    m.op = op;
    m.n_paths = 1;
    m.paths = paths;
    m.token = c->beliefs[path].token;
    if (op == LOCK_OP_RELEASE)
        c->beliefs[path].token = 0; /* Stop relying on the lock before sending the request. */
    request_command(w, c, SLOT_OP, &m, path);
}

/* A grant from the queue gets its whole TTL only through a renewal. */
static void ask_confirm(struct world *w, struct client *c, unsigned path, uint64_t ttl_ms)
{
    Hf__Command m = HF__COMMAND__INIT;
    ProtobufCBinaryData packed = pack_binary(bytes_str(world_path(path)));
    m.op = LOCK_OP_RENEW;
    m.n_paths = 1;
    m.paths = &packed;
    m.token = c->beliefs[path].token;
    m.ttl_ms = ttl_ms;
    request_command(w, c, SLOT_OP, &m, path);
}

struct some_hold {
    struct world *world;
    uint64_t session_id; /* Skip the holds of this session. */
    uint64_t token;
};

static bool visit_some(void *arg, const struct lock_hold_view *h)
{
    struct some_hold *s = arg;
    if (h->session_id != s->session_id)
        s->token = h->token;
    return s->token == 0 || world_chance(s->world, 500);
}

uint32_t client_meddling_flags(struct world *w, uint32_t op)
{
    const struct lock_table *t = world_table(w);
    if (t == NULL || lock_level(t) < LOCK_LEVEL_STOPS || !world_chance(w, 400))
        return 0;
    return op == LOCK_OP_BREAK ? LOCK_F_NOW : op == LOCK_OP_RELEASE ? LOCK_F_IDLE : 0;
}

/* Break, release or renew another client's hold, as an operator or script can. The holder may be
 * partitioned. */
static void ask_meddle(struct world *w, struct client *c, unsigned path)
{
    static const uint32_t ops[] = {LOCK_OP_BREAK, LOCK_OP_RELEASE, LOCK_OP_RENEW};
    const struct node *leader = check_leader_ready(w);
    struct some_hold some = {.world = w, .session_id = c->session_id};
    Hf__Command m = HF__COMMAND__INIT;
    char name[16];
    path_name(path, name, sizeof name);
    if (leader == NULL)
        return;
    struct lock_node_view node = lock_lookup(replica_table(leader->replica), bytes_str(name));
    if (node.type == LOCK_NODE_LOCK)
        lock_node_holds(replica_table(leader->replica), &node, visit_some, &some);
    if (some.token == 0)
        return;
    ProtobufCBinaryData paths[1] = {{strlen(name), (uint8_t *)name}};
    m.op = ops[world_below(w, 3)];
    m.n_paths = 1;
    m.paths = paths;
    m.token = some.token;
    m.ttl_ms = m.op == LOCK_OP_RENEW ? world_lasting(w, 50, 1500) : 0;
    m.flags = client_meddling_flags(w, m.op);
    world_trace(w, "client %u meddles with token %llu", c->number, (unsigned long long)some.token);
    request_command(w, c, SLOT_OP, &m, path);
    c->requests[SLOT_OP].meddles = true;
}

/* Until the rename completes, the hold may have either name, so the client relies on neither. */
static void ask_rename(struct world *w, struct client *c, unsigned from, unsigned to)
{
    Hf__Command m = HF__COMMAND__INIT;
    char names[2][16];
    struct belief moving = c->beliefs[from];
    path_name(from, names[0], sizeof names[0]);
    path_name(to, names[1], sizeof names[1]);
    ProtobufCBinaryData paths[2] = {{strlen(names[0]), (uint8_t *)names[0]},
                                    {strlen(names[1]), (uint8_t *)names[1]}};
    m.op = LOCK_OP_RENAME;
    m.flags = world_chance(w, 500) ? LOCK_F_ANYWHERE : 0;
    m.n_paths = 2;
    m.paths = paths;
    m.token = moving.token;
    c->beliefs[from].token = 0;
    request_command(w, c, SLOT_OP, &m, from);
    c->requests[SLOT_OP].to = to;
    c->requests[SLOT_OP].moving = moving;
}

/* Write, append to, truncate, remove or rename a small file. The session's locks would follow
 * the file, so use only paths on which the client relies on no lock. */
static void ask_on_file(struct world *w, struct client *c, unsigned path, unsigned to)
{
    static const uint32_t flags[] = {0, LOCK_F_APPEND, LOCK_F_CUT};
    uint64_t what = world_below(w, 1000);
    Hf__Command m = HF__COMMAND__INIT;
    char names[2][16], text[48];
    path_name(path, names[0], sizeof names[0]);
    path_name(to, names[1], sizeof names[1]);
    ProtobufCBinaryData paths[2] = {{strlen(names[0]), (uint8_t *)names[0]},
                                    {strlen(names[1]), (uint8_t *)names[1]}};
    m.paths = paths;
    m.n_paths = 1;
    m.uid = m.gid = m.perm = UINT32_MAX;
    if (what < 600) {
        snprintf(text, sizeof text, "c%u wrote %llu\n", c->number, (unsigned long long)c->serial);
        m.op = LOCK_OP_WRITE;
        m.flags = LOCK_F_MAKE | flags[world_below(w, 3)];
        m.start = m.flags == LOCK_F_MAKE ? world_below(w, 40) : 0;
        m.note = (ProtobufCBinaryData){strlen(text), (uint8_t *)text};
    } else if (what < 850 || path == to) {
        m.op = LOCK_OP_REMOVE;
    } else {
        m.op = LOCK_OP_RENAME;
        m.flags = LOCK_F_FILE | (what < 950 ? LOCK_F_REPLACE : 0);
        m.n_paths = 2;
    }
    request_command(w, c, SLOT_OP, &m, path);
}

/* Send `m` with the acquire of a short session: an exclusive session hold on `path`.
 * @serial: makes the owner unique. */
static void
send_with_acquire(struct world *w, struct client *c, Hf__Command *m, unsigned path, uint64_t serial)
{
    char name[16], owner[48];
    path_name(path, name, sizeof name);
    snprintf(owner, sizeof owner, "c%u-%llu", c->number, (unsigned long long)serial);
    ProtobufCBinaryData packed = {strlen(name), (uint8_t *)name};
    Hf__Command whole = *m;
    whole.n_paths = 1;
    whole.paths = &packed;
    whole.owner = (ProtobufCBinaryData){strlen(owner), (uint8_t *)owner};
    whole.mode = LOCK_EXCLUSIVE;
    request_command(w, c, SLOT_OP, &whole, path);
}

/* Return true if the client's next request should be one of a short session. */
static bool wants_short_session(struct world *w, const struct client *c)
{
    return c->serial % 2 == 0 && !w->options.overlap && !world_is_quiet(w) &&
           c->waits.ttl_ms == 0 && has_level(w, LOCK_LEVEL_SHORT_SESSIONS);
}

static void ask_session(struct world *w, struct client *c)
{
    Hf__Command m = HF__COMMAND__INIT;
    unsigned path = (unsigned)(c->serial / 2 % PATHS);
    m.op = LOCK_OP_SESSION_OPEN;
    /* A waiter can starve only if its session outlasts the faults. */
    m.ttl_ms = w->options.overlap || c == w->probe.client ? w->stretch * LONG_TTL_MS
                                                          : world_lasting(w, 800, 3000);
    if (!wants_short_session(w, c) || c->beliefs[path].token != 0) {
        request_command(w, c, SLOT_OP, &m, 0);
        return;
    }
    m.session_number = lock_next_session_number(replica_table(check_leader_ready(w)->replica));
    send_with_acquire(w, c, &m, path, c->serial);
}

static bool may_use_files(struct world *w, const struct client *c, unsigned path, unsigned to)
{
    return c->beliefs[path].token == 0 && c->beliefs[to].token == 0 &&
           has_level(w, LOCK_LEVEL_FILES);
}

/* A client may lock the whole tree only if it holds nothing, or it would wait for itself. */
static bool may_lock_tree(struct world *w, const struct client *c)
{
    for (unsigned i = 0; i < PATHS; i++) {
        if (c->beliefs[i].token != 0)
            return false;
    }
    return !w->healed && world_chance(w, 300) && has_level(w, LOCK_LEVEL_TREES);
}

static void act_on_tree(struct world *w, struct client *c)
{
    if (c->beliefs[TREE].token == 0)
        ask_acquire(w, c, TREE);
    else if (world_chance(w, 300) && !c->beliefs[TREE].session_bound)
        ask_on_hold(w, c, TREE, LOCK_OP_RENEW);
    else
        ask_on_hold(w, c, TREE, LOCK_OP_RELEASE);
}

static void ask_read(struct world *w, struct client *c)
{
    struct request *q = request_begin(w, c, SLOT_READ);
    unsigned guess = c->guess;
    q->op = 0;
    c->guess = (unsigned)world_below(w, w->n_nodes); /* Any node serves reads. */
    request_transmit(w, c, SLOT_READ, false);
    c->guess = guess;
}

/* ---- Choosing the next request ----------------------------------------------------------- */

static void session_forget(struct client *c)
{
    c->session_id = 0;
    for (unsigned i = 0; i < LOCKS; i++) {
        if (c->beliefs[i].session_bound)
            c->beliefs[i].token = 0;
    }
    c->requests[SLOT_OP].active = false;
    c->requests[SLOT_KEEPALIVE].active = false;
    c->requests[SLOT_CANCEL].active = false;
    c->waits.poll.state = POLL_CLOSED;
    c->waits.late.ticket.number = 0; /* The release may not have been executed. */
}

/* A keepalive that waits for a stalled disk still extends the session and its holds. */
static void session_abandon(struct world *w, struct client *c)
{
    uint64_t from_ns = w->now_ns;
    for (unsigned i = 0; i < w->n_nodes; i++) {
        if (w->nodes[i].disk_stalls_until_ns > from_ns)
            from_ns = w->nodes[i].disk_stalls_until_ns;
    }
    uint64_t until_ns = from_ns + c->session_ttl_ms * MS;
    for (unsigned i = 0; i < LOCKS && until_ns > w->abandoned_until_ns; i++) {
        if (w->healed && c->beliefs[i].token != 0 && c->beliefs[i].session_bound)
            w->abandoned_until_ns = until_ns;
    }
    session_forget(c);
}

static void beliefs_expire(const struct world *w, struct client *c)
{
    uint64_t now_ns = client_clock_ns(w, c);
    for (unsigned i = 0; i < LOCKS; i++) {
        struct belief *b = &c->beliefs[i];
        if (b->token != 0 && !b->session_bound && now_ns >= b->deadline_ns)
            b->token = 0;
    }
}

/* Release all session holds by closing the session.  If the request is lost, the session expires. */
static void release_session(struct world *w, struct client *c)
{
    Hf__Command m = HF__COMMAND__INIT;
    m.op = LOCK_OP_SESSION_CLOSE;
    m.flags = LOCK_F_RELEASE;
    request_command(w, c, SLOT_OP, &m, 0);
    session_forget(c);
}

static void client_act(struct world *w, struct client *c)
{
    unsigned path = (unsigned)world_below(w, PATHS), to = (unsigned)world_below(w, PATHS);
    struct belief *b = &c->beliefs[path];
    if (c->beliefs[TREE].token != 0 || may_lock_tree(w, c))
        act_on_tree(w, c);
    else if (w->options.seed % 3 == 0 && !w->healed && world_chance(w, 200) &&
             has_level(w, LOCK_LEVEL_LIVENESS))
        pool_ask(w, c);
    else if (w->meddles && world_chance(w, 50))
        ask_meddle(w, c, world_chance(w, 100) ? TREE : path);
    else if (world_chance(w, 150) && may_use_files(w, c, path, to))
        ask_on_file(w, c, path, to);
    else if (b->token == 0)
        ask_acquire(w, c, path);
    else if (b->session_bound && wants_short_session(w, c))
        release_session(w, c);
    else if (c->beliefs[to].token == 0 && world_chance(w, 300))
        ask_rename(w, c, path, to);
    else if (world_chance(w, 500) && !b->session_bound)
        ask_on_hold(w, c, path, LOCK_OP_RENEW);
    else
        ask_on_hold(w, c, path, LOCK_OP_RELEASE);
}

/* Release all locks at the end of a run, so that every waiter must be granted. */
static void client_give_back(struct world *w, struct client *c)
{
    for (unsigned i = 0; i < LOCKS; i++) {
        if (c->beliefs[i].token == 0)
            continue;
        ask_on_hold(w, c, i, LOCK_OP_RELEASE);
        return;
    }
}

/* Readers hold path 0 for overlapping periods.  One writer wants that path, and the other the tree.
 * With an odd seed one reader also locks path 1, which deadlocks unless the tree waiter yields. */
static void client_act_overlapping(struct world *w, struct client *c)
{
    static const uint64_t hold_ms[] = {100, 1000, 4000, 8000};
    bool is_writer = c->number < WRITERS;
    unsigned path = c->number == 0 && has_level(w, LOCK_LEVEL_TREES) ? TREE : 0;
    if (c->beliefs[0].token == 0 && c->beliefs[1].token == 0 && c->beliefs[TREE].token == 0) {
        c->release_at_ns = 0;
        if (!is_writer || world_chance(w, 30))
            ask_acquire(w, c, path);
    } else if (c->release_at_ns == 0) {
        uint64_t ns = is_writer ? 100 * MS : hold_ms[w->options.seed / 2 % 4] * MS;
        c->release_at_ns = w->now_ns + world_between(w, ns / 2, ns);
    } else if (w->now_ns >= c->release_at_ns) {
        client_give_back(w, c);
    } else if (w->options.seed % 2 == 1 && c->number == WRITERS && c->beliefs[1].token == 0 &&
               world_chance(w, 200)) {
        ask_acquire(w, c, 1);
    }
}

static void client_act_over_http(struct world *w, struct client *c)
{
    if (!world_is_quiet(w) && world_chance(w, w->options.handoffs ? 10 : 50)) {
        session_forget(c); /* The next request goes to another gateway. */
        return;
    }
    if (w->options.handoffs) {
        handoff_act(w, c);
        return;
    }
    if (world_is_quiet(w) || world_chance(w, 300))
        client_give_back(w, c);
    if (!c->requests[SLOT_OP].active)
        waits_act(w, c);
}

void client_think(struct world *w, struct client *c)
{
    uint64_t now_ns = client_clock_ns(w, c);
    uint64_t pace = w->healed || w->options.overlap ? 1 : w->pace;
    if (c->died_ns != 0)
        return;
    world_event(w, EVENT_CLIENT, c->number, pace * world_lasting(w, 5 * MS, 120 * MS));
    check_heard(w, c);
    if (c->mount != NULL) {
        if (mount_asleep_ns(c->mount) <= w->now_ns)
            mount_think(c->mount, c->process);
        return;
    }
    if (c->app != NULL) {
        if (app_asleep_ns(c->app) <= w->now_ns)
            app_think(c->app);
        return;
    }
    beliefs_expire(w, c);
    if (c->session_id != 0 && now_ns >= c->session_deadline_ns)
        session_abandon(w, c);
    if (!c->requests[SLOT_READ].active && world_chance(w, 500))
        ask_read(w, c);
    if (c->session_id == 0) {
        if (!c->requests[SLOT_OP].active)
            ask_session(w, c);
        return;
    }
    if (!c->requests[SLOT_KEEPALIVE].active && now_ns >= c->keepalive_at_ns)
        ask_keepalive(w, c);
    if (c->requests[SLOT_OP].active)
        return;
    if (c == w->probe.client)
        probe_act(w, c);
    else if (w->options.jobs)
        breaker_act(w, c->number);
    else if (is_meddler(w, c))
        handoff_meddle(w, c);
    else if (c->waits.ttl_ms != 0 && (waits_are_pending(c) || has_level(w, LOCK_LEVEL_LIVENESS)))
        client_act_over_http(w, c);
    else if (c->waits.ttl_ms != 0 && w->options.handoffs)
        return; /* handoff_act() releases only the locks of tickets. */
    else if (world_is_quiet(w))
        client_give_back(w, c);
    else if (w->options.overlap)
        client_act_overlapping(w, c);
    else if (world_chance(w, 700))
        client_act(w, c);
}

void client_retry(struct world *w, struct client *c, const struct event *e)
{
    struct request *q = &c->requests[e->a];
    unsigned guess = c->guess;
    if (!q->active || q->retry_order != e->order)
        return;
    if (e->a == SLOT_READ) { /* Abandon the read instead of retrying it. */
        q->active = false;
        return;
    }
    if (q->attempts > 1 || world_chance(w, 500))
        c->guess = (unsigned)world_below(w, w->n_nodes);
    request_transmit(w, c, (enum slot)e->a, false);
    if (world_chance(w, 300))
        c->guess = guess;
}

/* ---- Responses --------------------------------------------------------------------------- */

static void reply_session(struct world *w, struct client *c, const struct lock_result *r)
{
    struct request *q = &c->requests[SLOT_OP];
    c->session_id = r->session_id;
    c->session_ttl_ms = r->ttl_ms;
    c->session_deadline_ns = deadline_from(q->first_ns, r->stamp_ns, r->deadline_ns);
    c->keepalive_at_ns = client_clock_ns(w, c) + r->ttl_ms * MS / 3;
    c->seq = 0;
}

static void reply_keepalive(struct world *w, struct client *c, const struct lock_result *r)
{
    struct request *q = &c->requests[SLOT_KEEPALIVE];
    if (r->code != LOCK_OK) {
        session_forget(c);
        return;
    }
    uint64_t deadline_ns = deadline_from(q->first_ns, r->stamp_ns, r->deadline_ns);
    if (deadline_ns > c->session_deadline_ns)
        c->session_deadline_ns = deadline_ns;
    c->keepalive_at_ns = client_clock_ns(w, c) + c->session_ttl_ms * MS / 3;
    for (unsigned i = 0; i < LOCKS; i++) {
        if (c->beliefs[i].token != 0 && c->beliefs[i].session_bound)
            check_belief(w, c, i);
    }
}

static void reply_acquire(struct world *w,
                          struct client *c,
                          const struct request *q,
                          const struct lock_result *r)
{
    struct belief *b = &c->beliefs[q->path];
    if (r->code != LOCK_OK)
        return;
    c->n_grants++;
    c->n_trees += q->path == TREE;
    *b = (struct belief){
        .token = r->token, .mode = q->mode, .limit = q->limit, .session_bound = q->ttl_ms == 0};
    if (r->deadline_ns != 0) {
        /* Use the later of two deadlines: from this request, or from the newest response. */
        uint64_t own_ns = deadline_from(q->first_ns, r->stamp_ns, r->deadline_ns);
        uint64_t pair_ns = client_deadline_ns(c, r->deadline_ns);
        b->deadline_ns = own_ns > pair_ns ? own_ns : pair_ns;
        world_promised(w, r->token, r->deadline_ns);
    }
    check_belief(w, c, q->path);
}

/* Handle the acquire of a SESSION_OPEN: take its grant, or fetch that of an earlier attempt. */
static void reply_opening_acquire(struct world *w,
                                  struct client *c,
                                  const struct request *q,
                                  const struct lock_result *r)
{
    if (r->token != 0) {
        const struct request acquire = {.path = q->path, .mode = LOCK_EXCLUSIVE};
        c->seq = 1;
        reply_acquire(w, c, &acquire, &(struct lock_result){.token = r->token});
    } else if (r->repeated) {
        Hf__Command m = HF__COMMAND__INIT;
        m.op = LOCK_OP_ACQUIRE;
        send_with_acquire(w, c, &m, q->path, q->serial - 1);
    }
}

static void
reply_renew(struct world *w, struct client *c, const struct request *q, const struct lock_result *r)
{
    struct belief *b = &c->beliefs[q->path];
    if (r->code != LOCK_OK) {
        b->token = 0;
        return;
    }
    uint64_t deadline_ns = deadline_from(q->first_ns, r->stamp_ns, r->deadline_ns);
    b->token = r->token;
    if (deadline_ns > b->deadline_ns)
        b->deadline_ns = deadline_ns;
    world_promised(w, r->token, r->deadline_ns);
    check_belief(w, c, q->path);
}

/* The response to a retry is still accurate, because no other client moves the hold. */
static void reply_rename(struct world *w,
                         struct client *c,
                         const struct request *q,
                         const struct lock_result *r)
{
    bool stays = r->code == LOCK_EXISTS || r->code == LOCK_DELAYED;
    if (r->code != LOCK_OK && !stays) {
        /* A hold that was acquired through a hard link is not renamed, but it still exists. */
        if (q->moving.session_bound) {
            c->beliefs[q->path] = q->moving;
            ask_on_hold(w, c, q->path, LOCK_OP_RELEASE);
        }
        return;
    }
    unsigned path = stays ? q->path : q->to;
    c->beliefs[path] = q->moving;
    c->n_renamed += !stays;
    check_belief(w, c, path);
}

static void reply_result(struct world *w, struct client *c, enum slot slot, const struct event *e)
{
    struct request *q = &c->requests[slot];
    const struct lock_result *r = &e->result;
    pair_learn(c, q, r);
    if (r->code == LOCK_QUEUED) { /* Retry until it is granted or refused. */
        c->n_waited++;
        struct event *again =
            world_event(w, EVENT_CLIENT_RETRY, c->number, world_lasting(w, 20 * MS, 100 * MS));
        again->a = slot;
        q->retry_order = again->order;
        return;
    }
    q->active = false;
    c->n_done++;
    if (w->healed)
        c->done_after_heal++;
    if (e->b > w->acked_index)
        w->acked_index = e->b;
    if (r->code == LOCK_NO_SESSION) {
        session_forget(c);
        return;
    }
    if (c == w->probe.client && slot == SLOT_OP && q->op != LOCK_OP_SESSION_OPEN) {
        probe_reply(w, c, r);
        return;
    }
    if (q->ends_ticket) {
        handoff_on_canceled(w, c, q->path);
        return;
    }
    if (q->has_wait_id && slot == SLOT_OP)
        waits_reply(w, c, e);
    bool is_of_file = q->op == LOCK_OP_RENAME && q->moving.token == 0;
    switch (q->meddles || is_of_file ? 0 : q->op) {
    case LOCK_OP_SESSION_OPEN:
        reply_session(w, c, r);
        reply_opening_acquire(w, c, q, r);
        break;
    case LOCK_OP_SESSION_KEEPALIVE:
        reply_keepalive(w, c, r);
        break;
    case LOCK_OP_ACQUIRE:
        reply_acquire(w, c, q, r);
        if (q->confirms && r->code == LOCK_OK)
            ask_confirm(w, c, q->path, q->ttl_ms);
        break;
    case LOCK_OP_RENEW:
        reply_renew(w, c, q, r);
        break;
    case LOCK_OP_RENAME:
        reply_rename(w, c, q, r);
        break;
    default:
        break;
    }
}

/* The request was rejected or its outcome is unknown. Retry with the same session and sequence
 * number. */
static void reply_refused(struct world *w, struct client *c, enum slot slot, const struct event *e)
{
    struct request *q = &c->requests[slot];
    if (e->status ==
        REPLICA_TOO_NEW) { /* This leader does not know yet that the level has risen. */
        q->active = false;
        return;
    }
    bool hint = e->status == REPLICA_NOT_LEADER && e->c != 0 && e->c <= w->n_nodes;
    c->guess = hint ? (unsigned)e->c - 1 : (unsigned)world_below(w, w->n_nodes);
    struct event *again =
        world_event(w, EVENT_CLIENT_RETRY, c->number, world_between(w, MS, 40 * MS));
    again->a = slot;
    q->retry_order = again->order;
    q->attempts = hint ? 0 : q->attempts;
}

void client_reply(struct world *w, struct client *c, const struct event *e)
{
    enum slot slot = SLOT_OP;
    beliefs_expire(w, c);
    while (slot < SLOTS && !(c->requests[slot].active && c->requests[slot].serial == e->a))
        slot++;
    if (slot == SLOTS)
        return;
    if (slot == SLOT_READ) {
        c->requests[slot].active = false;
        c->n_reads += e->status == REPLICA_OK ? 1 : 0;
    } else if (e->status == REPLICA_OK) {
        reply_result(w, c, slot, e);
    } else {
        reply_refused(w, c, slot, e);
    }
}
