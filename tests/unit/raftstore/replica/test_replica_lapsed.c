/* Tests when the leader closes lapsed sessions, and that it never closes one that has resumed. */
#include <stdio.h>

#include "raftstore/lock/view.h"
#include "raftstore/wire/level.h"
#include "tests/unit/raftstore/replica/test_replica_rig.h"
#include "tests/unit/support/test.h"

#define QUOTA     10u
#define TTL_MS    10u
#define MINUTE_MS UINT64_C(60000)
#define DAY_MS    UINT64_C(86400000)
#define SALT      7u

enum client_kind { MOUNT, JOB };

static struct rig rig;

static struct lock_result step(const struct lock_command *command)
{
    struct lock_effects effects;
    struct lock_command c = *command;
    c.stamp_ns = propose_cluster_now_ns(rig.r, rig.now_ns);
    lock_step(rig.r->table, 0, &c, &effects);
    assert_int_equal(effects.result.code, LOCK_OK);
    return effects.result;
}

/* Commit all commands, including those that the leader proposes in response. */
static void commit(void)
{
    for (unsigned i = 0; i < 4; i++) {
        (void)rig_flush(&rig);
        rig_ack_all(&rig, 2);
    }
    rig_forget(&rig);
}

/* Advance the cluster time alone, so that no Raft timeout fires, and then start a search. */
static void pass(uint64_t ms)
{
    rig.r->lead.base_stamp_ns += ms * RIG_MS;
    rig.r->lead.lapsed_search_ns = 0;
}

static int setup(void **state)
{
    (void)state;
    rig_open(&rig, &(struct rig_stored){.term = 1, .n_voters = 3, .has_pipeline = true});
    rig_ready(&rig);
    struct lock_command level = {
        .op = LOCK_OP_LEVEL, .level = LEVEL_NEWEST, .limits = lock_limits_default()};
    level.limits.holds_max = level.limits.directories_max = QUOTA;
    (void)step(&level);
    rig.r->config.limits = level.limits;
    commit();
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    rig_close(&rig);
    return 0;
}

/* Open a session in which a user has `n` locks, named `prefix` and a number. */
static uint64_t open_session(enum client_kind kind, uint32_t uid, const char *prefix, unsigned n)
{
    struct lock_command c = {.op = LOCK_OP_SESSION_OPEN, .ttl_ms = TTL_MS, .agent = SALT};
    c.host = bytes_str("web1");
    c.uid = c.pid = kind == JOB ? uid : 0;
    uint64_t id = step(&c).session_id;
    for (unsigned i = 1; i <= n; i++) {
        char path[64];
        (void)snprintf(path, sizeof path, "%s%u", prefix, i);
        c = (struct lock_command){.op = LOCK_OP_ACQUIRE, .session_id = id, .seq = i, .uid = uid};
        c.flags = LOCK_F_PARENTS;
        c.mode = LOCK_EXCLUSIVE;
        c.end = LOCK_RANGE_END;
        c.owner = bytes_str("owner");
        c.paths[c.n_paths++] = bytes_str(path);
        (void)step(&c);
    }
    return id;
}

static bool exists_after(uint64_t ms, uint64_t id)
{
    struct lock_session_view s;
    pass(ms);
    commit();
    return lock_find_session(rig.r->table, id, &s);
}

TEST(test_session_is_closed_after_a_day, setup, teardown)
{
    uint64_t mount = open_session(MOUNT, 1000, "a", 1), job = open_session(JOB, 1001, "b", 1);
    assert_true(exists_after(DAY_MS - MINUTE_MS, mount));
    assert_true(exists_after(0, job));
    assert_false(exists_after(2 * MINUTE_MS, mount));
    assert_false(exists_after(0, job));
}

TEST(test_job_is_closed_promptly_only_if_its_user_is_near_a_quota, setup, teardown)
{
    uint64_t locks = open_session(JOB, 1000, "a", QUOTA / 2);
    uint64_t directories = open_session(JOB, 1001, "b/2/3/4/5/", 1);
    uint64_t modest = open_session(JOB, 1002, "c", QUOTA / 2 - 1);
    assert_true(exists_after(0, locks));
    assert_false(exists_after(TTL_MS, locks));
    assert_false(exists_after(0, directories));
    assert_true(exists_after(2 * MINUTE_MS, modest));
    assert_int_equal(lock_quota(rig.r->table, LOCK_RESOURCE_DIRECTORIES).n_users, 0);
}

TEST(test_mount_near_a_quota_has_a_minute_to_resume, setup, teardown)
{
    uint64_t id = open_session(MOUNT, 1000, "a", QUOTA);
    assert_true(exists_after(MINUTE_MS - 1000, id));
    assert_false(exists_after(2000, id));
}

TEST(test_job_is_closed_promptly_if_the_table_is_nearly_full, setup, teardown)
{
    uint64_t id = open_session(JOB, 1000, "a", 1);
    assert_true(exists_after(TTL_MS, id));
    struct lock_command level = {
        .op = LOCK_OP_LEVEL, .level = LEVEL_NEWEST, .limits = rig.r->config.limits};
    level.limits.sessions_max = 4;
    (void)step(&level);
    rig.r->config.limits = level.limits;
    (void)open_session(MOUNT, 0, "", 0);
    (void)open_session(MOUNT, 0, "", 0);
    assert_false(exists_after(0, id));
}

TEST(test_search_continues_beyond_sessions_that_stay, setup, teardown)
{
    char prefix[32];
    for (unsigned i = 0; i < 9000; i++) {
        (void)snprintf(prefix, sizeof prefix, "modest-%u-", i);
        (void)open_session(JOB, 2000 + i, prefix, 1);
    }
    uint64_t id = open_session(JOB, 1000, "a", QUOTA);
    for (unsigned i = 0; i < 50; i++)
        (void)exists_after(TTL_MS, id);
    assert_false(exists_after(0, id));
    assert_int_equal(lock_counts(rig.r->table).lapsed, 9000);
}

/* Let a session become stale while `resume` is queued or, if `is_logged`, uncommitted. */
static void check_resume_wins(Hf__Command *resume, uint64_t id, bool is_logged)
{
    struct lock_session_view s;
    struct buf packed = BUF_INIT;
    assert_true(exists_after(DAY_MS - 1000, id));
    pack_add(&packed, &resume->base);
    if (!is_logged)
        pass(2000);
    assert_int_equal(replica_submit(rig.r, rig.now_ns, 1, REPLICA_KEEPALIVE, buf_bytes(&packed)),
                     REPLICA_OK);
    if (is_logged) {
        (void)rig_flush(&rig);
        assert_int_equal(replica_view(rig.r).n_queued, 0);
        pass(2000);
    }
    buf_deinit(&packed);
    commit();
    assert_int_equal(rig.commands[rig.n_commands - 1].code, LOCK_OK);
    assert_true(lock_find_session(rig.r->table, id, &s));
    assert_int_equal(s.n_holds, 1);
}

static void check_keepalive_wins(bool is_logged)
{
    Hf__Command c = HF__COMMAND__INIT;
    c.op = LOCK_OP_SESSION_KEEPALIVE;
    c.session_id = open_session(MOUNT, 1000, "a", 1);
    check_resume_wins(&c, c.session_id, is_logged);
}

TEST(test_queued_keepalive_prevents_the_close, setup, teardown)
{
    check_keepalive_wins(false);
}

TEST(test_uncommitted_keepalive_prevents_the_close, setup, teardown)
{
    check_keepalive_wins(true);
}

TEST(test_retry_of_the_open_prevents_the_close, setup, teardown)
{
    Hf__Command c = HF__COMMAND__INIT;
    c.op = LOCK_OP_SESSION_OPEN;
    c.ttl_ms = TTL_MS;
    c.agent = SALT;
    c.uid = c.pid = 1000;
    c.host = pack_binary(bytes_str("web1"));
    c.owner = pack_binary(bytes_str("owner"));
    c.session_number = lock_next_session_number(rig.r->table);
    check_resume_wins(&c, open_session(JOB, 1000, "a", 1), false);
}
