#include "tests/model/identity/clients.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NS_PER_MS      UINT64_C(1000000)
#define CURRENT_MOUNTS 2 /* The first clients. */
#define SESSION_TTL_MS 300
#define COUNT(array)   (sizeof(array) / sizeof((array)[0]))

static const char *const directories[] = {"d", "e", "m", "d/s"};
static const char *const names[] = {"a",   "d/a", "b",     "e/a", "m/a",
                                    "d/b", "c",   "d/s/a", "m/b", "e/s/a"};

static uint64_t below(struct clients *g, uint64_t bound)
{
    return random_below(&g->random, bound);
}

static bool chance(struct clients *g, unsigned percent)
{
    return below(g, 100) < percent;
}

static uint32_t maybe(struct clients *g, unsigned percent, uint32_t flag)
{
    return chance(g, percent) ? flag : 0;
}

static const char *any_name(struct clients *g)
{
    return names[below(g, g->n_names)];
}

static const char *any_directory(struct clients *g)
{
    return directories[below(g, COUNT(directories))];
}

/* Usually a name that exists. */
static const char *any_file(struct clients *g)
{
    const struct state *s = g->state;
    return s->n_files > 0 && chance(g, 80) ? s->files[below(g, s->n_files)].path : any_name(g);
}

static uint64_t parent_of(const struct clients *g, const char *path)
{
    char parent[STATE_PATH_MAX];
    const char *slash = strrchr(path, '/');
    (void)snprintf(parent, sizeof parent, "%.*s", slash != NULL ? (int)(slash - path) : 0, path);
    uint64_t id = state_directory_id(g->state, parent);
    return id != 0 ? id : UINT32_MAX; /* No directory has that id. */
}

static void add_path(struct clients *g, const char *path)
{
    struct lock_command *c = &g->command;
    unsigned i = c->n_paths++;
    (void)snprintf(g->paths[i], sizeof g->paths[i], "%s", path);
    c->paths[i] = bytes_str(g->paths[i]);
    if (g->with_ids)
        *(i == 0 ? &c->parent_id : &c->parent2_id) = parent_of(g, path);
}

static void begin(struct clients *g, enum lock_op op, const char *path, uint32_t flags)
{
    g->command.op = op;
    g->command.flags = flags;
    add_path(g, path);
}

/* The owner records the file to which it is bound, so the oracle needs no history. */
static void new_owner(struct clients *g, char *owner, uint64_t file_id)
{
    (void)snprintf(owner, sizeof g->owner, "%u:%u", (unsigned)(++g->n_owners % 1000000),
                   (unsigned)(file_id % 10000000));
}

uint64_t clients_bound_file(const char *owner)
{
    return strtoull(strchr(owner, ':') + 1, NULL, 10);
}

static void set_lease(struct clients *g, enum lock_kind kind)
{
    new_owner(g, g->owner, 0);
    g->command.owner = bytes_str(g->owner);
    g->command.kind = kind;
    g->command.ttl_ms = 20 + below(g, 200);
}

static void set_mode_and_wait(struct clients *g)
{
    g->command.mode = chance(g, 65) ? LOCK_EXCLUSIVE : LOCK_SHARED;
    g->command.wait_ms = chance(g, 50) ? 0 : 10 + below(g, 200);
    g->command.agent = chance(g, 50) ? 0 : 1 + below(g, 3);
}

/* A hold of the current client, or NULL. */
static const struct request *own_hold(struct clients *g, bool is_lease)
{
    const struct state *s = g->state;
    size_t first = below(g, STATE_ROWS_MAX);
    for (size_t i = 0; i < s->n_holds; i++) {
        const struct request *h = &s->holds[(first + i) % s->n_holds];
        if (h->session_id == g->client->session_id && h->is_lease == is_lease && h->path[0] != '/')
            return h;
    }
    return NULL;
}

static const struct request *own_lease_at(const struct clients *g, const char *path)
{
    for (size_t i = 0; i < g->state->n_holds; i++) {
        const struct request *h = &g->state->holds[i];
        if (h->session_id == g->client->session_id && h->is_lease && h->kind != LOCK_KIND_API &&
            strcmp(h->path, path) == 0)
            return h;
    }
    return NULL;
}

/* ---- Descriptors ---- */

static void open_descriptor(struct clients *g, struct descriptor *d)
{
    const char *path = any_file(g);
    *d = (struct descriptor){.kind = chance(g, 60) ? LOCK_KIND_FLOCK : LOCK_KIND_OFD};
    (void)snprintf(d->path, sizeof d->path, "%s", path);
    if (g->with_ids) {
        d->parent_id = parent_of(g, path);
        d->file_id = state_file_id(g->state, path);
    }
    if (d->file_id != 0)
        d->flags = chance(g, 15) ? LOCK_F_OR_NAME : maybe(g, 70, LOCK_F_REMOVED);
    new_owner(g, d->owner, d->flags == LOCK_F_OR_NAME ? 0 : d->file_id);
}

static struct descriptor *use_descriptor(struct clients *g, enum lock_op op)
{
    struct lock_command *c = &g->command;
    struct descriptor *d = &g->client->descriptors[below(g, DESCRIPTORS)];
    if (d->owner[0] == '\0')
        open_descriptor(g, d);
    begin(g, op, d->path, d->flags);
    memcpy(g->owner, d->owner, sizeof g->owner);
    c->owner = bytes_str(g->owner);
    c->parent_id = d->parent_id;
    c->file_id = d->file_id;
    c->kind = d->kind;
    if (d->kind != LOCK_KIND_FLOCK && op != LOCK_OP_WRITE && chance(g, 70)) {
        c->start = below(g, 6);
        c->end = c->start + below(g, 4);
    }
    return d;
}

static void lock_descriptor(struct clients *g)
{
    const struct descriptor *d = use_descriptor(g, LOCK_OP_ACQUIRE);
    const struct request *lease = own_lease_at(g, d->path);
    set_mode_and_wait(g);
    if (lease != NULL && lease->kind == LOCK_KIND_EXCL) {
        g->command.flags |= LOCK_F_LEAVE;
        g->command.token = lease->token;
    }
}

static void unlock_descriptor(struct clients *g)
{
    (void)use_descriptor(g, LOCK_OP_RELEASE);
}

static void close_descriptor(struct clients *g)
{
    use_descriptor(g, LOCK_OP_RELEASE)->owner[0] = '\0';
    g->command.start = 0;
    g->command.end = LOCK_RANGE_END;
}

static void write_descriptor(struct clients *g)
{
    const struct descriptor *d = use_descriptor(g, LOCK_OP_WRITE);
    g->command.flags = LOCK_F_CUT | (d->file_id == 0 ? LOCK_F_MAKE : 0);
    g->command.note = g->command.owner;
}

/* ---- Names ---- */

static void create_file(struct clients *g)
{
    begin(g, LOCK_OP_WRITE, any_name(g), LOCK_F_MAKE | (g->with_ids ? LOCK_F_CREATE : 0));
}

static uint32_t follow_flag(struct clients *g)
{
    return g->with_ids && g->state->level >= LOCK_LEVEL_LIVENESS ? maybe(g, 70, LOCK_F_FOLLOW) : 0;
}

static void remove_file(struct clients *g)
{
    begin(g, LOCK_OP_REMOVE, any_file(g), 0);
    g->command.flags |= follow_flag(g);
}

static void rename_path(struct clients *g, const char *from, const char *to, uint32_t flags)
{
    const struct request *source = own_lease_at(g, from), *target = own_lease_at(g, to);
    begin(g, LOCK_OP_RENAME, from, flags | LOCK_F_FILE | maybe(g, 85, LOCK_F_REPLACE));
    g->command.flags |= follow_flag(g);
    add_path(g, to);
    if (source != NULL) {
        g->command.token = source->token;
        g->command.flags |= LOCK_F_LEAVE;
    }
    if (target != NULL && g->with_ids)
        g->command.replaced_token = target->token;
}

static void rename_file(struct clients *g)
{
    const struct request *h = chance(g, 50) ? own_hold(g, chance(g, 30)) : NULL;
    const struct request *target = chance(g, 25) ? own_hold(g, true) : NULL;
    const char *from = h != NULL ? h->path : any_file(g);
    const char *to = target != NULL ? target->path : any_name(g);
    rename_path(g, from, to, maybe(g, 20, LOCK_F_MAKE));
}

static void rename_directory(struct clients *g)
{
    const char *from = any_directory(g);
    rename_path(g, from, any_directory(g), 0);
}

static void link_file(struct clients *g)
{
    const char *from = any_file(g);
    begin(g, LOCK_OP_LINK, from, LOCK_F_FILE | maybe(g, 20, LOCK_F_MAKE));
    add_path(g, any_name(g));
    if (!g->with_ids) {
        set_lease(g, LOCK_KIND_EXCL);
        g->command.token = chance(g, 50) ? state_file_id(g->state, from) : 0;
    }
}

static void make_directory(struct clients *g)
{
    bool is_lease = chance(g, 55);
    begin(g, is_lease ? LOCK_OP_ACQUIRE : LOCK_OP_MKDIR, any_directory(g), 0);
    if (is_lease)
        set_lease(g, chance(g, 70) ? LOCK_KIND_MKDIR : LOCK_KIND_DIRECTORY);
}

static void remove_directory(struct clients *g)
{
    begin(g, chance(g, 80) ? LOCK_OP_RMDIR : LOCK_OP_SETATTR, any_directory(g), 0);
}

/* ---- Leases and the API ---- */

static void create_lease(struct clients *g)
{
    begin(g, LOCK_OP_ACQUIRE, any_name(g), g->with_ids ? maybe(g, 60, LOCK_F_MAKE) : 0);
    set_lease(g, chance(g, 90) ? LOCK_KIND_EXCL : LOCK_KIND_SYMLINK);
    g->command.wait_ms = chance(g, 85) ? 0 : 100;
}

static void use_hold(struct clients *g)
{
    static const enum lock_op ops[] = {LOCK_OP_RELEASE, LOCK_OP_RELEASE, LOCK_OP_RENEW,
                                       LOCK_OP_WRITE,   LOCK_OP_LINK,    LOCK_OP_RENAME};
    const struct request *h = own_hold(g, chance(g, 85));
    if (h == NULL) {
        create_lease(g);
        return;
    }
    bool created = h->is_lease && h->kind != LOCK_KIND_API;
    enum lock_op op = ops[below(g, created ? COUNT(ops) : COUNT(ops) - 2)];
    if (op == LOCK_OP_LINK && request_is_directory(h))
        op = LOCK_OP_RENAME;
    if (!h->is_lease)
        op = chance(g, 50) ? LOCK_OP_CONVERT : LOCK_OP_BREAK;
    begin(g, op, h->path, maybe(g, 50, LOCK_F_ANYWHERE));
    g->command.flags |= created ? maybe(g, 30, LOCK_F_LEAVE) : 0;
    g->command.token = chance(g, 50) ? h->token : h->shown_token;
    g->command.kind = h->kind;
    set_mode_and_wait(g);
    if (op == LOCK_OP_LINK || op == LOCK_OP_RENAME)
        add_path(g, request_is_directory(h) ? any_directory(g) : any_name(g));
}

static void acquire_by_api(struct clients *g)
{
    g->with_ids = false;
    begin(g, LOCK_OP_ACQUIRE, any_file(g), maybe(g, 50, LOCK_F_PARENTS));
    if (chance(g, 10))
        add_path(g, any_file(g));
    set_lease(g, LOCK_KIND_API);
    set_mode_and_wait(g);
    if (chance(g, 25))
        g->command.ttl_ms = 0;
    g->command.lock_delay_ms = chance(g, 10) ? 20 : 0;
}

/* Half of the requests reuse an owner, as a retry or another user with the same name would. */
static void acquire_from_pool(struct clients *g)
{
    const struct state *s = g->state;
    size_t n = s->n_holds + s->n_waiters, i = below(g, n + 1);
    acquire_by_api(g);
    if (s->level < LOCK_LEVEL_FAIRNESS)
        return;
    g->command.flags |= LOCK_F_ANY;
    g->command.agent = 0;
    while (g->command.n_paths < POOL_PATHS && chance(g, 70))
        add_path(g, chance(g, 80) ? any_name(g) : chance(g, 50) ? any_directory(g) : "d/.holdfast");
    if (s->level >= LOCK_LEVEL_LIVENESS && g->command.n_paths > 1 && chance(g, 50))
        g->command.count = 2;
    const struct request *r = i < s->n_holds ? &s->holds[i] : &s->waiters[i - s->n_holds];
    if (i < n && r->kind == LOCK_KIND_API && chance(g, 50)) {
        memcpy(g->owner, r->owner, sizeof g->owner);
        g->command.owner = bytes_str(g->owner);
    }
}

static void acquire_tree(struct clients *g)
{
    char path[STATE_PATH_MAX] = ".holdfast";
    if (!chance(g, g->tree_percent)) {
        lock_descriptor(g);
        return;
    }
    if (chance(g, 93))
        (void)snprintf(path, sizeof path, "%s/.holdfast", any_directory(g));
    begin(g, LOCK_OP_ACQUIRE, path, 0);
    bool is_flock = chance(g, 40);
    set_lease(g, is_flock ? LOCK_KIND_FLOCK : LOCK_KIND_API);
    set_mode_and_wait(g);
    if (is_flock)
        g->command.ttl_ms = 0;
}

/* ---- Sessions and time ---- */

static void keep_alive(struct clients *g)
{
    g->command.op = chance(g, 85) ? LOCK_OP_SESSION_KEEPALIVE : LOCK_OP_SESSION_CLOSE;
}

static void cancel_waiter(struct clients *g)
{
    const struct state *s = g->state;
    g->command.op = LOCK_OP_CANCEL;
    g->command.cancel_seq = s->n_waiters > 0 ? s->waiters[below(g, s->n_waiters)].seq : 0;
}

static void let_time_pass(struct clients *g)
{
    g->command.op = LOCK_OP_TICK;
    g->stamp_ns += below(g, SESSION_TTL_MS / 2) * g->unit_ms * NS_PER_MS;
}

static void choose_command(struct clients *g)
{
    static const struct {
        unsigned percent;
        void (*build)(struct clients *g);
    } choices[] = {
        {17, lock_descriptor},  {4, unlock_descriptor}, {9, close_descriptor},
        {2, write_descriptor},  {6, create_file},       {9, remove_file},
        {9, rename_file},       {2, rename_directory},  {6, link_file},
        {4, make_directory},    {2, remove_directory},  {4, create_lease},
        {9, use_hold},          {3, acquire_by_api},    {4, acquire_tree},
        {5, keep_alive},        {1, cancel_waiter},     {1, let_time_pass},
        {3, acquire_from_pool},
    };
    uint64_t left = below(g, 100);
    size_t i = 0;
    while (left >= choices[i].percent)
        left -= choices[i++].percent;
    choices[i].build(g);
}

static void choose_user(struct clients *g)
{
    static const char *const subjects[] = {"", "", "", "alice", "bob"};
    g->command.uid = 1000 + (uint32_t)below(g, 3);
    if (g->client == &g->all[CLIENTS - 1])
        g->command.subject = bytes_str(subjects[below(g, COUNT(subjects))]);
    if (g->command.kind == LOCK_KIND_API && g->command.subject.size == 0)
        g->command.pid = 1 + (uint32_t)below(g, 2);
    if (g->state->level >= LOCK_LEVEL_NAMES && g->command.uid != 1000)
        g->command.names = (struct lock_names){bytes_str("carol"), g->command.subject};
}

/* Also sent at that level, to change the quotas while they are in use and to reach later levels. */
static void raise_to_fairness(struct clients *g)
{
    struct lock_limits *l = &g->command.limits;
    g->command.op = LOCK_OP_LEVEL;
    g->command.level = g->state->level < LOCK_LEVEL_FAIRNESS ? LOCK_LEVEL_FAIRNESS
                       : g->state->level < LOCK_LEVEL_NAMES  ? LOCK_LEVEL_NAMES
                       : chance(g, 40)                       ? LOCK_LEVEL_PRECONDITIONS
                                                             : LOCK_LEVEL_LIVENESS;
    if (!g->has_low_quotas)
        return;
    *l = lock_limits_default();
    l->holds_max = 2 + below(g, 10);
    l->holds_per_session_max = 2 + below(g, 6);
    l->directories_max = 1 + below(g, 3);
    l->files_max = 1 + below(g, 5);
    l->file_bytes_max = 1 + below(g, 30);
}

void clients_init(struct clients *g, uint64_t seed)
{
    *g = (struct clients){.random = {seed}};
    g->rise_at = chance(g, 70) ? 1 : 2 + below(g, 300);
    g->fair_at = chance(g, 35) ? 0 : g->rise_at + 1 + (chance(g, 50) ? 0 : below(g, 400));
    g->unit_ms = g->fair_at != 0 && chance(g, 70) ? 100 : 1;
    g->has_low_quotas = chance(g, 40);
    g->n_names = 3 + (unsigned)below(g, COUNT(names) - 2);
    g->tree_percent = chance(g, 40) ? 0 : 20 + (unsigned)below(g, 80);
}

const struct lock_command *clients_next(struct clients *g, const struct state *s)
{
    struct lock_command *c = &g->command;
    size_t i = chance(g, 50) ? below(g, CURRENT_MOUNTS) : below(g, CLIENTS);
    g->state = s;
    g->client = &g->all[i];
    g->with_ids = i < CURRENT_MOUNTS && s->level >= LOCK_LEVEL_IDENTITY;
    *c = (struct lock_command){
        .session_id = g->client->session_id,
        .ack_seq = g->client->seq,
        .seq = g->client->seq + 1,
        .mode = LOCK_EXCLUSIVE,
        .end = LOCK_RANGE_END,
        .perm = 0644,
    };
    g->client->seq++;
    if (++g->n_commands == g->rise_at || s->level == 0) {
        c->op = LOCK_OP_LEVEL;
        c->level = g->n_commands == g->rise_at ? LOCK_LEVEL_IDENTITY : LOCK_LEVEL_TREES;
    } else if (g->n_commands == g->fair_at || (s->level >= LOCK_LEVEL_FAIRNESS && chance(g, 1))) {
        raise_to_fairness(g);
    } else if (c->session_id == 0) {
        c->op = LOCK_OP_SESSION_OPEN;
        c->ttl_ms = SESSION_TTL_MS;
        c->host = bytes_str(i % 2 == 0 ? "web1" : "web2");
    } else {
        choose_command(g);
        choose_user(g);
    }
    c->ttl_ms *= g->unit_ms;
    c->wait_ms *= g->unit_ms;
    c->lock_delay_ms *= g->unit_ms;
    c->stamp_ns = g->stamp_ns += g->unit_ms * NS_PER_MS;
    return c;
}

void clients_result(struct clients *g, const struct lock_result *result)
{
    enum lock_op op = g->command.op;
    if (op == LOCK_OP_SESSION_OPEN)
        *g->client = (struct client){.session_id = result->session_id};
    else if (result->code == LOCK_NO_SESSION && op == LOCK_OP_SESSION_KEEPALIVE)
        g->client->session_id = 0;
    else if (result->code == LOCK_NO_SESSION && chance(g, 30))
        g->client->session_id = 0; /* The client abandons its lapsed session. */
}
