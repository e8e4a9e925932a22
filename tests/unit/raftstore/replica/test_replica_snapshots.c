/* Tests the replica's snapshots and the compaction of its log. */

#include "raftstore/wire/frame.h"
#include "tests/unit/raftstore/replica/test_replica_rig.h"
#include "tests/unit/support/test.h"

static struct rig rig;

static const struct rig_stored three = {.term = 1, .n_voters = 3};

/* Commits `n` entries. */
static void commit_entries(uint64_t n)
{
    for (uint64_t id = 1; id <= n; id++) {
        assert_int_equal(rig_submit(&rig, id), REPLICA_OK);
        (void)rig_flush(&rig);
        rig_ack_all(&rig, 2);
    }
    (void)rig_flush(&rig);
}

TEST(test_many_locks_need_fewer_snapshots)
{
    const struct {
        unsigned n_locks;
        bool scales;
        unsigned n_snapshots;
    } cases[] = {{0, true, 1}, {20, true, 1}, {100, true, 0}, {100, false, 1}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        rig_open(&rig, &three);
        rig_ready(&rig);
        assert_true(rig.r->snapshot.scales); /* Scaling is the default. */
        rig.r->snapshot.scales = cases[i].scales;
        rig.r->config.snapshot_log_entries = 30;
        rig_hold_locks(rig.r->table, cases[i].n_locks);
        commit_entries(40);
        assert_int_equal(rig.n_snapshots, cases[i].n_snapshots);
        if (cases[i].n_snapshots == 0) {
            commit_entries(70);
            assert_int_equal(rig.n_snapshots, 1);
        }
        rig_close(&rig);
    }
}

TEST(test_snapshot_compacts_the_log)
{
    rig_open(&rig, &three);
    rig_ready(&rig);
    commit_entries(40);
    rig.r->config.trailing_entries = 10;
    replica_want_snapshot(rig.r);
    (void)rig_flush(&rig);
    assert_int_equal(rig.n_snapshots, 1);
    uint64_t index = rig.snapshot.index;
    assert_int_equal(index, replica_view(rig.r).applied_index);
    assert_int_equal(rig.snapshot.conf_index, 1);
    assert_int_equal(replica_view(rig.r).first_index, 1);
    replica_snapshot_taken(rig.r, rig.now_ns, index, true);
    assert_int_equal(replica_view(rig.r).snapshot_index, index);
    assert_int_equal(replica_view(rig.r).first_index, index - 10 + 1);
    assert_int_equal(rig.writes[rig.n_writes - 1].w.drop_to, index - 10);
    rig_close(&rig);
}

/* A follower that receives a snapshot over a slow link needs the log entries that follow it. */
TEST(test_log_is_kept_during_a_snapshot_transfer)
{
    rig_open(&rig, &three);
    rig_ready(&rig);
    commit_entries(40);
    rig.r->config.trailing_entries = 10;
    struct peer *p = replica_peer(rig.r, 3);
    p->inflight_snapshot_index = 15;
    p->snapshot_deadline_ns = rig.now_ns + 1000 * RIG_MS;
    replica_want_snapshot(rig.r);
    (void)rig_flush(&rig);
    replica_snapshot_taken(rig.r, rig.now_ns, rig.snapshot.index, true);
    assert_int_equal(replica_view(rig.r).first_index, 15); /* The next message needs its term. */
    rig_close(&rig);
}

TEST(test_follower_resumes_from_an_installed_snapshot)
{
    rig_open(&rig, &three);
    (void)rig_flush(&rig);
    assert_true(rig_image(&rig, 2, 5, 100, 4));
    rig_append(&rig, 2, 5, 100, 4, 100, NULL, 0);
    assert_int_equal(replica_view(rig.r).applied_index, 1); /* Nothing is applied meanwhile. */
    replica_snapshot_installed(rig.r, rig.now_ns, lock_table_new());
    struct replica_view v = replica_view(rig.r);
    assert_int_equal(v.applied_index, 100);
    assert_int_equal(v.first_index, 101);
    assert_int_equal(v.snapshot_index, 100);
    Hf__Entry e = rig_entry(5);
    rig_append(&rig, 2, 5, 100, 4, 101, &e, 1);
    assert_int_equal(replica_view(rig.r).applied_index, 101);
    assert_false(rig_image(&rig, 2, 5, 90, 4)); /* Older than the installed snapshot. */
    assert_string_equal(rig.fatal, "");
    rig_close(&rig);
}
