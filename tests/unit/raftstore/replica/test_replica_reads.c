/* Tests the replica's reads on a follower and without a quorum. */

#include "raftstore/wire/frame.h"
#include "tests/unit/raftstore/replica/test_replica_rig.h"
#include "tests/unit/support/test.h"

static struct rig rig;

static const struct rig_stored three = {.term = 1, .n_voters = 3};

TEST(test_follower_read_waits_for_the_read_index)
{
    Hf__Entry entries[2] = {rig_entry(2), rig_entry(2)};
    Hf__PeerFrame f = HF__PEER_FRAME__INIT;
    Hf__ReadIndexResult m = HF__READ_INDEX_RESULT__INIT;
    rig_open(&rig, &three);
    assert_int_equal(replica_read(rig.r, rig.now_ns, 5, rig.now_ns + 100 * RIG_MS), REPLICA_OK);
    (void)rig_flush(&rig);
    assert_int_equal(rig_count(&rig, HF__PEER_FRAME__BODY_READ_INDEX), 0); /* No leader yet. */
    rig_append(&rig, 2, 2, 1, 1, 1, entries, 2);
    (void)rig_flush(&rig);
    const Hf__PeerFrame *ask = rig_last(&rig, 2, HF__PEER_FRAME__BODY_READ_INDEX);
    assert_non_null(ask);
    f.body_case = HF__PEER_FRAME__BODY_READ_INDEX_RESULT;
    f.read_index_result = &m;
    m.nonce = ask->read_index->nonce;
    m.ok = true;
    m.index = 3;
    replica_receive(rig.r, rig.now_ns, 3, &f); /* The request did not go to node 3. */
    replica_receive(rig.r, rig.now_ns, 2, &f);
    assert_int_equal(rig.n_reads, 0); /* Not yet applied. */
    rig_append(&rig, 2, 2, 3, 2, 3, NULL, 0);
    assert_int_equal(rig.n_reads, 1);
    assert_int_equal(rig.reads[0].status, REPLICA_OK);
    rig_close(&rig);
}

/* A response to the first request is valid even if it arrives after the retry. */
TEST(test_read_index_response_is_accepted_after_a_retry)
{
    Hf__Entry entries[1] = {rig_entry(2)};
    Hf__PeerFrame f = HF__PEER_FRAME__INIT;
    Hf__ReadIndexResult m = HF__READ_INDEX_RESULT__INIT;
    rig_open(&rig, &three);
    assert_int_equal(replica_read(rig.r, rig.now_ns, 5, rig.now_ns + 400 * RIG_MS), REPLICA_OK);
    rig_append(&rig, 2, 2, 1, 1, 1, entries, 1);
    (void)rig_flush(&rig);
    const Hf__PeerFrame *ask = rig_last(&rig, 2, HF__PEER_FRAME__BODY_READ_INDEX);
    assert_non_null(ask);
    m.nonce = ask->read_index->nonce;
    rig_pass(&rig, 130);
    /* The request was retried. */
    assert_true(rig_count(&rig, HF__PEER_FRAME__BODY_READ_INDEX) > 1);
    f.body_case = HF__PEER_FRAME__BODY_READ_INDEX_RESULT;
    f.read_index_result = &m;
    m.ok = true;
    m.index = 1;
    replica_receive(rig.r, rig.now_ns, 2, &f);
    assert_int_equal(rig.n_reads, 1);
    assert_int_equal(rig.reads[0].status, REPLICA_OK);
    rig_close(&rig);
}

TEST(test_read_without_quorum_times_out)
{
    rig_open(&rig, &three);
    assert_int_equal(replica_read(rig.r, rig.now_ns, 5, rig.now_ns + 100 * RIG_MS), REPLICA_OK);
    rig_pass(&rig, 99);
    assert_int_equal(rig.n_reads, 0);
    rig_pass(&rig, 2);
    assert_int_equal(rig.n_reads, 1);
    assert_int_equal(rig.reads[0].status, REPLICA_NO_QUORUM);
    rig_close(&rig);
}
