/* Quotas in the lock table, and the bound on expiries per log entry. */
#include "tests/unit/raftstore/lock/lock_script.h"

#include "raftstore/lock/view.h"
#include "tests/unit/support/test.h"

#include <inttypes.h>
#include <stdio.h>

/* Apply a command of session 1 as a log entry of its own. */
static struct lock_result step(struct lock_table *t, struct lock_command *c)
{
    struct lock_effects effects;
    c->session_id = 1;
    c->ack_seq = lock_counts(t).index;
    c->seq = c->ack_seq + 1;
    lock_step(t, c->seq, c, &effects);
    return effects.result;
}

static struct lock_result
step_on(struct lock_table *t, const struct lock_command *like, uint64_t name)
{
    char path[24];
    struct lock_command c = *like;
    (void)snprintf(path, sizeof path, "%" PRIu64, name);
    c.paths[0] = bytes_str(path);
    c.n_paths = 1;
    return step(t, &c);
}

static struct lock_table *table_with_session(void)
{
    struct lock_table *t = lock_table_new();
    (void)step(t, &(struct lock_command){.op = LOCK_OP_LEVEL, .level = LOCK_LEVEL_FAIRNESS});
    (void)step(t, &(struct lock_command){
                      .op = LOCK_OP_SESSION_OPEN, .ttl_ms = 9000, .host = bytes_str("a")});
    return t;
}

/* One user cannot fill the session of a mount, and waiters count. */
TEST(test_session_holds_are_limited_per_user)
{
    SCRIPT({"@0 level level=5 holds=8 persession=2 waiters=99 sessions=9 dirs=4 files=4 bytes=8",
            "ok"},
           {"open ttl=900000 host=a", "ok s1 d900000"}, {"open ttl=900000 host=b", "ok s2 d900000"},
           {"s1 acquire a by=o X uid=7", "ok #1 | granted a o X#1"},
           {"s1 acquire a by=p X uid=7 wait=inf", "queued | queued a p X; wanted a o X#1"},
           {"s1 acquire b by=o X uid=7", "limit persession=2 user=a:7"},
           {"s1 acquire b by=q X uid=8", "ok #2 | granted b q X#2"},
           {"s1 release a by=o", "ok | ended a o X#1 released; granted a p X#3 s1/2"},
           {"s1 acquire c by=o X uid=7", "ok #4 | granted c o X#4"});
}

/* Each subject of a gateway has its own quota, which outlives the session. */
TEST(test_each_subject_has_its_own_quota)
{
    SCRIPT({"@0 level level=5 holds=8 persession=2 waiters=99 sessions=9 dirs=4 files=4 bytes=8",
            "ok"},
           {"open ttl=900000 host=a", "ok s1 d900000"}, {"open ttl=900000 host=b", "ok s2 d900000"},
           {"s1 acquire a,b,c,d,e,f,g,h by=o X ttl=900 subject=alice",
            "ok #1 d900 | granted a o X#1; granted b o X#2; granted c o X#3; granted d o X#4; "
            "granted e o X#5; granted f o X#6; granted g o X#7; granted h o X#8"},
           {"s1 close", "ok | s-ended s1"},
           {"s2 acquire i by=o X ttl=900 subject=alice", "limit holds=8 user=http/alice"},
           {"s2 acquire i by=p X ttl=900 subject=bob", "ok #9 d900 | granted i p X#9"});
}

/* A full quota leaves other users alone, and leaves a reserve for held locks. */
TEST(test_file_quota_applies_per_user)
{
    SCRIPT({"@0 level level=5 holds=8 persession=2 waiters=99 sessions=9 dirs=4 files=4 bytes=8",
            "ok"},
           {"open ttl=900000 host=a", "ok s1 d900000"}, {"open ttl=900000 host=b", "ok s2 d900000"},
           {"s1 write a make uid=7 text=12345678", "ok #1 | file a#1"},
           {"s1 write b make uid=7 text=9", "limit bytes=8 user=a:7"},
           {"s2 write b make uid=7 text=9", "ok #2 | file b#2"},
           {"s1 write c make uid=7", "ok #3 | file c#3"},
           {"s1 write d make uid=7", "ok #4 | file d#4"},
           {"s1 write e make uid=7", "ok #5 | file e#5"},
           {"s1 write f make uid=7", "limit files=4 user=a:7"},
           {"s1 acquire pid by=o X ttl=900 kind=excl uid=7", "ok #6 d900 | granted pid o X#6"},
           {"s1 write pid token=6 text=42", "ok #6 | file pid#6"},
           {"s1 write pid token=6 text=123", "limit bytes=8 user=a:7"},
           {"s1 remove a", "ok | removed a#1"},
           {"s1 write pid token=6 text=123", "ok #6 | file pid#6"});
}

/* Implicit directories count, and those of a lock may use the reserve. */
TEST(test_directory_quota_counts_implicit_directories)
{
    SCRIPT(
        {"@0 level level=5 holds=8 persession=2 waiters=99 sessions=9 dirs=4 files=4 bytes=8",
         "ok"},
        {"open ttl=900000 host=a", "ok s1 d900000"}, {"open ttl=900000 host=b", "ok s2 d900000"},
        {"s1 mkdir a/b/c/d parents uid=7", "ok | mkdir a; mkdir a/b; mkdir a/b/c; mkdir a/b/c/d"},
        {"s1 mkdir e uid=7", "limit dirs=4 user=a:7"}, {"s1 mkdir e uid=8", "ok | mkdir e"},
        {"s1 acquire f/job by=o X uid=7 parents", "ok #1 | mkdir f; granted f/job o X#1"},
        {"s1 acquire g/job by=o X uid=7 parents", "limit dirs=4 user=a:7"},
        {"s1 rmdir a/b/c/d", "ok | rmdir a/b/c/d; rmdir a/b/c; rmdir a/b; rmdir a"},
        {"s1 mkdir g uid=7", "ok | mkdir g"});
}

/* The totals hold against many users, and the largest consumers are reported. */
TEST(test_total_limits_apply_across_users)
{
    struct lock_table *t = table_with_session();
    const uint64_t quota = lock_limits_default().directories_max;
    struct lock_command c = {.op = LOCK_OP_MKDIR};
    for (uint64_t i = 0; i < 4 * quota; i++) {
        c.uid = i < 3 * quota ? (uint32_t)(i / quota) : 3 + (uint32_t)(i % 2);
        assert_int_equal(step_on(t, &c, i).code, LOCK_OK);
    }
    struct lock_result r = step_on(t, &c, 4 * quota);
    assert_int_equal(r.code, LOCK_LIMIT);
    assert_int_equal(r.exceeded.limit, 4 * quota);
    assert_int_equal(r.exceeded.user.size, 0);
    struct lock_quota_view v = lock_quota(t, LOCK_RESOURCE_DIRECTORIES);
    assert_int_equal(v.n_users, LOCK_TOP_USERS);
    assert_true(bytes_equal(v.users[2].name, bytes_str("a:2")));
    assert_int_equal(v.users[2].used, quota);
    c = (struct lock_command){.op = LOCK_OP_ACQUIRE,
                              .flags = LOCK_F_PARENTS,
                              .uid = 9,
                              .owner = bytes_str("o"),
                              .mode = LOCK_EXCLUSIVE,
                              .end = LOCK_RANGE_END,
                              .paths = {bytes_str("terraform/prod")},
                              .n_paths = 1};
    assert_int_equal(step(t, &c).code, LOCK_OK);
    lock_table_free(t);
}

/* A burst expires over several entries, but a command never meets an overdue lease. */
TEST(test_expiry_burst_is_spread_over_several_entries)
{
    struct lock_table *t = table_with_session();
    const uint64_t n = 4 * LOCK_EXPIRIES_MAX;
    struct lock_command c = {.op = LOCK_OP_ACQUIRE,
                             .owner = bytes_str("o"),
                             .mode = LOCK_EXCLUSIVE,
                             .end = LOCK_RANGE_END,
                             .ttl_ms = 10};
    for (uint64_t i = 0; i < n; i++)
        assert_int_equal(step_on(t, &c, i).code, LOCK_OK);
    struct lock_command tick = {.op = LOCK_OP_TICK, .stamp_ns = 10000000};
    struct lock_effects effects;
    (void)step(t, &tick);
    lock_step(t, lock_counts(t).index, &tick, &effects); /* The same entry. */
    assert_int_equal(lock_counts(t).holds, n - LOCK_EXPIRIES_MAX);
    assert_true(lock_next_deadline_ns(t) <= tick.stamp_ns);
    t = script_reimport(t);
    c.op = LOCK_OP_RENEW;
    assert_int_equal(step_on(t, &c, n - 1).code, LOCK_NOT_HELD);
    (void)step(t, &tick);
    (void)step(t, &tick);
    assert_int_equal(lock_counts(t).holds, 0);
    assert_null(lock_check(t));
    lock_table_free(t);
}

#define SESSION_LIMITS "holds=8 persession=8 waiters=9 dirs=4 sessions=4 usersessions=1"

TEST(test_only_system_accounts_use_the_reserve_of_sessions)
{
    SCRIPT({"@0 level level=7 " SESSION_LIMITS, "ok"}, {"open ttl=900 host=a uid=7", "ok s1 d900"},
           {"open ttl=900 host=a uid=7", "limit usersessions=1 user=a:7"},
           {"open ttl=900 host=b uid=7", "ok s2 d900"},
           {"open ttl=900 host=a uid=0 pid=5", "ok s3 d900"},
           {"open ttl=900 host=a uid=0 pid=6", "limit usersessions=1 user=a:0"},
           {"open ttl=900 host=a uid=0 pid=0", "ok s4 d900"},
           {"open ttl=900 host=a uid=8", "limit"},
           {"open ttl=900 host=a uid=0 pid=0", "ok s5 d900"},
           {"open ttl=900 host=b uid=0 pid=0", "limit"});
}

TEST(test_expired_session_resumes_only_within_the_quota)
{
    SCRIPT({"@0 level level=7 " SESSION_LIMITS, "ok"}, {"open ttl=100 host=a uid=7", "ok s1 d100"},
           {"s1 acquire a by=o X uid=8", "ok #1 | granted a o X#1"},
           {"@100 tick", "ok | lapsed s1"}, {"s1 keepalive", "ok d200 | resumed s1"},
           {"@200 open ttl=900 host=a uid=7", "ok s2 d1100 | lapsed s1"},
           {"s1 keepalive", "no_session | ended a o X#1 session_ended; s-ended s1"});
}

TEST(test_sessions_have_no_quota_below_level_7)
{
    SCRIPT({"@0 level level=6 " SESSION_LIMITS, "ok"}, {"open ttl=900 host=a uid=7", "ok s1 d900"},
           {"open ttl=900 host=a uid=7", "ok s2 d900"}, {"s1 break target=2", "invalid"},
           {"level level=7 " SESSION_LIMITS, "ok"}, {"open ttl=900 host=a uid=7", "ok s3 d900"},
           {"s1 close", "ok | s-ended s1"},
           {"open ttl=900 host=a uid=7", "limit usersessions=1 user=a:7"});
}

TEST(test_breaking_a_session_frees_its_locks_but_not_its_leases)
{
    SCRIPT({"@0 level level=7 " SESSION_LIMITS, "ok"}, {"open ttl=900 host=a uid=7", "ok s1 d900"},
           {"open ttl=900 host=b", "ok s2 d900"},
           {"s1 acquire a by=o X", "ok #1 | granted a o X#1"},
           {"s1 acquire b by=o X ttl=500", "ok #2 d500 | granted b o X#2"},
           {"s2 acquire a by=p X wait=inf", "queued | queued a p X; wanted a o X#1"},
           {"s2 break target=2", "invalid"},
           {"s2 break target=1", "ok | ended a o X#1 broken; s-ended s1; granted a p X#3 s2/1"},
           {"s2 break target=1", "not_found"}, {"open ttl=900 host=a uid=7", "ok s3 d900"});
}
