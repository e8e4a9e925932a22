/* Tests that lock_check() detects each kind of corruption in a lock table.  The model test and the
 * simulator rely on it after each step. */
#include <stdlib.h>

#include "raftstore/lock/layer_api.h"
#include "raftstore/lock/restore.h"
#include "tests/unit/raftstore/lock/lock_script.h"
#include "tests/unit/support/support.h"
#include "tests/unit/support/test.h"

static struct lock_table *t;
static uint64_t step_index, seqs[8];

static struct lock_result step(uint64_t session, struct lock_command c, const char *path)
{
    struct lock_effects e;
    c.stamp_ns = c.stamp_ns * LOCK_NS_PER_MS;
    c.session_id = session;
    c.seq = ++seqs[session];
    if (path != NULL) {
        c.paths[0] = bytes_str(path);
        c.n_paths = 1;
    }
    c.end = c.end == 0 ? LOCK_RANGE_END : c.end;
    lock_step(t, ++step_index, &c, &e);
    assert_null(lock_check(t));
    return e.result;
}

#define STEP(code_, session, path, ...)                                                            \
    assert_int_equal(step(session, (struct lock_command){__VA_ARGS__}, path).code, code_)
#define ACQUIRE(code_, session, path, by, ...)                                                     \
    STEP(code_, session, path, .op = LOCK_OP_ACQUIRE, .owner = bytes_str(by), __VA_ARGS__)

static int setup(void **state)
{
    (void)state;
    t = lock_table_new();
    step_index = 0;
    memset(seqs, 0, sizeof seqs);
    for (int i = 0; i < 2; i++)
        STEP(LOCK_OK, 0, NULL, .op = LOCK_OP_SESSION_OPEN, .ttl_ms = 1000000);
    STEP(LOCK_OK, 0, NULL, .op = LOCK_OP_SESSION_OPEN, .ttl_ms = 100);
    STEP(LOCK_OK, 0, NULL, .op = LOCK_OP_NODE_INFO, .node_id = 1, .host = bytes_str("alpha"));
    /* A session's hold and its waiters, one with an agent and one with a limit. */
    ACQUIRE(LOCK_OK, 1, "busy", "o1", .mode = LOCK_EXCLUSIVE, .agent = 11);
    ACQUIRE(LOCK_QUEUED, 2, "busy", "o2", .mode = LOCK_EXCLUSIVE, .wait_ms = LOCK_WAIT_FOREVER,
            .agent = 12);
    ACQUIRE(LOCK_QUEUED, 1, "busy", "o3", .mode = LOCK_EXCLUSIVE, .wait_ms = 90000);
    /* Leases, an explicit and an implicit directory, a lock-delay, a semaphore and a lapsed
     * session. */
    ACQUIRE(LOCK_OK, 1, "lease", "o1", .mode = LOCK_EXCLUSIVE, .ttl_ms = 70000);
    ACQUIRE(LOCK_OK, 1, "a/b/c", "o1", .mode = LOCK_EXCLUSIVE, .ttl_ms = 60000,
            .flags = LOCK_F_PARENTS);
    STEP(LOCK_OK, 1, "made", .op = LOCK_OP_MKDIR);
    ACQUIRE(LOCK_OK, 1, "late", "o1", .mode = LOCK_EXCLUSIVE, .ttl_ms = 50, .lock_delay_ms = 80000);
    for (int i = 0; i < 2; i++)
        ACQUIRE(LOCK_OK, 2, "sem", i == 0 ? "o1" : "o2", .mode = LOCK_EXCLUSIVE, .ttl_ms = 60000,
                .limit = 3);
    ACQUIRE(LOCK_OK, 3, "lapsed", "o1", .mode = LOCK_EXCLUSIVE);
    /* Enough holds to create the owner and range indexes. */
    for (unsigned i = 0; i < 20; i++)
        ACQUIRE(LOCK_OK, 2, "many", i % 2 == 0 ? "o1" : "o2", .mode = LOCK_SHARED,
                .kind = LOCK_KIND_POSIX, .start = 10 * i, .end = 10 * i + 4);
    ACQUIRE(LOCK_OK, 2, "pair", "o1", .mode = LOCK_EXCLUSIVE, .kind = LOCK_KIND_POSIX, .end = 4);
    ACQUIRE(LOCK_OK, 2, "pair", "o2", .mode = LOCK_EXCLUSIVE, .kind = LOCK_KIND_POSIX, .start = 6,
            .end = 9);
    STEP(LOCK_OK, 0, NULL, .op = LOCK_OP_TICK, .stamp_ns = 200);
    assert_int_equal(t->n_lapsed, 1);
    assert_int_equal(t->n_delays, 1);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    assert_null(lock_check(t)); /* Every corruption was reverted. */
    lock_table_free(t);
    return 0;
}

static struct path_node *at(const char *path)
{
    struct path_node *n = node_find(t, bytes_str(path));
    assert_non_null(n);
    return n;
}

static void expect(const char *want)
{
    const char *why = lock_check(t);
    if (!has_keywords(why, want))
        fail_msg("expected \"%s\" in \"%s\"", want, why != NULL ? why : "(null)");
}

#define SPOIL(what, value, want)                                                                   \
    do {                                                                                           \
        typeof(what) old_ = (what);                                                                \
        (what) = (value);                                                                          \
        expect(want);                                                                              \
        (what) = old_;                                                                             \
    } while (0)

#define FLIP(bit, want)                                                                            \
    do {                                                                                           \
        (bit) = !(bit);                                                                            \
        expect(want);                                                                              \
        (bit) = !(bit);                                                                            \
    } while (0)

TEST(test_corrupt_holds_are_detected, setup, teardown)
{
    struct path_node *busy = at("busy");
    struct hold *h = busy->holds, *lease = at("lease")->holds, *many = at("many")->holds;
    SPOIL(h->node, at("lease"), "different|lock");
    SPOIL(h->token, 0, "token");
    SPOIL(h->token, t->next_token, "token");
    SPOIL(hold_extra(many->next)->end, 1, "ends before");
    SPOIL(h->ttl_ms, 5, "TTL");
    SPOIL(lease->heap_index, 0, "TTL");
    SPOIL(h->session_id, 2, "session");
    SPOIL(many->next->prev, many->next, "holds|sorted");
    SPOIL(lease->token, t->next_token - 1, "token");
    SPOIL(hold_extra(at("pair")->holds->next)->start, 3, "conflict");
    struct path_node *sem = at("sem");
    FLIP(sem->holds->exclusive, "semaphore|shared");
    SPOIL(hold_extra(sem->holds)->limit, 1, "semaphore");
    SPOIL(sem->contention->n_semaphores, 1, "count|semaphore");
}

TEST(test_corrupt_contention_state_is_detected, setup, teardown)
{
    struct path_node *busy = at("busy"), *many = at("many");
    struct index_entry *m = many->contention->index->ranges;
    SPOIL(busy->contention->n_exclusive, 2, "count|holds");
    SPOIL(busy->contention->n_links, 3, "waiter|count");
    SPOIL(m->hold, many->holds, "owner");
    SPOIL(m->reach, 0, "range index");
    SPOIL(m->child[0]->height, 9, "range index");
    SPOIL(m->child[0], NULL, "range index");
    SPOIL(busy->contention->dirty_start, 0, "lock|changed");
    SPOIL(at("late")->contention->delay_until_ns, 1, "delay");
    SPOIL(at("late")->contention->delay_until_ns, 0, "no longer needs");
    SPOIL(at("late")->contention->n_delays, 2, "delay");
    struct link *l = TAILQ_FIRST(&busy->contention->queue);
    SPOIL(l->node, many, "waiter|queue");
    SPOIL(l->waiter->queue_number, 100, "queue|order");
    struct session *s = session_find(t, 1);
    FLIP(s->lapsed, "expired");
    FLIP(busy->holds->exclusive, "count|holds");
    l = TAILQ_NEXT(l, entry);
    SPOIL(l->waiter->queue_number, 0, "queue|order");
    SPOIL(at("lease")->holds, NULL, "lock");
    SPOIL(at("pair")->contention, NULL, "holds|no counters");
    struct index_entry *side = m->child[0];
    SPOIL(side->child[0]->height, 3, "range index");
    SPOIL(hold_extra(m->hold)->start, 0, "range|sorted");
    SPOIL(many->contention->index->ranges, side, "range|hold");
}

TEST(test_corrupt_directories_are_detected, setup, teardown)
{
    struct path_node *a = at("a"), *root = t->root;
    FLIP(a->touched, "lock|changed");
    SPOIL(a->directory->n_entries, 0, "automatically");
    SPOIL(a->directory->n_entries, 2, "count|entries");
    SPOIL(a->directory->id, t->next_directory_id, "directory|id");
    SPOIL(a->entries->parent, root, "parent");
    struct path_node flat = *root->entries;
    flat.height = 1;
    SPOIL(*root->entries, flat, "balance");
    SPOIL(root->entries->name[0], '~', "directory|sorted");
    struct path_node *deep = root->entries->child[0];
    deep = deep->child[0] != NULL ? deep->child[0] : deep->child[1];
    SPOIL(deep->parent, a, "parent");
}

TEST(test_corrupt_sessions_are_detected, setup, teardown)
{
    struct session *s = session_find(t, 1), *two = session_find(t, 2), *three = session_find(t, 3);
    SPOIL(hold_extra(two->holds)->session_next, NULL, "session|count");
    SPOIL(hold_extra(s->holds)->session_next, three->holds, "session|holds|unsorted");
    SPOIL(TAILQ_FIRST(&s->waiters)->session, two, "waiter|session");
    SPOIL(s->n_reserved, 7, "session|count");
    SPOIL(s->heap_index, 0, "session|expired");
    SPOIL(three->heap_index, 1, "session|expired");
    SPOIL(s->kept[s->kept_begin + 1].seq, 1, "results|sorted");
    SPOIL(s->kept[s->kept_begin].code, LOCK_QUEUED, "queued");
}

TEST(test_corrupt_waiters_are_detected, setup, teardown)
{
    struct waiter *w = TAILQ_FIRST(&t->waiters), *v = TAILQ_NEXT(w, all_entry);
    SPOIL(t->next_queue_number, v->queue_number, "queue|number");
    SPOIL(w->heap_index, 1, "waiter|heap");
    SPOIL(v->heap_index, 0, "waiter|heap");
    struct session *s = session_find(t, 2);
    FLIP(s->lapsed, "session|expired");
    SPOIL(v->limit, LOCK_SEMAPHORE_MAX + 1, "slot");
    SPOIL(t->n_waiters, 1, "count|waiters");
    struct agent *a = w->agent;
    SPOIL(a->n_waiters, 0, "deadlock");
    SPOIL(a->n_waiters, 2, "deadlock|count");
    SPOIL(a->n_holds, 1, "deadlock|count");
}

/* The limit is 2^40 sessions. */
TEST(test_open_fails_when_session_ids_are_exhausted, setup, teardown)
{
    uint64_t next = t->next_session_id;
    t->next_session_id = UINT64_C(1) << SESSION_COUNT_BITS;
    struct lock_effects e;
    lock_step(t, ++step_index, &(struct lock_command){.op = LOCK_OP_SESSION_OPEN, .ttl_ms = 1000},
              &e);
    assert_int_equal(e.result.code, LOCK_LIMIT);
    t->next_session_id = next;
}

TEST(test_corrupt_totals_are_detected, setup, teardown)
{
    SPOIL(*t->infos[0].host, 'b', "checksum");
    SPOIL(t->n_locks, 0, "total");
    SPOIL(t->n_lapsed, 0, "total");
    SPOIL(t->tokens.n, 0, "total");
    SPOIL(at("lease")->holds->uid, 77, "checksum");
    struct hold *lease = at("lease")->holds;
    SPOIL(lease->heap_index, lease->heap_index + 1, "heap|deadline");
    uint64_t stamp = t->stamp_ns;
    t->stamp_ns = lock_next_deadline_ns(t);
    expect("deadline");
    t->stamp_ns = stamp;
    struct hold *first = at("a/b/c")->holds;
    uint64_t renewed_ns = first->renewed_ns, late_ns = renewed_ns * 2 + UINT64_C(900000000000);
    SPOIL(first->renewed_ns, late_ns, "heap|deadline");
    first->renewed_ns = late_ns;
    SPOIL(t->heap[first->heap_index].at_ns, hold_deadline(first), "heap|order");
    first->renewed_ns = renewed_ns;
}
