/* Wait leases, and grants that the client must confirm. */
#include "tests/unit/raftstore/lock/lock_script.h"

#include "raftstore/lock/view.h"
#include "tests/unit/support/test.h"

#include <stdio.h>

/* Two gateways, s1 and s2, and a holder of the lock "a". */
#define SETUP                                                                                      \
    {"@0 level level=8", "ok"}, {"open ttl=9000", "ok s1 d9000"},                                  \
        {"open ttl=9000", "ok s2 d9000"},                                                          \
        {"s1 acquire a by=h X ttl=8000", "ok #1 d8000 | granted a h X#1"}
#define FIRST_WAITER                                                                               \
    {"s1 acquire a by=o1 X ttl=5000 wait_id=w ticket=7 wait_ttl=100",                              \
     "waiting s3 | queued a o1 X; wanted a h X#1"}

TEST(test_waiter_keeps_its_place_when_its_gateway_fails)
{
    SCRIPT(SETUP, FIRST_WAITER,
           {"s1 acquire a by=o1 X ttl=5000 wait_id=w ticket=7 wait_ttl=100 seq=2",
            "waiting s3 again@0"},
           {"s2 acquire a by=o2 X wait=inf", "queued | queued a o2 X"},
           {"s1 close", "ok | s-ended s1"},
           {"@90 s2 acquire a by=o1 X ttl=5000 wait_id=w ticket=7 wait_ttl=100", "waiting s3"},
           {"@180 s2 wait wait_id=w", "ok s3"},
           {"@200 s2 release a by=h", "ok | ended a h X#1 released; granted a o1 X#2 s3/7; ready "
                                      "s2 ticket=7 cursor=3; wanted a o1 X#2"},
           {"s2 acquire a by=o1 X ttl=5000 wait_id=w ticket=7 wait_ttl=100",
            "ok #2 d5200 | renewed a o1 X#2; s-ended s3; ready s2 ticket=0 cursor=0"},
           {"s2 wait wait_id=w", "not_found"});
}

TEST(test_dead_waiters_expire_together)
{
    SCRIPT(
        SETUP, FIRST_WAITER,
        {"s1 acquire a by=o2 X ttl=5000 wait_id=v ticket=1 wait_ttl=90",
         "waiting s4 | queued a o2 X"},
        {"s1 acquire a by=o3 X ttl=5000 wait_id=v ticket=2 wait_ttl=90",
         "waiting s4 | queued a o3 X"},
        {"s2 acquire a by=live X wait=inf", "queued | queued a live X"},
        {"@50 s1 release a by=h",
         "ok | ended a h X#1 released; granted a o1 X#2 s3/7; wanted a o1 X#2"},
        {"@99 tick", "ok | refused a o2 X session_ended; refused a o3 X session_ended; s-ended s4"},
        {"@100 tick", "ok | ended a o1 X#2 expired; granted a live X#3 s2/1; s-ended s3"});
}

TEST(test_only_the_flag_limits_a_grant_to_its_session)
{
    SCRIPT(SETUP,
           {"s2 acquire a by=o1 S ttl=50000 wait=inf confirm",
            "queued | queued a o1 S; wanted a h X#1"},
           {"s2 acquire a by=o2 S ttl=50000 wait=inf", "queued | queued a o2 S"},
           {"@10 s1 release a by=h",
            "ok | ended a h X#1 released; granted a o1 S#2 s2/1; granted a o2 S#3 s2/2"},
           {"s2 acquire a by=o1 S ttl=50000 wait=inf confirm seq=1", "ok #2 d9000 again@10"},
           {"s2 acquire a by=o2 S ttl=50000 wait=inf seq=2", "ok #3 d50010 again@10"},
           {"s2 acquire b by=o1 S ttl=50000 wait=inf confirm", "ok #4 d50010 | granted b o1 S#4"});
}

TEST(test_unconfirmed_grant_does_not_shorten_the_owners_lease)
{
    SCRIPT(SETUP,
           {"s2 acquire a by=o1 X ttl=5000 wait=inf", "queued | queued a o1 X; wanted a h X#1"},
           {"s1 acquire a by=o1 X ttl=5000 wait_id=w ticket=7 wait_ttl=100",
            "waiting s3 | queued a o1 X"},
           {"s1 release a by=h", "ok | ended a h X#1 released; granted a o1 X#2 s2/1; renewed a o1 "
                                 "X#2; granted a o1 X#2 s3/7"},
           {"@4999 tick", "ok | s-ended s3"}, {"s1 acquire a by=o2 S", "conflict holder=o1"});
    SCRIPT(SETUP,
           {"s2 acquire a by=o1 S ttl=5000 wait=inf", "queued | queued a o1 S; wanted a h X#1"},
           {"s1 acquire a by=o1 X ttl=5000 wait_id=w ticket=7 wait_ttl=100",
            "waiting s3 | queued a o1 X"},
           {"s1 release a by=h", "ok | ended a h X#1 released; granted a o1 S#2 s2/1; converted a "
                                 "o1 X#3; granted a o1 X#3 s3/7"},
           {"@4999 tick", "ok | s-ended s3"}, {"s1 acquire a by=o2 S", "conflict holder=o1"});
}

TEST(test_tickets_stay_until_they_are_acknowledged)
{
    SCRIPT(SETUP,
           {"s1 acquire a by=o1 S ttl=500 wait_id=w ticket=9 wait_ttl=100",
            "waiting s3 | queued a o1 S; wanted a h X#1"},
           {"s1 acquire a by=o2 S ttl=500 wait_id=w ticket=4 wait_ttl=100",
            "waiting s3 | queued a o2 S"},
           {"s2 wait wait_id=w", "ok s3"},
           {"s1 release a by=h", "ok | ended a h X#1 released; granted a o1 S#2 s3/9; ready s2 "
                                 "ticket=9 cursor=3; granted a o2 S#3 s3/4"},
           {"s1 wait wait_id=w", "ok s3 ticket=9 ticket=4 cursor=4"},
           {"s1 wait wait_id=w cursor=99", "ok s3 ticket=9 ticket=4 cursor=4"},
           {"s1 wait wait_id=w cursor=3", "ok s3 ticket=4 cursor=4"},
           {"s1 wait wait_id=w cursor=4", "ok s3 cursor=4"});
}

TEST(test_waiter_leaves_by_cancel_or_last_try)
{
    SCRIPT(SETUP, FIRST_WAITER,
           {"s1 acquire a by=o2 X ttl=50 wait_id=w ticket=8 wait_ttl=100",
            "waiting s3 | queued a o2 X"},
           {"s2 cancel by=o1 wait_id=w ticket=7", "ok | refused a o1 X canceled"},
           {"s2 cancel by=o1 wait_id=w ticket=7", "ok"},
           {"s2 acquire a by=o2 X ttl=50 wait_id=w ticket=8",
            "conflict holder=h | refused a o2 X canceled; s-ended s3"});
}

TEST(test_invalid_uses_change_nothing)
{
    SCRIPT(SETUP, FIRST_WAITER, {"s1 cancel by=o2 wait_id=w ticket=7", "invalid"},
           {"s1 acquire a by=o2 X ttl=50 wait_id=w ticket=7 wait_ttl=100", "invalid"},
           {"s1 acquire a by=o2 X ttl=50 wait_id=w wait_ttl=100", "invalid"},
           {"s1 acquire a by=o2 X wait_id=w ticket=1 wait_ttl=100", "invalid"},
           {"s1 acquire a by=o2 X ttl=50 wait_id=v ticket=1 wait_ttl=1", "invalid"},
           {"s1 release a by=h wait_id=w ticket=1", "invalid"},
           {"s3 acquire b by=o1 X", "no_session"}, {"s3 keepalive", "no_session"});
}

/* More waiters finish at once than an ordinary session can cache results for. */
TEST(test_burst_of_grants_is_reported_in_pages)
{
    const uint64_t n = LOCK_RESULTS_MAX + 1;
    struct lock_table *t = lock_table_new();
    struct lock_effects e;
    char owner[24];
    lock_step(t, 1, &(struct lock_command){.op = LOCK_OP_LEVEL, .level = LOCK_LEVEL_LIVENESS}, &e);
    lock_step(t, 1, &(struct lock_command){.op = LOCK_OP_SESSION_OPEN, .ttl_ms = 9000}, &e);
    struct lock_command c = {.op = LOCK_OP_ACQUIRE,
                             .session_id = 1,
                             .paths = {bytes_str("a")},
                             .n_paths = 1,
                             .end = LOCK_RANGE_END,
                             .wait_id = bytes_str("w"),
                             .wait_ttl_ms = 9000};
    for (c.seq = 1; c.seq <= n + 1; c.ack_seq = c.seq++) {
        c.owner = bytes_of(owner, (size_t)snprintf(owner, sizeof owner, "%u", (unsigned)c.seq));
        c.ticket = c.seq;
        c.mode = c.seq == 1 ? LOCK_EXCLUSIVE : LOCK_SHARED;
        c.ttl_ms = c.seq == 1 ? 10 : 9000;
        lock_step(t, 1, &c, &e);
        assert_int_equal(e.result.code, c.seq == 1 ? LOCK_OK : LOCK_WAITING);
    }
    struct lock_command poll = {
        .op = LOCK_OP_WAIT, .stamp_ns = 10000000, .session_id = 1, .wait_id = c.wait_id};
    lock_step(t, 2, &poll, &e);
    t = script_reimport(t);
    uint64_t next = 2;
    do {
        lock_step(t, 3, &poll, &e);
        poll.cursor = e.result.cursor;
        for (unsigned i = 0; i < e.result.n_tokens; i++)
            assert_int_equal(e.result.tokens[i], next++);
    } while (e.result.n_tokens > 0);
    assert_int_equal(next, n + 2);
    assert_int_equal(lock_counts(t).holds, n);
    assert_null(lock_check(t));
    lock_table_free(t);
}
