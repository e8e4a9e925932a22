/* The lock table, as scripts: sessions, delays, bounds and malformed commands. */
#include <stdio.h>
#include <string.h>

#include "tests/unit/raftstore/lock/lock_script.h"
#include "tests/unit/support/test.h"

/* A session past its deadline remains until another client requests one of its locks. */
TEST(test_uncontended_lapsed_session_can_be_resumed)
{
    SCRIPT({"@0 open ttl=100", "ok s1 d100"}, {"@0 open ttl=100000", "ok s2 d100000"},
           {"@1 s1 acquire a by=o1 X", "ok #1 | granted a o1 X#1"},
           {"@1 s1 acquire b by=o1 X ttl=500", "ok #2 d501 | granted b o1 X#2"},
           {"@100 tick", "ok | lapsed s1"}, {"@101 s1 acquire c by=o1 X", "no_session"},
           {"@102 s1 acquire a by=o1 X seq=1", "ok #1 again@1"},
           {"@103 s1 keepalive", "ok d203 | resumed s1"}, {"@203 tick", "ok | lapsed s1"},
           {"@204 s2 acquire a by=o2 X",
            "ok #3 | ended a o1 X#1 session_ended; s-ended s1; granted a o2 X#3"},
           {"@205 s1 keepalive", "no_session"},
           {"@206 s2 acquire b by=o2 X", "conflict holder=o1"});
}

TEST(test_contended_session_expires_at_its_deadline)
{
    SCRIPT({"@0 open ttl=100", "ok s1 d100"}, {"@0 open ttl=100000", "ok s2 d100000"},
           {"@1 s1 acquire a by=o1 X", "ok #1 | granted a o1 X#1"},
           {"@1 s1 acquire b by=o1 X", "ok #2 | granted b o1 X#2"},
           {"@2 s2 acquire a by=o2 X wait=inf", "queued | queued a o2 X; wanted a o1 X#1"},
           {"@3 s1 acquire c by=o1 X", "ok #3 | granted c o1 X#3"},
           {"@4 s2 acquire c by=o2 S wait=inf", "queued | queued c o2 S; wanted c o1 X#3"},
           {"@5 s1 acquire a by=o3 X wait=inf", "queued | queued a o3 X"},
           {"@100 tick", "ok | refused a o3 X session_ended; ended a o1 X#1 session_ended; ended b "
                         "o1 X#2 session_ended; ended c o1 X#3 session_ended; s-ended s1; granted "
                         "a o2 X#4 s2/1; granted c o2 S#5 s2/2"});
}

/* A close ends the session immediately.  Leases remain. */
TEST(test_lapsed_session_ends_with_its_last_hold)
{
    SCRIPT({"@0 open ttl=100", "ok s1 d100"}, {"@0 open ttl=100000", "ok s2 d100000"},
           {"@1 s1 acquire a by=o1 X", "ok #1 | granted a o1 X#1"}, {"@100 tick", "ok | lapsed s1"},
           {"@101 s2 break a token=1", "ok | ended a o1 X#1 broken; s-ended s1"},
           {"@102 s1 keepalive", "no_session"},
           {"@103 s2 acquire a by=o2 X", "ok #2 | granted a o2 X#2"},
           {"@103 s2 acquire b by=o2 X ttl=500", "ok #3 d603 | granted b o2 X#3"},
           {"@104 s2 close", "ok | ended a o2 X#2 session_ended; s-ended s2"},
           {"@105 open ttl=100", "ok s3 d205"},
           {"@106 s3 acquire b by=o3 X", "conflict holder=o2"});
}

/* The client may have missed both the grant and its loss, and another client may hold the lock
 * now. */
TEST(test_late_retry_reports_that_the_hold_ended)
{
    SCRIPT({"@0 open ttl=9000", "ok s1 d9000"}, {"@0 open ttl=9000", "ok s2 d9000"},
           {"@1 s1 acquire a by=o1 X", "ok #1 | granted a o1 X#1"},
           {"@2 s1 acquire a by=o1 X seq=1", "ok #1 again@1"},
           {"@3 s2 break a token=1", "ok | ended a o1 X#1 broken"},
           {"@4 s2 acquire a by=o2 X", "ok #2 | granted a o2 X#2"},
           {"@5 s1 acquire a by=o1 X seq=1", "session_ended again@1"},
           {"@6 s1 acquire b by=o1 X ttl=500", "ok #3 d506 | granted b o1 X#3"},
           {"@7 s1 renew b token=3 ttl=900", "ok #3 d907 | renewed b o1 X#3"},
           {"@8 s2 release b token=3", "ok | ended b o1 X#3 released"},
           {"@9 s1 renew b token=3 ttl=900 seq=3", "not_held again@7"},
           {"@9 s1 acquire b by=o1 X ttl=500 seq=2", "session_ended again@6"},
           {"@10 s1 acquire c by=o1 X range=0-9 kind=posix", "ok #4 | granted c o1 X#4[0-9]"},
           {"@11 s1 acquire c by=o1 X range=10-19 kind=posix",
            "ok #5 | ended c o1 X#4[0-9] released; granted c o1 X#5[0-19]"},
           {"@12 s1 acquire c by=o1 X range=0-9 kind=posix seq=4", "ok #4 again@10"});
}

TEST(test_retry_does_not_take_a_later_shared_hold_for_its_own)
{
    SCRIPT({"@0 open ttl=9000", "ok s1 d9000"}, {"@0 open ttl=9000", "ok s2 d9000"},
           {"@1 s1 acquire a by=o1 X", "ok #1 | granted a o1 X#1"},
           {"@2 s2 break a token=1", "ok | ended a o1 X#1 broken"},
           {"@3 s1 acquire a by=o1 S", "ok #2 | granted a o1 S#2"},
           {"@4 s1 acquire a by=o1 X seq=1", "session_ended again@1"});
}

/* The holder may be partitioned, and relies on the deadline that it received. */
TEST(test_other_session_cannot_shorten_a_lease)
{
    SCRIPT({"@0 open ttl=9000", "ok s1 d9000"}, {"@0 open ttl=9000", "ok s2 d9000"},
           {"@0 s1 acquire a by=o1 X ttl=500", "ok #1 d500 | granted a o1 X#1"},
           {"@1 s2 renew a token=1 ttl=50", "ok #1 d500 | renewed a o1 X#1"},
           {"@2 s2 acquire a by=o1 X ttl=50", "ok #1 d500 | renewed a o1 X#1"},
           {"@3 s2 renew a token=1 ttl=600", "ok #1 d603 | renewed a o1 X#1"},
           {"@4 s1 renew a token=1 ttl=50", "ok #1 d54 | renewed a o1 X#1"});
}

TEST(test_lock_delay_blocks_grants_after_expiry)
{
    SCRIPT({"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 s1 acquire a by=o1 X ttl=50 delay=30", "ok #1 d50 | granted a o1 X#1"},
           {"@10 s1 acquire a by=o2 X ttl=50 wait=inf", "queued | queued a o2 X; wanted a o1 X#1"},
           {"@50 s1 acquire a by=o3 X", "conflict | ended a o1 X#1 expired"},
           {"@51 s1 acquire a by=o3 X wait=10", "queued | queued a o3 X"},
           {"@61 tick", "ok | refused a o3 X timeout"},
           {"@80 tick", "ok | delay-over a; granted a o2 X#2 s1/2"},
           {"@81 s1 release a by=o2", "ok | ended a o2 X#2 released"},
           {"@81 s1 acquire a by=o1 X ttl=50 delay=30", "ok #3 d131 | granted a o1 X#3"},
           {"@82 s1 release a by=o1", "ok | ended a o1 X#3 released"},
           {"@82 s1 acquire a by=o1 X ttl=10 delay=30", "ok #4 d92 | granted a o1 X#4"},
           {"@92 s1 acquire a by=o1 X", "delayed | ended a o1 X#4 expired"},
           {"@92 s1 mkdir a", "delayed"}, {"@93 s1 link a,b by=o1", "not_held"},
           {"@122 s1 acquire a by=o1 X", "ok #5 | delay-over a; granted a o1 X#5"});
}

TEST(test_exceeding_a_limit_changes_nothing)
{
    SCRIPT(
        {"@0 open ttl=100", "ok s1 d100"},
        {"@0 term holds=2 waiters=1 sessions=2 dirs=1 persession=2", "ok"},
        {"@0 s1 acquire a by=o1 X", "ok #1 | granted a o1 X#1"},
        {"@0 s1 acquire b by=o1 X", "ok #2 | granted b o1 X#2"},
        {"@0 s1 acquire c by=o1 X ttl=500", "limit"}, {"@0 s1 acquire a by=o2 X wait=inf", "limit"},
        {"@0 s1 release b by=o1", "ok | ended b o1 X#2 released"},
        {"@0 s1 acquire a by=o2 X wait=inf", "queued | queued a o2 X; wanted a o1 X#1"},
        {"@0 open ttl=5000", "ok s2 d5000"}, {"@0 s2 acquire a by=o3 X wait=inf ttl=500", "limit"},
        {"@0 s1 mkdir d", "ok | mkdir d"}, {"@0 s1 mkdir e", "limit"},
        {"@0 s1 acquire d/e/f by=o1 X parents", "limit"}, {"@0 open ttl=5000", "limit"},
        {"@100 s2 keepalive", "ok d5100 | refused a o2 X session_ended; lapsed s1"},
        {"@101 open ttl=5000", "ok s3 d5101 | ended a o1 X#1 session_ended; s-ended s1"},
        {"@102 open ttl=5000", "limit"}, {"@102 open ttl=5", "invalid"});
}

TEST(test_invalid_commands_are_rejected)
{
    SCRIPT({"@0 open ttl=1000", "ok s1 d1000"}, {"@0 s1 acquire a//b by=o1 X", "invalid"},
           {"@0 s1 acquire . by=o1 X", "invalid"},
           {"@0 s1 acquire .holdfast by=o1 X parents", "invalid"}, {"@0 s1 acquire a X", "invalid"},
           {"@0 s1 acquire a by=o1", "invalid"}, {"@0 s1 acquire a by=o1 X ttl=9", "invalid"},
           {"@0 s1 acquire a by=o1 X ttl=2592000001", "invalid"},
           {"@0 s1 acquire a by=o1 X perm=010000", "invalid"}, {"@0 s1 renew a", "invalid"},
           {"@0 s1 convert a by=o1", "invalid"}, {"@0 s1 link a by=o1", "invalid"},
           {"@0 s1 mkdir a perm=010000", "invalid"});
}

/* Tokens exceed all earlier ones, whichever copy of the table the leader starts from. */
TEST(test_new_epoch_issues_higher_tokens)
{
    SCRIPT({"@0 open ttl=1000", "ok s1 d1000"},
           {"@0 s1 acquire a by=o1 X", "ok #1 | granted a o1 X#1"}, {"@0 term epoch=70", "ok"},
           {"@0 s1 acquire b by=o1 X", "ok #70 | granted b o1 X#70"}, {"@0 term epoch=71", "ok"},
           {"@0 term epoch=20", "ok"}, {"@0 term", "ok"},
           {"@0 term epoch=9007199254740993", "ok"}, /* Not a plausible clock value. */
           {"@0 s1 acquire c by=o1 X", "ok #71 | granted c o1 X#71"},
           {"@0 term epoch=9007199254740992", "ok"},
           {"@0 s1 acquire d by=o1 X", "ok #9007199254740992 | granted d o1 X#9007199254740992"});
}

/* Only leases survive, and each restarts with its full ttl. */
TEST(test_restore_into_another_cluster_keeps_leases)
{
    SCRIPT(
        {"@0 open ttl=1000", "ok s1 d1000"}, {"@0 open ttl=1000", "ok s2 d1000"},
        {"@0 s1 acquire a by=o1 X", "ok #1 | granted a o1 X#1"},
        {"@0 s1 acquire b by=o1 X ttl=100", "ok #2 d100 | granted b o1 X#2"},
        {"@0 s2 acquire a by=o2 X ttl=100 wait=inf", "queued | queued a o2 X; wanted a o1 X#1"},
        {"@0 s2 mkdir d", "ok | mkdir d"},
        {"@90 epoch",
         "ok | refused a o2 X session_ended; ended a o1 X#1 session_ended; s-ended s1; s-ended s2"},
        {"@91 s1 keepalive", "no_session"}, {"@91 open ttl=1000", "ok s3 d1091"},
        {"@91 s3 acquire a by=o3 X", "ok #3 | granted a o3 X#3"}, {"@91 s3 mkdir d", "exists"},
        {"@189 s3 acquire b by=o3 X", "conflict holder=o1"},
        {"@190 s3 acquire b by=o3 X", "ok #4 | ended b o1 X#2 expired; granted b o3 X#4"});
}

/* Session ids break ties.  A lowered limit applies immediately. */
TEST(test_lapsed_sessions_are_evicted_in_deadline_order)
{
    SCRIPT({"@0 open ttl=100", "ok s1 d100"}, {"@0 open ttl=100", "ok s2 d100"},
           {"@0 open ttl=9000", "ok s3 d9000"},
           {"@0 s1 acquire a by=o1 X", "ok #1 | granted a o1 X#1"},
           {"@0 s2 acquire b by=o1 X", "ok #2 | granted b o1 X#2"},
           {"@100 tick", "ok | lapsed s1; lapsed s2"},
           {"@101 term holds=9 waiters=9 sessions=3 dirs=9 persession=9", "ok"},
           {"@101 open ttl=9000", "ok s4 d9101 | ended a o1 X#1 session_ended; s-ended s1"},
           {"@102 term holds=9 waiters=9 sessions=2 dirs=9 persession=9", "ok"},
           {"@102 open ttl=9000", "limit | ended b o1 X#2 session_ended; s-ended s2"},
           {"@102 open ttl=9000", "limit"});
}

TEST(test_malformed_commands_are_rejected)
{
    char note[300], host[100];
    memset(note, 'n', sizeof note);
    memset(host, 'h', sizeof host);
    const struct {
        struct lock_command c;
        enum lock_code want;
    } cases[] = {
        {{.op = LOCK_OP_ACQUIRE, .owner = bytes_str("o")}, LOCK_INVALID}, /* No path. */
        {{.op = LOCK_OP_ACQUIRE, .owner = bytes_str("o"), .n_paths = LOCK_PATHS_MAX + 1},
         LOCK_INVALID},
        {{.op = (enum lock_op)999}, LOCK_INVALID},
        {{.op = LOCK_OP_NOTE,
          .paths = {bytes_str("a")},
          .n_paths = 1,
          .owner = bytes_str("o"),
          .note = bytes_of(note, sizeof note)},
         LOCK_INVALID},
        {{.op = LOCK_OP_NODE_INFO, .node_id = 1, .host = bytes_of(host, sizeof host)},
         LOCK_INVALID},
    };
    struct lock_table *t = lock_table_new();
    struct lock_effects e;
    lock_step(t, 1, &(struct lock_command){.op = LOCK_OP_SESSION_OPEN, .ttl_ms = 9000}, &e);
    assert_int_equal(e.result.session_id, 1);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct lock_command c = cases[i].c;
        c.session_id = 1;
        c.seq = i + 1;
        c.end = LOCK_RANGE_END;
        lock_step(t, i + 2, &c, &e);
        assert_int_equal(e.result.code, cases[i].want);
        assert_int_equal(e.n, 0);
    }
    assert_null(lock_check(t));
    lock_table_free(t);
}

/* The table limits the unacknowledged results of a session.  It also limits the number of nodes to
 * 64. */
TEST(test_unacknowledged_results_are_bounded)
{
    struct lock_table *t = lock_table_new();
    struct lock_effects e;
    lock_step(t, 1, &(struct lock_command){.op = LOCK_OP_SESSION_OPEN, .ttl_ms = 9000}, &e);
    struct lock_command c = {.op = LOCK_OP_RENEW,
                             .session_id = 1,
                             .owner = bytes_str("o"),
                             .paths = {bytes_str("a")},
                             .n_paths = 1,
                             .end = LOCK_RANGE_END};
    for (c.seq = 1; c.seq <= LOCK_RESULTS_MAX; c.seq++) {
        lock_step(t, c.seq + 1, &c, &e);
        assert_int_equal(e.result.code, LOCK_NOT_HELD);
    }
    lock_step(t, c.seq + 1, &c, &e);
    assert_int_equal(e.result.code, LOCK_LIMIT);
    c.ack_seq = 1;
    lock_step(t, c.seq + 2, &c, &e);
    assert_int_equal(e.result.code, LOCK_NOT_HELD);
    for (uint64_t id = 1; id <= 65; id++) {
        lock_step(
            t, c.seq + 2 + id,
            &(struct lock_command){.op = LOCK_OP_NODE_INFO, .node_id = id, .host = bytes_str("h")},
            &e);
        assert_int_equal(e.result.code, id <= 64 ? LOCK_OK : LOCK_LIMIT);
    }
    assert_null(lock_check(t));
    lock_table_free(t);
}

/* A search that would exceed 10,000 edges reports no deadlock. */
TEST(test_deadlock_search_is_bounded)
{
    for (unsigned many = 0; many < 2; many++) {
        struct lock_table *t = lock_table_new();
        struct lock_effects e;
        uint64_t index = 0;
        lock_step(t, ++index, &(struct lock_command){.op = LOCK_OP_SESSION_OPEN, .ttl_ms = 9000},
                  &e);
        struct lock_command c = {.op = LOCK_OP_ACQUIRE,
                                 .session_id = 1,
                                 .n_paths = 1,
                                 .mode = LOCK_EXCLUSIVE,
                                 .end = LOCK_RANGE_END};
        char owner[16];
        unsigned n = many ? 10010 : 100;
        /* The queue of y has many waiters, then `last`, then `first`, which holds x.  The cycle
         * closes when `last` also waits for x. */
        for (unsigned i = 0; i < n + 5; i++) {
            bool first = i == 1 || i == n + 3, last = i == n + 2 || i == n + 4;
            (void)snprintf(owner, sizeof owner, "o%u", first ? 1 : last ? 2 : i + 3);
            c.owner = bytes_str(owner);
            c.agent = first ? 1 : last ? 2 : i + 3;
            c.paths[0] = bytes_str(i == 1 || i == n + 4 ? "x" : "y");
            c.wait_ms = i < 2 ? 0 : LOCK_WAIT_FOREVER;
            c.seq = ++index;
            c.ack_seq = c.seq - 1;
            lock_step(t, index, &c, &e);
            enum lock_code closed = many ? LOCK_QUEUED : LOCK_DEADLOCK;
            assert_int_equal(e.result.code, i < 2 ? LOCK_OK : i < n + 4 ? LOCK_QUEUED : closed);
        }
        lock_table_free(t);
    }
}
