/* Tests the replica's commands: their order, cluster time, batches and stalls. */
#include <stdlib.h>

#include "raftstore/wire/frame.h"
#include "tests/unit/raftstore/replica/test_replica_rig.h"
#include "tests/unit/support/test.h"

static struct rig rig;

static const struct rig_stored three = {.term = 1, .n_voters = 3};

/* ---- Leadership and time ----------------------------------------------------------------- */

TEST(test_pending_commands_fail_when_leadership_is_lost)
{
    rig_open(&rig, &three);
    rig_ready(&rig);
    assert_int_equal(rig_submit(&rig, 1), REPLICA_OK);
    (void)rig_flush(&rig);
    assert_int_equal(rig_submit(&rig, 2), REPLICA_OK);
    rig_append_result(&rig, 2, replica_view(rig.r).term + 5, 1, 0);
    assert_int_equal(rig.n_commands, 2);
    assert_int_equal(rig.commands[0].id, 1);
    assert_int_equal(rig.commands[0].status, REPLICA_UNKNOWN);
    assert_int_equal(rig.commands[1].id, 2);
    assert_int_equal(rig.commands[1].status, REPLICA_NOT_LEADER);
    rig_close(&rig);
}

/* Submit `n` commands in one loop iteration.  Return: the number of entries in flight. */
static size_t submit_commands(unsigned n)
{
    for (unsigned i = 1; i <= n; i++)
        assert_int_equal(rig_submit(&rig, i), REPLICA_OK);
    (void)rig_flush(&rig);
    return rig.r->inflight.n;
}

TEST(test_small_entry_waits_for_a_larger_predecessor)
{
    rig_open(&rig, &three);
    rig_ready(&rig);
    rig.r->config.entries_inflight_max = 2;
    assert_int_equal(submit_commands(3), 1);
    assert_int_equal(submit_commands(2), 1);
    rig_ack_all(&rig, 2);
    assert_int_equal(submit_commands(0), 1);
    assert_int_equal(rig.n_commands, 3);
    assert_int_equal(rig.r->queue.n, 0);
    assert_int_equal(submit_commands(1), 1);
    assert_int_equal(submit_commands(1), 2);
    assert_int_equal(submit_commands(4), 2);
    rig_close(&rig);
}

TEST(test_expensive_commands_are_applied_over_several_turns)
{
    /* A packed RENAME of "a", which may be a directory, and so takes half the work of a turn. */
    static const uint8_t rename[] = {0x08, LOCK_OP_RENAME, 0x32, 1, 'a'};
    enum { N = 6 };
    rig_open(&rig, &three);
    rig_ready(&rig);
    rig.r->config.entries_inflight_max = N;
    for (unsigned id = 1; id <= N; id++)
        assert_int_equal(replica_submit(rig.r, rig.now_ns, id, REPLICA_ORDINARY,
                                        bytes_of(rename, sizeof rename)),
                         REPLICA_OK);
    assert_int_equal(submit_commands(0), N);
    rig_append_result(&rig, 2, replica_view(rig.r).term, 0, replica_view(rig.r).last_index);
    for (unsigned n_done = 2; n_done <= N; n_done += 2) {
        uint64_t wake_ns = rig_flush(&rig);
        assert_int_equal(rig.n_commands, n_done);
        assert_int_equal(wake_ns <= rig.now_ns, n_done < N);
    }
    rig_close(&rig);
}

/* Cluster time pauses without a leader and resumes from the newest timestamp in the log. */
TEST(test_cluster_time_pauses_without_a_leader)
{
    rig_open(&rig, &three);
    rig_ready(&rig);
    rig.now_ns += 500 * RIG_MS;
    assert_int_equal(rig_submit(&rig, 1), REPLICA_OK);
    (void)rig_flush(&rig);
    rig_ack_all(&rig, 2);
    uint64_t stamp_ns = rig.commands[0].stamp_ns;
    assert_uint_in_range(stamp_ns, 500 * RIG_MS, 510 * RIG_MS);
    rig_append_result(&rig, 2, replica_view(rig.r).term + 1, 1, 0); /* Deposed. */
    rig.now_ns += 1000000 * RIG_MS;
    assert_uint_in_range(replica_cluster_now_ns(rig.r, rig.now_ns), stamp_ns,
                         stamp_ns + 10 * RIG_MS);
    rig_ready(&rig);
    assert_uint_in_range(replica_cluster_now_ns(rig.r, rig.now_ns), stamp_ns,
                         stamp_ns + 20 * RIG_MS);
    rig_close(&rig);
}

/* A deadline that has passed is expired by a tick, once. */
TEST(test_due_deadline_causes_exactly_one_tick)
{
    Hf__Command m = HF__COMMAND__INIT;
    struct buf packed = BUF_INIT;
    rig_open(&rig, &three);
    rig_ready(&rig);
    m.op = LOCK_OP_SESSION_OPEN;
    m.ttl_ms = 40;
    pack_add(&packed, &m.base);
    assert_int_equal(replica_submit(rig.r, rig.now_ns, 1, REPLICA_ORDINARY, buf_bytes(&packed)),
                     REPLICA_OK);
    buf_deinit(&packed);
    (void)rig_flush(&rig);
    rig_ack_all(&rig, 2);
    uint64_t last = replica_view(rig.r).last_index;
    unsigned effects = rig.n_effects;
    for (unsigned i = 0; i < 100; i++) {
        rig_pass(&rig, 1);
        rig_ack_all(&rig, 2);
    }
    assert_int_equal(replica_view(rig.r).last_index, last + 1);
    assert_true(rig.n_effects > effects);
    assert_int_equal(rig.n_commands, 1); /* A tick has no client to respond to. */
    rig_close(&rig);
}

/* ---- Applying ---------------------------------------------------------------------------- */

/* Receive committed entries up to `index` from the leader, node 2. */
static void follow_to(uint64_t index)
{
    Hf__Entry entries[8];
    uint64_t last = replica_view(rig.r).last_index;
    for (unsigned i = 0; i < 8; i++)
        entries[i] = rig_entry(2);
    rig_append(&rig, 2, 2, last, last == 1 ? 1 : 2, index, entries, (unsigned)(index - last));
    rig_append(&rig, 2, 2, index, 2, index, NULL, 0);
    assert_int_equal(replica_view(rig.r).commit_index, index);
}

TEST(test_follower_applies_entries_in_batches)
{
    rig_open(&rig, &three);
    follow_to(2); /* Includes the configuration, which is applied immediately. */
    assert_int_equal(replica_view(rig.r).applied_index, 2);
    rig.unwatched = true;
    follow_to(3);
    follow_to(5);
    assert_int_equal(replica_view(rig.r).applied_index, 2);
    assert_true(rig_flush(&rig) <= rig.now_ns + 10 * RIG_MS); /* The replica requests a wakeup. */
    rig_pass(&rig, 10);
    assert_int_equal(replica_view(rig.r).applied_index, 5);
    /* Cluster time advances while entries wait to be applied. Their timestamps are 0. */
    assert_int_equal(replica_cluster_now_ns(rig.r, rig.now_ns), 10 * RIG_MS);

    follow_to(6);
    assert_int_equal(replica_view(rig.r).applied_index, 5);
    rig.unwatched = false; /* A client subscribes. */
    (void)rig_flush(&rig);
    assert_int_equal(replica_view(rig.r).applied_index, 6);
    rig.unwatched = true;

    follow_to(7);
    struct bytes conf = rig_configuration(3, 1);
    Hf__Entry change = rig_change(2, conf);
    rig_append(&rig, 2, 2, 7, 2, 7, &change, 1);
    assert_int_equal(replica_view(rig.r).applied_index, 6);
    rig_append(&rig, 2, 2, 8, 2, 8, NULL, 0);
    assert_int_equal(replica_view(rig.r).applied_index, 8); /* The core has to know it. */
    free((void *)(uintptr_t)conf.data);
    rig_close(&rig);
}

TEST(test_apply_batching_does_not_delay_a_read)
{
    Hf__PeerFrame f = HF__PEER_FRAME__INIT;
    Hf__ReadIndexResult m = HF__READ_INDEX_RESULT__INIT;
    rig_open(&rig, &three);
    follow_to(2);
    rig.unwatched = true;
    follow_to(4);
    assert_int_equal(replica_view(rig.r).applied_index, 2);
    assert_int_equal(replica_read(rig.r, rig.now_ns, 5, rig.now_ns + 100 * RIG_MS), REPLICA_OK);
    (void)rig_flush(&rig);
    m.nonce = rig_last(&rig, 2, HF__PEER_FRAME__BODY_READ_INDEX)->read_index->nonce;
    m.ok = true;
    m.index = 4;
    f.body_case = HF__PEER_FRAME__BODY_READ_INDEX_RESULT;
    f.read_index_result = &m;
    replica_receive(rig.r, rig.now_ns, 2, &f);
    assert_int_equal(replica_view(rig.r).applied_index, 4);
    assert_int_equal(rig.n_reads, 1);
    assert_int_equal(rig.reads[0].status, REPLICA_OK);
    rig_close(&rig);
}

/* ---- Stalls ------------------------------------------------------------------------------ */

/* A node that stalled for longer than its election timeout may have unread heartbeats. */
TEST(test_stalled_node_reads_its_input_before_campaigning)
{
    rig_open(&rig, &three);
    follow_to(2);
    uint64_t heard_ns = rig.now_ns;
    (void)rig_flush(&rig);
    for (unsigned i = 0; i < 3; i++) {
        rig.now_ns += 10000 * RIG_MS;
        rig_forget(&rig);
        /* The replica requests another flush immediately. */
        assert_true(replica_flush(rig.r, rig.now_ns, heard_ns) <= rig.now_ns);
        assert_int_equal(rig_count(&rig, HF__PEER_FRAME__BODY_REQUEST_VOTE), 0);
        heard_ns = rig.now_ns;
        if (i < 2)
            rig_append(&rig, 2, 2, 2, 2, 2, NULL, 0);
        (void)replica_flush(rig.r, rig.now_ns, heard_ns);
        assert_int_equal(rig_count(&rig, HF__PEER_FRAME__BODY_REQUEST_VOTE), i < 2 ? 0 : 2);
    }
    rig_close(&rig);
}

TEST(test_follower_responds_while_its_disk_stalls)
{
    Hf__Entry entry = rig_entry(2);
    rig_open(&rig, &three);
    follow_to(2);
    rig.hold_writes = true;
    rig_append(&rig, 2, 2, 2, 2, 2, &entry, 1);
    rig_forget(&rig);
    for (uint64_t last = 3; last < 100; last++) {
        rig_pass(&rig, 5);
        rig_append(&rig, 2, 2, last, 2, 2, &entry, 1);
    }
    assert_uint_in_range(rig_count(&rig, HF__PEER_FRAME__BODY_APPEND_ENTRIES_RESULT), 2, 50);
    const Hf__PeerFrame *response = rig_last(&rig, 2, HF__PEER_FRAME__BODY_APPEND_ENTRIES_RESULT);
    assert_int_equal(response->append_entries_result->rejected, 0);
    assert_int_equal(response->append_entries_result->last_log_index,
                     2); /* No later entry is durable. */
    rig_close(&rig);
}

/* ---- Long logs --------------------------------------------------------------------------- */

/* Give a follower `n` entries with one command each, behind entry 1 and not yet committed. */
static void receive_long_log(unsigned n)
{
    Hf__Entry entries[64];
    for (unsigned i = 0; i < 64; i++)
        entries[i] = rig_entry(2);
    for (unsigned last = 1; last <= n; last += 64)
        rig_append(&rig, 2, 2, last, last == 1 ? 1 : 2, 1, entries, 64);
    (void)rig_flush(&rig);
}

TEST(test_long_log_is_applied_over_several_turns)
{
    enum { TURNS = 3, LAST = 1 + TURNS * REPLICA_APPLY_WORK };
    rig_open(&rig, &three);
    rig.unwatched = true;
    rig.r->config.snapshot_log_entries = 100;
    receive_long_log(LAST - 1);
    for (unsigned turn = 1; turn <= TURNS; turn++) {
        rig_append(&rig, 2, 2, LAST, 2, LAST, NULL, 0);
        uint64_t wake_ns = rig_flush(&rig);
        assert_int_equal(replica_view(rig.r).applied_index, 1 + turn * REPLICA_APPLY_WORK);
        assert_int_equal(wake_ns <= rig.now_ns, turn < TURNS);
        assert_int_equal(rig.n_snapshots, turn == TURNS);
    }
    rig_close(&rig);
}

TEST(test_configuration_after_long_log_is_applied_immediately)
{
    enum { LAST = 1 + 2 * REPLICA_APPLY_WORK };
    rig_open(&rig, &three);
    receive_long_log(LAST - 1);
    struct bytes conf = rig_configuration(3, 1);
    Hf__Entry change = rig_change(2, conf);
    rig_append(&rig, 2, 2, LAST, 2, 1, &change, 1);
    rig_append(&rig, 2, 2, LAST + 1, 2, LAST + 1, NULL, 0);
    assert_int_equal(replica_view(rig.r).applied_index, LAST + 1);
    free((void *)(uintptr_t)conf.data);
    rig_close(&rig);
}
