/* The cost of tree locks, renames, fences and grants does not grow with the number of entries.
 *
 *     [HOLDFAST_ENTRIES=N] test_lock_cost
 *
 * Each test compares the CPU time of an operation in a large table with that in a small one, and
 * prints both. A scan of the entries makes the operation hundreds of times more expensive. */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "raftstore/base/fence_list.h"
#include "raftstore/lock/view.h"
#include "tests/unit/raftstore/lock/lock_script.h"
#include "tests/unit/support/test.h"

#define BASELINE_ENTRIES 16
#define DEFAULT_ENTRIES  20000
#define RATIO_MAX        20
#define SAMPLES          20
#define REPETITIONS      4 /* In each sample. */
#define NS_PER_MS        UINT64_C(1000000)
#define TREE             "d/.holdfast"

struct fixture {
    struct lock_table *table;
    uint64_t index, now_ns;
    uint64_t session_id;   /* The session that sends the commands. */
    uint64_t filler_id;    /* The session that has added the entries. */
    uint64_t directory_id; /* The directory that is being filled. */
};

struct scenario {
    const char *directory; /* Where add_entry() is applied. */
    void (*add_entry)(struct fixture *f, const char *path);
    bool lapses; /* The session that added the entries expires. */
    void (*operation)(struct fixture *f);
};

static struct lock_result submit(struct fixture *f, struct lock_command c, enum lock_code expected)
{
    struct lock_effects effects;
    c.session_id = f->session_id;
    c.ack_seq = f->index;
    c.seq = ++f->index;
    c.stamp_ns = f->now_ns;
    c.end = LOCK_RANGE_END;
    lock_step(f->table, f->index, &c, &effects);
    assert_int_equal(effects.result.code, expected);
    return effects.result;
}

static void open_session(struct fixture *f, uint64_t ttl_ms)
{
    struct lock_command c = {.op = LOCK_OP_SESSION_OPEN, .ttl_ms = ttl_ms};
    f->session_id = submit(f, c, LOCK_OK).session_id;
}

static struct lock_command command(enum lock_op op, const char *path, uint32_t flags)
{
    return (struct lock_command){
        .op = op,
        .flags = flags,
        .paths = {bytes_str(path)},
        .n_paths = 1,
        .owner = bytes_str(path),
    };
}

static void acquire(struct fixture *f, const char *path, enum lock_mode mode, enum lock_code code)
{
    struct lock_command c = command(LOCK_OP_ACQUIRE, path, 0);
    c.mode = mode;
    (void)submit(f, c, code);
}

static void release(struct fixture *f, const char *path)
{
    (void)submit(f, command(LOCK_OP_RELEASE, path, 0), LOCK_OK);
}

static void rename_entry(struct fixture *f, const char *from, const char *to)
{
    struct lock_command c = command(LOCK_OP_RENAME, from, LOCK_F_FILE);
    c.paths[c.n_paths++] = bytes_str(to);
    (void)submit(f, c, LOCK_OK);
}

/* ---- Entries ---- */

static void add_file(struct fixture *f, const char *path)
{
    (void)submit(f, command(LOCK_OP_WRITE, path, LOCK_F_MAKE), LOCK_OK);
}

static void add_directory(struct fixture *f, const char *path)
{
    (void)submit(f, command(LOCK_OP_MKDIR, path, 0), LOCK_OK);
}

static void add_hold(struct fixture *f, const char *path)
{
    acquire(f, path, LOCK_EXCLUSIVE, LOCK_OK);
}

static void add_links(struct fixture *f, const char *path)
{
    char second[64];
    (void)snprintf(second, sizeof second, "%s.link", path);
    add_file(f, path);
    struct lock_command c = command(LOCK_OP_LINK, path, LOCK_F_FILE);
    c.paths[c.n_paths++] = bytes_str(second);
    c.parent_id = c.parent2_id = f->directory_id;
    (void)submit(f, c, LOCK_OK);
}

static void add_held_links(struct fixture *f, const char *path)
{
    add_links(f, path);
    acquire(f, path, LOCK_SHARED, LOCK_OK);
}

/* ---- Operations ---- */

static void lock_tree(struct fixture *f)
{
    acquire(f, TREE, LOCK_SHARED, LOCK_OK);
    release(f, TREE);
}

static void try_busy_tree(struct fixture *f)
{
    acquire(f, "d/last", LOCK_EXCLUSIVE, LOCK_OK);
    acquire(f, TREE, LOCK_SHARED, LOCK_CONFLICT);
    release(f, "d/last");
}

static void evict_from_tree(struct fixture *f)
{
    uint64_t session_id = f->session_id;
    open_session(f, 1000);
    acquire(f, "d/last", LOCK_EXCLUSIVE, LOCK_OK);
    f->now_ns += 1000 * NS_PER_MS;
    f->session_id = session_id;
    lock_tree(f);
}

static bool reject_entry(void *arg, const struct lock_node_view *node)
{
    (void)arg;
    fail_msg("%.*s is listed", (int)node->path.size, (const char *)node->path.data);
    return false;
}

static void list_empty_directory(struct fixture *f)
{
    assert_int_equal(lock_list(f->table, bytes_str("d"), bytes_str(""), reject_entry, NULL),
                     LOCK_OK);
}

static void rename_twice(struct fixture *f)
{
    rename_entry(f, "d", "other/a-much-longer-name");
    rename_entry(f, "other/a-much-longer-name", "d");
}

/* The fence lacks its token, as after the unlock of the newest range, so only its owner finds it. */
static void write_before_and_after_a_break(struct fixture *f)
{
    uint64_t breaker_id = f->session_id;
    struct fence_list list = {0};
    struct lock_command lock = command(LOCK_OP_ACQUIRE, "job", 0),
                        end = command(LOCK_OP_BREAK, "job", 0);
    struct lock_command write = command(LOCK_OP_WRITE, "state", LOCK_F_MAKE);
    fence_list_add(
        &list, (struct fence_entry){bytes_hash(BYTES_HASH_BEGIN, lock.owner), LOCK_RANGE_END, 0});
    write.fences = fence_list_bytes(&list);
    lock.mode = LOCK_EXCLUSIVE;
    f->session_id = f->filler_id;
    end.token = submit(f, lock, LOCK_OK).token;
    (void)submit(f, write, LOCK_OK);
    f->session_id = breaker_id;
    (void)submit(f, end, LOCK_OK);
    f->session_id = f->filler_id;
    (void)submit(f, write, LOCK_BROKEN);
    f->session_id = breaker_id;
}

/* ---- Measurement ---- */

static uint64_t cpu_ns(void)
{
    struct timespec now;
    assert_int_equal(clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now), 0);
    return (uint64_t)now.tv_sec * 1000 * NS_PER_MS + (uint64_t)now.tv_nsec;
}

static struct fixture fill(const struct scenario *s, unsigned n)
{
    struct fixture f = {.table = lock_table_new()};
    struct lock_command level = {.op = LOCK_OP_LEVEL, .level = LOCK_LEVEL_LIVENESS};
    level.limits = lock_limits_default();
    level.limits.files_max = level.limits.directories_max = LOCK_QUOTA_MAX;
    (void)submit(&f, level, LOCK_OK);
    open_session(&f, s->lapses ? 1000 : LOCK_TTL_MS_MAX);
    add_directory(&f, "d");
    add_directory(&f, "other");
    f.directory_id = lock_lookup(f.table, bytes_str(s->directory)).directory_id;
    for (unsigned i = 0; i < n; i++) {
        char path[32];
        (void)snprintf(path, sizeof path, "%s/%u", s->directory, i);
        s->add_entry(&f, path);
    }
    f.filler_id = f.session_id;
    f.now_ns += 1000 * NS_PER_MS;
    open_session(&f, LOCK_TTL_MS_MAX);
    return f;
}

/* Return the lowest sample, because other load on the host can only raise a sample. */
static uint64_t cost_ns(const struct scenario *s, unsigned n)
{
    struct fixture f = fill(s, n);
    uint64_t lowest_ns = UINT64_MAX;
    for (unsigned i = 0; i < SAMPLES; i++) {
        uint64_t start_ns = cpu_ns();
        for (unsigned j = 0; j < REPETITIONS; j++)
            s->operation(&f);
        uint64_t ns = (cpu_ns() - start_ns) / REPETITIONS;
        lowest_ns = ns < lowest_ns ? ns : lowest_ns;
    }
    assert_null(lock_check(f.table));
    lock_table_free(f.table);
    return lowest_ns;
}

static void assert_cost_does_not_grow(struct scenario s)
{
    const char *text = getenv("HOLDFAST_ENTRIES");
    unsigned n_entries = text != NULL ? (unsigned)strtoul(text, NULL, 10) : DEFAULT_ENTRIES;
    uint64_t small_ns = cost_ns(&s, BASELINE_ENTRIES), large_ns = cost_ns(&s, n_entries);
    print_message("%.1f us with %u entries, %.1f us with %u\n", (double)small_ns / 1e3,
                  BASELINE_ENTRIES, (double)large_ns / 1e3, n_entries);
    assert_true(large_ns <= RATIO_MAX * small_ns);
}

/* Queue writers and readers in turns behind one reader, and let the writers yield.
 * Return: the CPU time of the grants, for each waiter. */
static uint64_t overtaking_cost_ns(unsigned n_waiters)
{
    struct fixture f = fill(&(struct scenario){.directory = "d"}, 0);
    for (unsigned i = 0; i <= n_waiters; i++) {
        char owner[16];
        (void)snprintf(owner, sizeof owner, "%u", i);
        struct lock_command c = command(LOCK_OP_ACQUIRE, "lock", 0);
        c.owner = bytes_str(owner);
        c.mode = i % 2 == 0 ? LOCK_SHARED : LOCK_EXCLUSIVE;
        c.wait_ms = LOCK_WAIT_FOREVER;
        (void)submit(&f, c, i == 0 ? LOCK_OK : LOCK_QUEUED);
    }
    uint64_t began_ns = cpu_ns();
    for (unsigned second = 0; second < 4; second++) {
        f.now_ns += 1000 * NS_PER_MS;
        (void)submit(&f, (struct lock_command){.op = LOCK_OP_TICK}, LOCK_OK);
    }
    uint64_t ns = cpu_ns() - began_ns;
    assert_int_equal(lock_lookup(f.table, bytes_str("lock")).n_waiters, n_waiters / 2);
    lock_table_free(f.table);
    return ns / n_waiters;
}

TEST(test_readers_pass_yielding_writers_in_linear_time)
{
    uint64_t small_ns = overtaking_cost_ns(BASELINE_ENTRIES), large_ns = overtaking_cost_ns(16000);
    assert_uint_in_range(large_ns, 0, RATIO_MAX * small_ns);
}

TEST(test_tree_lock_skips_links_elsewhere)
{
    assert_cost_does_not_grow((struct scenario){"other", add_links, false, lock_tree});
}

TEST(test_tree_lock_skips_idle_links_in_the_tree)
{
    assert_cost_does_not_grow((struct scenario){"d", add_links, false, lock_tree});
}

TEST(test_tree_lock_skips_compatible_holds_on_links)
{
    assert_cost_does_not_grow((struct scenario){"d", add_held_links, false, lock_tree});
}

TEST(test_eviction_skips_lapsed_holds_elsewhere)
{
    assert_cost_does_not_grow((struct scenario){"other", add_held_links, true, evict_from_tree});
}

TEST(test_conflict_report_skips_idle_files)
{
    assert_cost_does_not_grow((struct scenario){"d", add_file, false, try_busy_tree});
}

TEST(test_conflict_report_skips_compatible_holds)
{
    assert_cost_does_not_grow((struct scenario){"d", add_held_links, false, try_busy_tree});
}

TEST(test_listing_skips_lapsed_holds)
{
    assert_cost_does_not_grow((struct scenario){"d", add_hold, true, list_empty_directory});
}

TEST(test_fence_skips_other_owners_holds)
{
    assert_cost_does_not_grow(
        (struct scenario){"d", add_hold, false, write_before_and_after_a_break});
}

TEST(test_rename_skips_files)
{
    assert_cost_does_not_grow((struct scenario){"d", add_file, false, rename_twice});
}

TEST(test_rename_skips_links)
{
    assert_cost_does_not_grow((struct scenario){"d", add_links, false, rename_twice});
}

TEST(test_rename_skips_subdirectories)
{
    assert_cost_does_not_grow((struct scenario){"d", add_directory, false, rename_twice});
}
