/* Tests that the leader fits the replicated quotas to the memory of the voters. */

#include "raftstore/lock/view.h"
#include "tests/unit/raftstore/replica/test_replica_rig.h"
#include "tests/unit/support/test.h"

#define MIB (UINT64_C(1) << 20)

static struct rig rig;

static void pass_and_ack(unsigned ms)
{
    for (unsigned i = 0; i < ms; i++) {
        rig_pass(&rig, 1);
        rig_ack_all(&rig, 2);
        rig_ack_all(&rig, 3);
        rig_forget(&rig);
    }
}

static void report_memory(uint64_t id, uint64_t bytes)
{
    struct replica_member_level report = {
        .known = true, .newest = LOCK_LEVEL_FAIRNESS, .memory_bytes = bytes};
    replica_member_level(rig.r, rig.now_ns, id, &report);
    pass_and_ack(10);
}

/* Lead voters 1 to 3 and standby 4, whose memory is unknown. */
static int setup(void **state)
{
    (void)state;
    rig_open(&rig, &(struct rig_stored){
                       .n_voters = 3, .n_standbys = 1, .level_newest = LOCK_LEVEL_FAIRNESS});
    rig_ready(&rig);
    for (uint64_t id = 2; id <= 4; id++)
        report_memory(id, 0);
    assert_int_equal(lock_level(replica_table(rig.r)), LOCK_LEVEL_FAIRNESS);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    rig_close(&rig);
    return 0;
}

static uint64_t holds_quota(void)
{
    return lock_quota(replica_table(rig.r), LOCK_RESOURCE_HOLDS).quota;
}

TEST(test_smallest_voter_decides_the_quota, setup, teardown)
{
    report_memory(4, 64 * MIB);
    assert_int_equal(holds_quota(), lock_limits_default().holds_max);
    assert_false(replica_quota_is_by_memory(rig.r, LOCK_RESOURCE_HOLDS));
    report_memory(2, 2048 * MIB);
    assert_int_equal(replica_budget_bytes(rig.r), (2048 - 384) * MIB / 3);
    assert_uint_in_range(holds_quota(), 1200000, 1500000);
    report_memory(3, 256 * MIB);
    assert_int_equal(replica_budget_bytes(rig.r), 128 * MIB / 3);
    assert_uint_in_range(holds_quota(), 90000, 120000);
    assert_true(replica_quota_is_by_memory(rig.r, LOCK_RESOURCE_HOLDS));
}

TEST(test_small_change_costs_no_log_entry, setup, teardown)
{
    report_memory(2, 256 * MIB);
    uint64_t index = replica_view(rig.r).last_index;
    report_memory(2, 250 * MIB);
    report_memory(2, 262 * MIB);
    pass_and_ack(1100);
    assert_int_equal(replica_view(rig.r).last_index, index);
}

TEST(test_quota_rises_at_most_once_a_second, setup, teardown)
{
    report_memory(2, 256 * MIB);
    uint64_t low = holds_quota();
    report_memory(2, 65536 * MIB);
    assert_int_equal(holds_quota(), low);
    pass_and_ack(1000);
    assert_int_equal(holds_quota(), lock_limits_default().holds_max);
}
