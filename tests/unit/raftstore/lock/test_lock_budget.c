/* The quotas that a leader derives from the free memory and the totals (lock/api/budget.c). */
#include "tests/unit/raftstore/lock/lock_script.h"

#include "raftstore/lock/view.h"
#include "tests/unit/support/test.h"

#include <inttypes.h>
#include <stdio.h>

#define MIB      (UINT64_C(1) << 20)
#define RESERVED 100u /* The quota that the reserve guarantees. */

/* A lock table with a leader that derives the quotas before each command. */
struct cluster {
    struct lock_table *t;
    struct lock_limits configured;
    uint64_t budget_bytes;
    uint64_t n_names;
};

static const struct lock_command lease = {
    .op = LOCK_OP_ACQUIRE, .mode = LOCK_EXCLUSIVE, .end = LOCK_RANGE_END, .ttl_ms = 900000};
static const struct lock_command directory = {.op = LOCK_OP_MKDIR};
static const struct lock_command file = {.op = LOCK_OP_WRITE, .flags = LOCK_F_MAKE};

static struct lock_result step(struct cluster *c, struct lock_command command)
{
    struct lock_effects effects;
    command.session_id = 1;
    command.ack_seq = lock_counts(c->t).index;
    command.seq = command.ack_seq + 1;
    lock_step(c->t, command.seq, &command, &effects);
    return effects.result;
}

static void derive_quotas(struct cluster *c)
{
    struct lock_limits limits = lock_limits_within(c->t, &c->configured, c->budget_bytes);
    (void)step(c, (struct lock_command){
                      .op = LOCK_OP_LEVEL, .level = LOCK_LEVEL_FAIRNESS, .limits = limits});
}

static struct cluster cluster_open(uint64_t budget_bytes)
{
    struct cluster c = {lock_table_new(), lock_limits_default(), budget_bytes, 0};
    derive_quotas(&c);
    (void)step(&c, (struct lock_command){
                       .op = LOCK_OP_SESSION_OPEN, .ttl_ms = 900000, .host = bytes_str("a")});
    return c;
}

static void cluster_close(struct cluster *c)
{
    assert_null(lock_check(c->t));
    lock_table_free(c->t);
}

static enum lock_code
send_as(struct cluster *c, unsigned uid, struct lock_command command, uint64_t name)
{
    char path[24], owner[24];
    (void)snprintf(path, sizeof path, "%" PRIu64, name);
    (void)snprintf(owner, sizeof owner, "%u", uid);
    if (command.wait_ms != 0)
        (void)snprintf(owner, sizeof owner, "waiter-%" PRIu64, c->n_names);
    command.paths[0] = bytes_str(path);
    command.n_paths = 1;
    command.owner = bytes_str(owner);
    command.uid = uid;
    derive_quotas(c);
    return step(c, command).code;
}

/* Repeat a command until it is refused or `n_max` have succeeded, and return their number.  A
 * command that waits is for the first name, and any other is for a new one. */
static unsigned leak(struct cluster *c, unsigned uid, struct lock_command command, unsigned n_max)
{
    for (unsigned n = 0; n < n_max; n++) {
        c->n_names++;
        enum lock_code code = send_as(c, uid, command, command.wait_ms != 0 ? 1 : c->n_names);
        if (code == LOCK_LIMIT)
            return n;
        assert_int_equal(code, command.wait_ms != 0 ? LOCK_QUEUED : LOCK_OK);
    }
    return n_max;
}

static bool is_by_memory(const struct cluster *c, enum lock_resource resource)
{
    return lock_quota_is_by_memory(c->t, &c->configured, resource, c->budget_bytes);
}

TEST(test_ample_memory_keeps_the_configured_quotas)
{
    struct cluster c = cluster_open(UINT64_MAX);
    assert_int_equal(leak(&c, 1, lease, 1000), 1000);
    struct lock_limits limits = lock_configured_limits(c.t);
    assert_memory_equal(&limits, &c.configured, sizeof limits);
    assert_false(is_by_memory(&c, LOCK_RESOURCE_HOLDS));
    cluster_close(&c);
}

TEST(test_one_user_stops_at_three_quarters_of_the_budget)
{
    static const char text[LOCK_FILE_BYTES_MAX];
    struct lock_command large_file = file;
    large_file.note = bytes_of(text, sizeof text);
    const struct lock_command commands[] = {lease, directory, file, large_file};
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        struct cluster c = cluster_open(4 * MIB);
        assert_uint_in_range(leak(&c, 1, commands[i], 20000), 1, 19999);
        assert_uint_in_range(lock_table_bytes(c.t), 3 * MIB - MIB / 8, 3 * MIB + MIB / 8);
        assert_true(is_by_memory(&c, LOCK_RESOURCE_HOLDS));
        assert_false(is_by_memory(&c, LOCK_RESOURCE_SESSIONS));
        cluster_close(&c);
    }
}

TEST(test_low_configured_quota_is_not_blamed_on_memory)
{
    struct cluster c = cluster_open(4 * MIB);
    c.configured.holds_max = 10;
    assert_int_equal(leak(&c, 1, lease, 11), 10);
    assert_false(is_by_memory(&c, LOCK_RESOURCE_HOLDS));
    cluster_close(&c);
}

TEST(test_new_user_is_served_after_ten_leaks)
{
    struct cluster c = cluster_open(8 * MIB);
    for (unsigned uid = 1; uid <= 10; uid++)
        assert_uint_in_range(leak(&c, uid, lease, 30000), RESERVED, 29999);
    assert_true(lock_table_bytes(c.t) > c.budget_bytes);
    assert_int_equal(leak(&c, 11, lease, 1000), RESERVED);
    assert_int_equal(leak(&c, 11, file, 1000), RESERVED);
    assert_int_equal(leak(&c, 11, directory, 1000), RESERVED);
    cluster_close(&c);
}

TEST(test_table_above_its_budget_refuses_only_large_users)
{
    struct cluster c = cluster_open(UINT64_MAX);
    for (unsigned uid = 1; uid <= 50; uid++)
        assert_int_equal(leak(&c, uid, lease, 200), 200);
    c.budget_bytes = MIB;
    assert_int_equal(leak(&c, 1, lease, 1), 0);
    assert_int_equal(leak(&c, 51, lease, 1000), RESERVED);

    struct lock_command renew = {.op = LOCK_OP_RENEW, .ttl_ms = 900000, .note = bytes_str("new")};
    struct lock_command release = {.op = LOCK_OP_RELEASE, .end = LOCK_RANGE_END};
    assert_int_equal(send_as(&c, 1, renew, 1), LOCK_OK);
    assert_int_equal(send_as(&c, 1, lease, 1), LOCK_OK);
    assert_int_equal(send_as(&c, 1, release, 1), LOCK_OK);
    cluster_close(&c);
}

TEST(test_reserve_is_an_eighth_of_the_budget)
{
    struct cluster c = cluster_open(2 * MIB);
    for (unsigned uid = 1; uid <= 100; uid++)
        (void)leak(&c, uid, lease, 10000);
    assert_int_equal(leak(&c, 101, lease, 1), 0);
    assert_uint_in_range(lock_table_bytes(c.t), 2 * MIB, 2 * MIB + 2 * MIB / 8);
    cluster_close(&c);
}

TEST(test_leaks_do_not_fill_a_total)
{
    struct cluster c = cluster_open(UINT64_MAX);
    assert_int_equal(leak(&c, 1, file, 70000), c.configured.files_max);
    for (unsigned uid = 2; uid <= 10; uid++)
        (void)leak(&c, uid, file, 70000);
    assert_int_equal(leak(&c, 11, file, 1000), RESERVED);
    assert_false(is_by_memory(&c, LOCK_RESOURCE_FILES));
    cluster_close(&c);
}

TEST(test_leaks_do_not_fill_the_limit_on_waiters)
{
    struct cluster c = cluster_open(UINT64_MAX);
    struct lock_command waiter = lease;
    waiter.wait_ms = 900000;
    c.configured.waiters_max = 4000;
    assert_int_equal(leak(&c, 1, lease, 1), 1);
    assert_uint_in_range(leak(&c, 2, waiter, 4000), 2800, 3000);
    assert_int_equal(leak(&c, 3, waiter, RESERVED), RESERVED);
    cluster_close(&c);
}

/* The total for files is four times the quota, but at least 262144. */
TEST(test_lowering_a_raised_quota_leaves_room_in_its_total)
{
    struct cluster c = cluster_open(UINT64_MAX);
    c.configured.files_max = 1000000;
    assert_int_equal(leak(&c, 1, file, 272000), 272000);
    c.budget_bytes = MIB;
    assert_int_equal(leak(&c, 1, file, 1), 0);
    assert_int_equal(leak(&c, 2, file, 100000), 272000 / 16);
    cluster_close(&c);
}
