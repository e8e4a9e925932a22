#include "tests/fuzz/rows.h"

#include "raftstore/lock/restore.h"
#include "tests/fuzz/level5.h"
#include "tests/model/generate.h"

#define COMMANDS 60u

/* ---- Tables to start from ---------------------------------------------------------------- */

/* Apply commands from the model's generator, which needs the model's state to choose them. */
static void run(struct lock_table *t, uint64_t about, bool at_level5)
{
    uint64_t index = 0;
    struct generator g;
    struct model *m = model_new();
    generator_init(&g, about);
    for (unsigned i = 0; i < COMMANDS; i++) {
        struct lock_command c, raise = level5_raise(about);
        struct lock_result want;
        struct lock_effects got;
        if (at_level5 && i == about % (COMMANDS / 2))
            lock_step(t, ++index, &raise, &got);
        generator_next(&g, m, &c);
        model_step(m, ++index, &c, &want);
        if (at_level5)
            c = level5_vary(&c);
        lock_step(t, index, &c, &got);
        generator_result(&g, &c, &got.result);
    }
    generator_deinit(&g);
    model_free(m);
}

const struct lock_table *rows_table(uint8_t about, bool at_level5)
{
    /* Cached: building a table takes longer than most runs. */
    static struct lock_table *made[2][256];
    struct lock_table **t = &made[at_level5][about];
    if (*t == NULL) {
        *t = lock_table_new();
        run(*t, about, at_level5);
    }
    return *t;
}

/* ---- Checks on accepted imports ---------------------------------------------------------- */

#define KNOWN_MAX 32u

/* IDs and names from the table's rows, so that commands can refer to existing objects. */
struct known {
    uint64_t sessions[KNOWN_MAX], tokens[KNOWN_MAX], seqs[KNOWN_MAX];
    unsigned n_sessions, n_tokens, n_seqs, n_paths, n_owners;
    char paths[KNOWN_MAX][LOCK_PATH_BYTES_MAX + 1], owners[KNOWN_MAX][LOCK_OWNER_BYTES_MAX + 1];
    size_t path_sizes[KNOWN_MAX], owner_sizes[KNOWN_MAX];
};

static void know_path(struct known *k, struct bytes path)
{
    if (path.size > 0 && ((const char *)path.data)[path.size - 1] == '/')
        path.size--; /* A directory's own lock. */
    if (k->n_paths == KNOWN_MAX || path.size == 0)
        return;
    memcpy(k->paths[k->n_paths], path.data, path.size);
    k->path_sizes[k->n_paths++] = path.size;
}

static void know_owner(struct known *k, struct bytes owner)
{
    if (k->n_owners == KNOWN_MAX || owner.size == 0)
        return;
    memcpy(k->owners[k->n_owners], owner.data, owner.size);
    k->owner_sizes[k->n_owners++] = owner.size;
}

static int know(void *arg, const struct lock_row *row)
{
    struct known *k = arg;
    if (row->type == LOCK_ROW_SESSION && k->n_sessions < KNOWN_MAX)
        k->sessions[k->n_sessions++] = row->session.session_id;
    if (row->type == LOCK_ROW_DIRECTORY)
        know_path(k, row->directory.path);
    if (row->type == LOCK_ROW_HOLD) {
        if (k->n_tokens < KNOWN_MAX)
            k->tokens[k->n_tokens++] = row->hold.token;
        know_path(k, row->hold.path);
        know_owner(k, row->hold.owner);
    }
    if (row->type == LOCK_ROW_WAITER) {
        if (k->n_seqs < KNOWN_MAX)
            k->seqs[k->n_seqs++] = row->waiter.seq;
        know_path(k, row->waiter.paths[0]);
        know_owner(k, row->waiter.owner);
    }
    if (row->type == LOCK_ROW_FILE) {
        if (k->n_tokens < KNOWN_MAX)
            k->tokens[k->n_tokens++] = row->file.file_id;
        know_path(k, row->file.path);
    }
    return 0;
}

static uint64_t pick(const uint64_t *list, unsigned n, struct feed *f)
{
    return n == 0 ? 0 : list[feed_u8(f) % n];
}

static struct bytes pick_path(const struct known *k, struct feed *f)
{
    static const char *const others[] = {"fresh", "fresh/deep", "x.lock", "fresh/.holdfast",
                                         ".holdfast"};
    uint8_t which = feed_u8(f);
    if (k->n_paths == 0 || which >= 200)
        return bytes_str(others[which % 5]);
    return bytes_of(k->paths[which % k->n_paths], k->path_sizes[which % k->n_paths]);
}

/* The first two input bytes of a command choose its shape.  Some bits serve two choices, and the
 * stored corpus depends on this layout. */
enum {
    HOW_TTL_SHIFT = 4, /* Two bits select the TTL. */
    HOW_RANGE = 64,
    HOW_WAITS = 128,
    HOW_SEMAPHORE_MIN = 240,
    MORE_AGENT = 3,
    MORE_FLAGS = LOCK_F_LEAVE - 1, /* The flags below those for files. */
    MORE_TWO_PATHS = 32,
    MORE_TOKEN = 64,
    MORE_SHARED = 128,
};

static void command(const struct known *k, struct feed *f, uint64_t seq, struct lock_command *c)
{
    static const uint64_t ttls[] = {0, 100, 30000, LOCK_TTL_MS_MAX};
    uint8_t how = feed_u8(f), more = feed_u8(f);
    *c = (struct lock_command){.op = LOCK_OP_SESSION_OPEN + how % (unsigned)LOCK_OP_REMOVE};
    c->flags = more & (unsigned)MORE_FLAGS;
    c->level = LOCK_LEVEL_TREES;
    c->stamp_ns = (uint64_t)feed_u8(f) << (feed_u8(f) % 64);
    c->session_id = pick(k->sessions, k->n_sessions, f);
    c->seq = seq;
    c->n_paths = more & MORE_TWO_PATHS ? 2 : 1;
    c->paths[0] = pick_path(k, f);
    c->paths[1] = pick_path(k, f);
    unsigned owner = k->n_owners == 0 ? 0 : feed_u8(f) % k->n_owners;
    c->owner =
        k->n_owners == 0 ? bytes_str("o") : bytes_of(k->owners[owner], k->owner_sizes[owner]);
    c->token = more & MORE_TOKEN ? pick(k->tokens, k->n_tokens, f) : 0;
    c->mode = more & MORE_SHARED ? LOCK_SHARED : LOCK_EXCLUSIVE;
    c->limit = how >= HOW_SEMAPHORE_MIN ? 2 : 0;
    c->start = how & HOW_RANGE ? feed_u8(f) : 0;
    c->end = how & HOW_RANGE ? c->start + feed_u8(f) : LOCK_RANGE_END;
    c->kind = how & HOW_RANGE ? LOCK_KIND_POSIX : LOCK_KIND_API;
    if (feed_u8(f) % 2 != 0) {                 /* Use the command's file variants. */
        c->flags |= feed_u8(f) * LOCK_F_LEAVE; /* Any of this flag and the next seven. */
        c->flags |= (feed_u8(f) * LOCK_F_MAKE) & (LOCK_F_MAKE | LOCK_F_REPLACE);
        c->kind = feed_u8(f) % (LOCK_KIND_DIRECTORY + 1u);
        c->note = feed_bytes(f, 20);
    }
    c->ttl_ms = ttls[(how >> HOW_TTL_SHIFT) % 4];
    c->wait_ms = how & HOW_WAITS ? 1000 : 0;
    c->cancel_seq = pick(k->seqs, k->n_seqs, f);
    c->agent = more & MORE_AGENT;
    c->host = bytes_str("h");
    c->node_id = 1;
    c->epoch = how;
    c->perm = 0644;
}

static int import_row(void *arg, const struct lock_row *row)
{
    return lock_import_row(arg, row);
}

static void check(const struct lock_table *t, const char *when)
{
    const char *broken = lock_check(t);
    fuzz_require(broken == NULL, "accepted, and %s: %s", when, broken);
    struct lock_table *copy = lock_table_new();
    fuzz_require(lock_export(t, import_row, copy) == 0 && lock_import_finish(copy) == 0,
                 "accepted, and %s its own export is not", when);
    lock_table_free(copy);
}

void rows_accepted(struct lock_table *t, struct feed *f)
{
    static struct known k; /* Too large for a stack. */
    struct lock_effects effects;
    check(t, "at once");
    memset(&k, 0, sizeof k);
    (void)lock_export(t, know, &k); /* The visitor never stops it. */
    for (unsigned i = 0; i < 40 && !feed_is_empty(f); i++) {
        struct lock_command c;
        command(&k, f, UINT64_C(1000000) + i, &c);
        if (lock_level(t) >= LOCK_LEVEL_FAIRNESS)
            c = level5_vary(&c);
        lock_step(t, 1000 + i, &c, &effects);
    }
    check(t, "in use");
    /* Advance time until everything has expired. */
    struct lock_command tick = {.op = LOCK_OP_TICK};
    for (unsigned i = 0; i < 20 && lock_next_deadline_ns(t) != LOCK_DEADLINE_NEVER; i++) {
        tick.stamp_ns = lock_next_deadline_ns(t);
        lock_step(t, 2000 + i, &tick, &effects);
    }
    check(t, "later");
}
