/* The lock table, as scripts: semaphores. */
#include "tests/unit/raftstore/lock/lock_script.h"

#include <stdio.h>

#include "raftstore/lock/restore.h"
#include "raftstore/lock/view.h"
#include "tests/unit/support/test.h"

/* With K holders, the next request waits until a slot is free. */
TEST(test_waiter_gets_the_next_free_slot)
{
    SCRIPT({"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 s1 acquire a by=o1 X limit=3 ttl=500", "ok #1 d500 | granted a o1 K3#1"},
           {"@1 s1 acquire a by=o2 X limit=3", "ok #2 | granted a o2 K3#2"},
           {"@1 s1 acquire a by=o3 X limit=3", "ok #3 | granted a o3 K3#3"},
           {"@2 s1 acquire a by=o4 X limit=3", "conflict holder=o1"},
           {"@3 s1 acquire a by=o4 X limit=3 wait=inf",
            "queued | queued a o4 K3; wanted a o1 K3#1; wanted a o2 K3#2; wanted a o3 K3#3"},
           {"@3 s1 acquire a by=o5 X limit=3 wait=inf", "queued | queued a o5 K3"},
           {"@4 s1 release a by=o2",
            "ok | ended a o2 K3#2 released; granted a o4 K3#4 s1/5; wanted a o4 K3#4"},
           {"@5 s1 acquire a by=o3 X limit=3", "ok #3"},
           {"@6 s1 acquire a by=o1 X limit=3 ttl=600", "ok #1 d606 | renewed a o1 K3#1"},
           {"@606 tick", "ok | ended a o1 K3#1 expired; granted a o5 K3#5 s1/6"},
           {"@607 s1 release a by=o3 range=0-5", "invalid"},
           {"@607 s1 release a by=o3", "ok | ended a o3 K3#3 released"},
           {"@608 s1 break a token=4", "ok | ended a o4 K3#4 broken"},
           {"@608 s1 release a by=o5", "ok | ended a o5 K3#5 released"},
           {"@609 s1 release a by=o5", "not_held"});
}

/* The requests are granted in arrival order. */
TEST(test_semaphore_and_other_holds_exclude_each_other)
{
    SCRIPT(
        {"@0 open ttl=9000", "ok s1 d9000"},
        {"@0 s1 acquire a by=o1 X limit=2", "ok #1 | granted a o1 K2#1"},
        {"@0 s1 acquire a by=o2 S", "conflict holder=o1"},
        {"@0 s1 acquire a by=o2 X range=5-6", "conflict holder=o1"},
        {"@1 s1 acquire a by=o2 X kind=flock wait=inf", "queued | queued a o2 X; wanted a o1 K2#1"},
        {"@2 s1 acquire a by=o3 X limit=2", "conflict"},
        {"@2 s1 acquire a by=o3 X limit=2 wait=inf", "queued | queued a o3 K2"},
        {"@2 s1 acquire a by=o4 X limit=2 wait=inf", "queued | queued a o4 K2"},
        {"@2 s1 acquire a by=o5 S wait=inf", "queued | queued a o5 S"},
        {"@3 s1 release a by=o1",
         "ok | ended a o1 K2#1 released; granted a o2 X#2 s1/4; wanted a o2 X#2"},
        {"@4 s1 release a by=o2", "ok | ended a o2 X#2 released; granted a o3 K2#3 s1/6; granted a "
                                  "o4 K2#4 s1/7; wanted a o3 K2#3; wanted a o4 K2#4"},
        {"@5 s1 release a by=o3", "ok | ended a o3 K2#3 released"},
        {"@6 s1 release a by=o4", "ok | ended a o4 K2#4 released; granted a o5 S#5 s1/8"},
        {"@7 s1 acquire a by=o1 X limit=2", "conflict holder=o5"});
}

/* It does not matter which holder set the limit.  A later request with a larger limit does not
 * overtake a waiter. */
TEST(test_smallest_limit_applies)
{
    SCRIPT({"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 s1 acquire a by=o1 X limit=5", "ok #1 | granted a o1 K5#1"},
           {"@0 s1 acquire a by=o2 X limit=5", "ok #2 | granted a o2 K5#2"},
           {"@0 s1 acquire a by=o3 X limit=2", "conflict holder=o1"},
           {"@0 s1 acquire a by=o3 X limit=3", "ok #3 | granted a o3 K3#3"},
           {"@1 s1 acquire a by=o4 X limit=5", "conflict holder=o1"},
           {"@1 s1 acquire a by=o4 X limit=3 wait=inf",
            "queued | queued a o4 K3; wanted a o1 K5#1; wanted a o2 K5#2; wanted a o3 K3#3"},
           {"@1 s1 acquire a by=o5 X limit=5 wait=inf", "queued | queued a o5 K5"},
           {"@2 s1 release a by=o3",
            "ok | ended a o3 K3#3 released; granted a o4 K3#4 s1/6; wanted a o4 K3#4"},
           {"@3 s1 release a by=o4", "ok | ended a o4 K3#4 released; granted a o5 K5#5 s1/7"},
           {"@4 s1 acquire a by=o6 X limit=1 wait=inf",
            "queued | queued a o6 K1; wanted a o1 K5#1; wanted a o2 K5#2; wanted a o5 K5#5"},
           {"@5 s1 acquire a by=o7 X limit=5", "conflict"},
           {"@5 s1 release a by=o1", "ok | ended a o1 K5#1 released"},
           {"@5 s1 release a by=o2", "ok | ended a o2 K5#2 released"},
           {"@5 s1 release a by=o5", "ok | ended a o5 K5#5 released; granted a o6 K1#6 s1/10"},
           {"@5 s1 acquire a by=o7 X limit=65535", "conflict holder=o6"},
           {"@6 s1 acquire b by=o7 X limit=65535", "ok #7 | granted b o7 K65535#7"},
           {"@6 s1 acquire c by=o7 X limit=65536", "invalid"},
           {"@6 s1 acquire c by=o7 S limit=2", "invalid"},
           {"@6 s1 acquire c by=o7 X limit=2 range=0-9", "invalid"},
           {"@6 s1 acquire c by=o7 X limit=2 kind=posix", "invalid"},
           {"@6 s1 acquire c by=o7 X limit=2 kind=ofd", "invalid"});
}

/* An acquire with a different limit, or none, replaces the owner's hold when that is possible. */
TEST(test_new_acquire_replaces_the_limit)
{
    SCRIPT(
        {"@0 open ttl=9000", "ok s1 d9000"},
        {"@0 s1 acquire a by=o1 X limit=2", "ok #1 | granted a o1 K2#1"},
        {"@0 s1 acquire a by=o2 X limit=2", "ok #2 | granted a o2 K2#2"},
        {"@1 s1 convert a by=o1 S", "invalid"},
        {"@1 s1 acquire a by=o1 X limit=4", "ok #3 | ended a o1 K2#1 released; granted a o1 K4#3"},
        {"@2 s1 acquire a by=o1 X", "conflict holder=o2"},
        {"@2 s1 acquire a by=o1 X wait=inf", "queued | queued a o1 X; wanted a o2 K2#2"},
        {"@2 s1 acquire a by=o2 X wait=inf", "deadlock"},
        {"@3 s1 acquire a by=o3 X limit=9 wait=inf", "queued | queued a o3 K9; wanted a o1 K4#3"},
        {"@3 s1 release a by=o2", "ok | ended a o2 K2#2 released; ended a o1 K4#3 released; "
                                  "granted a o1 X#4 s1/6; wanted a o1 X#4"},
        {"@4 s1 acquire a by=o1 X limit=2",
         "ok #5 | ended a o1 X#4 released; granted a o1 K2#5; granted a o3 K9#6 s1/8"},
        {"@5 s1 convert a by=o1 S", "invalid"},
        {"@6 s1 release a by=o1", "ok | ended a o1 K2#5 released"},
        {"@7 s1 release a by=o3", "ok | ended a o3 K9#6 released"},
        {"@8 s1 acquire a by=o1 S", "ok #7 | granted a o1 S#7"},
        {"@9 s1 acquire a by=o1 X limit=3", "ok #8 | ended a o1 S#7 released; granted a o1 K3#8"});
}

/* Later waiters get the remaining slots. */
TEST(test_multi_path_acquire_is_all_or_none)
{
    SCRIPT({"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 s1 acquire a by=o1 X", "ok #1 | granted a o1 X#1"},
           {"@1 s1 acquire a,b by=o2 X limit=2", "conflict holder=o1"},
           {"@1 s1 acquire a,b by=o2 X limit=2 wait=inf",
            "queued | queued a o2 K2; queued b o2 K2; wanted a o1 X#1"},
           {"@1 s1 acquire b by=o3 X limit=2 wait=inf", "queued | queued b o3 K2"},
           {"@1 s1 acquire b by=o4 X limit=2 wait=inf", "queued | queued b o4 K2"},
           {"@2 s1 release a by=o1",
            "ok | ended a o1 X#1 released; granted a o2 K2#2 s1/3; granted b o2 K2#3 s1/3; granted "
            "b o3 K2#4 s1/4; wanted b o2 K2#3; wanted b o3 K2#4"},
           {"@3 s1 acquire a,b by=o5 X limit=2", "conflict holder=o2"},
           {"@4 s1 release b by=o2", "ok | ended b o2 K2#3 released; granted b o4 K2#5 s1/5"},
           {"@5 s1 release b by=o3", "ok | ended b o3 K2#4 released"},
           {"@6 s1 acquire a,b by=o5 X limit=2", "ok #6 | granted a o5 K2#6; granted b o5 K2#7"});
}

TEST(test_lock_delay_blocks_all_slots)
{
    SCRIPT({"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 s1 acquire a by=o1 X limit=2 ttl=50 delay=30", "ok #1 d50 | granted a o1 K2#1"},
           {"@0 s1 acquire a by=o2 X limit=2", "ok #2 | granted a o2 K2#2"},
           {"@1 s1 acquire a by=o3 X limit=2 wait=inf",
            "queued | queued a o3 K2; wanted a o1 K2#1; wanted a o2 K2#2"},
           {"@50 tick", "ok | ended a o1 K2#1 expired"},
           {"@60 s1 acquire a by=o4 X limit=2", "conflict"},
           {"@80 tick", "ok | delay-over a; granted a o3 K2#3 s1/3"});
}

TEST(test_lapsed_session_keeps_its_slot_until_requested)
{
    SCRIPT({"@0 open ttl=9000", "ok s1 d9000"}, {"@0 open ttl=100", "ok s2 d100"},
           {"@0 s2 acquire a by=o2 X limit=2", "ok #1 | granted a o2 K2#1"},
           {"@100 tick", "ok | lapsed s2"}, {"@110 s2 keepalive", "ok d210 | resumed s2"},
           {"@210 tick", "ok | lapsed s2"},
           {"@220 s1 acquire a by=o1 X limit=2",
            "ok #2 | ended a o2 K2#1 session_ended; s-ended s2; granted a o1 K2#2"},
           {"@230 s2 keepalive", "no_session"});
}

/* A waiter needs only one of the holders to release its slot. */
TEST(test_deadlock_requires_all_holders_to_be_blocked)
{
    SCRIPT({"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 s1 acquire a by=o1 X limit=2 agent=1", "ok #1 | granted a o1 K2#1"},
           {"@0 s1 acquire a by=o2 X limit=2 agent=2", "ok #2 | granted a o2 K2#2"},
           {"@0 s1 acquire b by=o3 X agent=3", "ok #3 | granted b o3 X#3"},
           {"@1 s1 acquire b by=o1 X agent=1 wait=inf", "queued | queued b o1 X; wanted b o3 X#3"},
           {"@2 s1 acquire a by=o3 X limit=2 agent=3 wait=50",
            "queued | queued a o3 K2; wanted a o1 K2#1; wanted a o2 K2#2"},
           {"@60 tick", "ok | refused a o3 K2 timeout"},
           {"@61 s1 acquire b by=o2 X agent=2 wait=inf", "queued | queued b o2 X"},
           {"@62 s1 acquire a by=o3 X limit=2 agent=3 wait=inf", "deadlock"},
           {"@63 s1 acquire a by=o3 X limit=3 agent=3 wait=inf", "deadlock"},
           {"@64 s1 acquire a by=o3 X agent=3 wait=inf", "deadlock"},
           {"@65 s1 release b by=o3",
            "ok | ended b o3 X#3 released; granted b o1 X#4 s1/4; wanted b o1 X#4"});
}

static enum lock_code ask(struct lock_table *t,
                          const char *owner,
                          const char *paths, /* One letter per path. */
                          uint32_t limit,
                          uint64_t agent,
                          bool wait)
{
    static uint64_t seq;
    struct lock_effects e;
    seq++;
    struct lock_command c = {.op = LOCK_OP_ACQUIRE,
                             .session_id = 1,
                             .seq = seq,
                             .ack_seq = seq - 1,
                             .owner = bytes_str(owner),
                             .mode = LOCK_EXCLUSIVE,
                             .end = LOCK_RANGE_END,
                             .limit = limit,
                             .agent = agent,
                             .wait_ms = wait ? LOCK_WAIT_FOREVER : 0};
    for (; paths[c.n_paths] != '\0'; c.n_paths++)
        c.paths[c.n_paths] = bytes_of(paths + c.n_paths, 1);
    lock_step(t, seq, &c, &e);
    return e.result.code;
}

/* A semaphore with free slots blocks no request, so its holders do not count towards the search
 * limit LOCK_EDGES_MAX. */
TEST(test_deadlock_search_skips_a_semaphore_with_free_slots)
{
    struct lock_table *t = lock_table_new();
    struct lock_effects e;
    struct lock_command c = {.op = LOCK_OP_SESSION_OPEN, .ttl_ms = 9000};
    char owner[16];
    lock_step(t, 1, &c, &e);
    for (unsigned i = 0; i < 10500; i++) {
        (void)snprintf(owner, sizeof owner, "w%u", i);
        assert_int_equal(ask(t, owner, "w", 20000, 0, false), LOCK_OK);
    }
    assert_int_equal(ask(t, "o1", "b", 0, 1, false), LOCK_OK);
    assert_int_equal(ask(t, "o2", "c", 0, 2, false), LOCK_OK);
    assert_int_equal(ask(t, "o3", "s", 2, 3, false), LOCK_OK);
    assert_int_equal(ask(t, "o4", "s", 2, 0, false), LOCK_OK);
    assert_int_equal(ask(t, "o5", "d", 0, 0, false), LOCK_OK);
    assert_int_equal(ask(t, "o3", "d", 0, 3, true), LOCK_QUEUED);
    assert_int_equal(ask(t, "o1", "wsc", 20000, 1, true), LOCK_QUEUED);
    assert_int_equal(ask(t, "o2", "b", 0, 2, true), LOCK_DEADLOCK);
    lock_table_free(t);
}

TEST(test_renamed_or_linked_slot_keeps_its_limit)
{
    SCRIPT({"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 s1 acquire a by=o1 X limit=2 ttl=500", "ok #1 d500 | granted a o1 K2#1"},
           {"@0 s1 acquire a by=o2 X limit=2 ttl=500", "ok #2 d500 | granted a o2 K2#2"},
           {"@1 s1 acquire a by=o3 X limit=2 wait=inf",
            "queued | queued a o3 K2; wanted a o1 K2#1; wanted a o2 K2#2"},
           {"@1 s1 rename a,b by=o1", "ok #1 d500 | renamed a->b o1 K2#1; granted a o3 K2#3 s1/3"},
           {"@2 s1 link b,c by=o1 kind=posix", "invalid"},
           {"@2 s1 link b,c by=o1", "ok #4 d502 | granted c o1 K2#4"},
           {"@3 s1 acquire c by=o4 X limit=2", "ok #5 | granted c o4 K2#5"},
           {"@4 s1 acquire c by=o5 X limit=2", "conflict holder=o1"});
}

static struct lock_digest digest_with(uint32_t held, uint32_t waiting)
{
    struct lock_table *t = lock_table_new();
    struct lock_effects e;
    struct lock_command c = {.op = LOCK_OP_SESSION_OPEN, .stamp_ns = 1, .ttl_ms = 9000};
    lock_step(t, 1, &c, &e);
    uint64_t session_id = e.result.session_id;
    for (uint64_t i = 1; i <= 3; i++) {
        c = (struct lock_command){.op = LOCK_OP_ACQUIRE,
                                  .stamp_ns = 1,
                                  .session_id = session_id,
                                  .seq = i,
                                  .paths = {bytes_str("a")},
                                  .n_paths = 1,
                                  .owner = bytes_str(i == 1   ? "o1"
                                                     : i == 2 ? "o2"
                                                              : "o3"),
                                  .mode = LOCK_EXCLUSIVE,
                                  .end = LOCK_RANGE_END,
                                  .limit = i < 3 ? held : waiting,
                                  .wait_ms = LOCK_WAIT_FOREVER};
        lock_step(t, 1 + i, &c, &e);
    }
    struct lock_digest d = lock_digest(t);
    assert_null(lock_check(t));
    lock_table_free(t);
    return d;
}

/* Nodes that differ only in a limit must detect the divergence. */
TEST(test_digest_covers_limits)
{
    struct lock_digest a = digest_with(2, 2), b = digest_with(2, 2);
    assert_true(a.lo == b.lo && a.hi == b.hi);
    b = digest_with(2, 1);
    assert_true(a.lo != b.lo && a.hi != b.hi);
    a = digest_with(3, 3);
    b = digest_with(4, 3);
    assert_true(a.lo != b.lo && a.hi != b.hi);
}

/* The index is used when a lock has many holders and waiters. */
TEST(test_holder_index_tracks_the_smallest_limit)
{
    struct lock_table *t = lock_table_new();
    struct lock_effects e;
    struct lock_command c = {.op = LOCK_OP_SESSION_OPEN, .stamp_ns = 1, .ttl_ms = 9000};
    lock_step(t, 1, &c, &e);
    uint64_t session_id = e.result.session_id, n_granted = 0;
    char owner[16];
    for (uint64_t i = 1; i <= 200; i++) {
        (void)snprintf(owner, sizeof owner, "o%03u", (unsigned)i);
        c = (struct lock_command){.op = LOCK_OP_ACQUIRE,
                                  .stamp_ns = 1,
                                  .session_id = session_id,
                                  .seq = i,
                                  .paths = {bytes_str("a")},
                                  .n_paths = 1,
                                  .owner = bytes_str(owner),
                                  .mode = LOCK_EXCLUSIVE,
                                  .end = LOCK_RANGE_END,
                                  .limit = i == 20 ? 60 : 100,
                                  .wait_ms = LOCK_WAIT_FOREVER};
        lock_step(t, 1 + i, &c, &e);
        n_granted += e.result.code == LOCK_OK;
        assert_null(lock_check(t));
    }
    assert_int_equal(n_granted, 60);
    c = (struct lock_command){.op = LOCK_OP_RELEASE,
                              .stamp_ns = 2,
                              .session_id = session_id,
                              .seq = 201,
                              .paths = {bytes_str("a")},
                              .n_paths = 1,
                              .owner = bytes_str("o020"),
                              .end = LOCK_RANGE_END};
    lock_step(t, 300, &c, &e);
    assert_int_equal(e.result.code, LOCK_OK);
    assert_int_equal(lock_counts(t).holds, 100);
    assert_null(lock_check(t));
    t = script_reimport(t);
    assert_null(lock_check(t));
    lock_table_free(t);
}

struct twisted {
    struct lock_table *t;
    uint32_t limit;
    enum lock_mode mode;
    int refused;
};

/* Overwrite fields in every hold row. */
static int twist_row(void *arg, const struct lock_row *row)
{
    struct twisted *w = arg;
    struct lock_row copy = *row;
    if (row->type == LOCK_ROW_HOLD) {
        copy.hold.limit = w->limit;
        copy.hold.mode = w->mode;
    }
    w->refused = lock_import_row(w->t, &copy);
    return w->refused;
}

TEST(test_import_rejects_more_holders_than_the_limit)
{
    static const struct {
        uint32_t limit;
        enum lock_mode mode;
        bool rows_fit; /* Only the digest detects this change. */
    } rows[] = {{3, LOCK_EXCLUSIVE, true},      {4, LOCK_EXCLUSIVE, true},
                {2, LOCK_EXCLUSIVE, false},     {0, LOCK_EXCLUSIVE, false},
                {3, LOCK_SHARED, false},        {65536, LOCK_EXCLUSIVE, false},
                {UINT32_MAX, LOCK_EXCLUSIVE, 0}};
    struct lock_table *t = lock_table_new();
    struct lock_effects e;
    struct lock_command c = {.op = LOCK_OP_SESSION_OPEN, .stamp_ns = 1, .ttl_ms = 9000};
    lock_step(t, 1, &c, &e);
    c = (struct lock_command){.op = LOCK_OP_ACQUIRE,
                              .stamp_ns = 1,
                              .session_id = e.result.session_id,
                              .paths = {bytes_str("a")},
                              .n_paths = 1,
                              .mode = LOCK_EXCLUSIVE,
                              .end = LOCK_RANGE_END,
                              .limit = 3};
    static const char *const owners[] = {"o1", "o2", "o3"};
    for (unsigned i = 0; i < 3; i++) {
        c.seq = 1 + i;
        c.owner = bytes_str(owners[i]);
        lock_step(t, 2 + i, &c, &e);
        assert_int_equal(e.result.code, LOCK_OK);
    }
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct twisted w = {.t = lock_table_new(), .limit = rows[i].limit, .mode = rows[i].mode};
        assert_int_equal(lock_export(t, twist_row, &w) == 0, rows[i].rows_fit);
        if (rows[i].rows_fit)
            assert_int_equal(lock_import_finish(w.t) == 0, i == 0);
        lock_table_free(w.t);
    }
    lock_table_free(t);
}

static int twist_waiter(void *arg, const struct lock_row *row)
{
    struct twisted *w = arg;
    struct lock_row copy = *row;
    if (row->type == LOCK_ROW_WAITER)
        copy.waiter.limit = w->limit;
    w->refused = lock_import_row(w->t, &copy);
    return w->refused;
}

TEST(test_import_rejects_a_waiter_that_converts_a_slot)
{
    struct lock_table *t = lock_table_new();
    struct lock_effects e;
    struct lock_command c = {.op = LOCK_OP_SESSION_OPEN, .stamp_ns = 1, .ttl_ms = 9000};
    lock_step(t, 1, &c, &e);
    c = (struct lock_command){.op = LOCK_OP_ACQUIRE,
                              .stamp_ns = 1,
                              .session_id = e.result.session_id,
                              .paths = {bytes_str("a")},
                              .n_paths = 1,
                              .end = LOCK_RANGE_END,
                              .wait_ms = LOCK_WAIT_FOREVER};
    for (unsigned i = 0; i < 3; i++) {
        c.op = i < 2 ? LOCK_OP_ACQUIRE : LOCK_OP_CONVERT;
        c.mode = i < 2 ? LOCK_SHARED : LOCK_EXCLUSIVE;
        c.owner = bytes_str(i == 1 ? "o1" : "o2");
        c.seq = 1 + i;
        lock_step(t, 2 + i, &c, &e);
        assert_int_equal(e.result.code, i < 2 ? LOCK_OK : LOCK_QUEUED);
    }
    for (uint32_t limit = 0; limit < 3; limit++) {
        struct twisted w = {.t = lock_table_new(), .limit = limit};
        assert_int_equal(lock_export(t, twist_waiter, &w) == 0, limit == 0);
        lock_table_free(w.t);
    }
    lock_table_free(t);
}
