/* Tests the arithmetic of the client's local deadlines, including edge cases. */

#include "raftstore/base/clock.h"
#include "raftstore/base/random.h"
#include "raftstore/client/deadline.h"
#include "tests/unit/support/test.h"

TEST(unknown_deadline_is_zero)
{
    struct deadline_pair p = {0};
    assert_int_equal(deadline_boot_ns(&p, 5), 0);
    deadline_learn(&p, 100, 0); /* A response without a timestamp is ignored. */
    assert_int_equal(deadline_boot_ns(&p, 5), 0);
    deadline_learn(&p, 100, 7);
    assert_int_equal(deadline_boot_ns(&p, 0), 0);
}

TEST(allowance_is_a_128th_and_5_ms)
{
    struct deadline_pair p = {1000 * NS_PER_S, 50 * NS_PER_S};
    uint64_t span = 128 * NS_PER_S;
    uint64_t d = deadline_boot_ns(&p, p.stamp_ns + span);
    assert_uint_in_range(d, 1127 * NS_PER_S - 5 * NS_PER_MS - 1, 1127 * NS_PER_S - 5 * NS_PER_MS);
}

TEST(extreme_values_saturate)
{
    struct deadline_pair p = {1000, 500};
    assert_int_equal(deadline_boot_ns(&p, 500), 1); /* Already expired at the timestamp. */
    assert_int_equal(deadline_boot_ns(&p, 499), 1);
    assert_int_equal(deadline_boot_ns(&p, 501), 1); /* Less than the allowance. */
    p = (struct deadline_pair){UINT64_MAX - 10, 500};
    assert_true(deadline_boot_ns(&p, UINT64_MAX) <= UINT64_MAX - UINT64_MAX / 256);
}

TEST(clock_pair_with_the_latest_deadline_is_kept)
{
    struct random r = {42};
    for (int round = 0; round < 1000; round++) {
        struct deadline_pair best = {0}, all[8];
        for (int i = 0; i < 8; i++) {
            all[i].sent_boot_ns = 1 + random_below(&r, 1000 * NS_PER_S);
            all[i].stamp_ns = 1 + random_below(&r, 1000 * NS_PER_S);
            deadline_learn(&best, all[i].sent_boot_ns, all[i].stamp_ns);
        }
        uint64_t d = 1001 * NS_PER_S + random_below(&r, 10000 * NS_PER_S);
        for (int i = 0; i < 8; i++)
            assert_true(deadline_boot_ns(&best, d) + 2 >= deadline_boot_ns(&all[i], d));
    }
}

TEST(grace_period_does_not_move_the_loss)
{
    struct deadline_pair pair = {100 * NS_PER_S, NS_PER_S};
    uint64_t plain = deadline_boot_ns(&pair, 11 * NS_PER_S);
    uint64_t end = deadline_boot_ns(&pair, 16 * NS_PER_S);
    assert_uint_in_range(deadline_before_grace(end, 5000), plain - 1, plain + 1);
    assert_int_equal(deadline_before_grace(end, 0), end);
    assert_int_equal(deadline_before_grace(0, 5000), 0);
    assert_int_equal(deadline_before_grace(NS_PER_S, 5000), 1);
}

TEST(grace_period_starts_at_the_deadline_at_the_latest)
{
    uint64_t end = 100 * NS_PER_S, lost = deadline_before_grace(end, 5000);
    assert_int_equal(deadline_after_grace(lost, 5000), end);
    assert_int_equal(deadline_grace_end(lost, lost + 60 * NS_PER_S, 5000),
                     deadline_grace_end(lost, lost, 5000));
    assert_int_equal(deadline_grace_end(lost, lost - NS_PER_S, 5000), end - NS_PER_S);
    assert_int_equal(deadline_grace_end(0, lost, 5000), end);
}

TEST(grace_period_leaves_time_to_kill_before_the_expiry)
{
    uint64_t end = 100 * NS_PER_S, lost = deadline_before_grace(end, 5000);
    assert_int_equal(deadline_grace_end(lost, lost, 5000), end - 250 * NS_PER_MS);
    assert_int_equal(deadline_grace_end(lost, lost - NS_PER_MS, 5000), end - 250 * NS_PER_MS);
    lost = deadline_before_grace(end, 1024);
    assert_int_equal(deadline_grace_end(lost, lost, 1024), end - 127 * NS_PER_MS);
    assert_int_equal(deadline_grace_end(end, end, 0), end);
}

TEST(killing_starts_earlier_only_for_many_processes)
{
    uint64_t end = 100 * NS_PER_S;
    assert_int_equal(deadline_kill_start(end, 0), end);
    assert_int_equal(deadline_kill_start(end, 250), end);
    assert_int_equal(deadline_kill_start(end, 2250), end - NS_PER_S);
    assert_int_equal(deadline_kill_start(NS_PER_S, 2250), 1);
    assert_int_equal(deadline_kill_start(0, 2250), 0);
}

TEST(count_is_repeated_sooner_as_the_kill_approaches)
{
    uint64_t kill = 100 * NS_PER_S;
    assert_int_equal(deadline_recount_ns(kill, kill - 8 * NS_PER_S), NS_PER_S);
    assert_int_equal(deadline_recount_ns(kill, kill - 400 * NS_PER_MS), 50 * NS_PER_MS);
    assert_int_equal(deadline_recount_ns(kill, kill - NS_PER_MS), 20 * NS_PER_MS);
    assert_int_equal(deadline_recount_ns(kill, kill + NS_PER_S), 20 * NS_PER_MS);
}
