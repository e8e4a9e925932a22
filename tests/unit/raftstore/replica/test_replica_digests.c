/* Tests the replica's comparison of digests, which stops a node that has diverged. */

#include "raftstore/wire/frame.h"
#include "tests/unit/raftstore/replica/test_replica_rig.h"
#include "tests/unit/support/test.h"

static struct rig rig;

static const struct rig_stored three = {.term = 1, .n_voters = 3};

static void tell_digest(uint64_t from, Hf__Digest *m)
{
    Hf__PeerFrame f = HF__PEER_FRAME__INIT;
    f.body_case = HF__PEER_FRAME__BODY_DIGEST;
    f.digest = m;
    replica_receive(rig.r, rig.now_ns, from, &f);
}

/* Lead until the first digest is sent, and return it. */
static Hf__Digest lead_to_256(void)
{
    rig_open(&rig, &three);
    rig_ready(&rig);
    for (uint64_t id = 1; replica_view(rig.r).applied_index < 256; id++) {
        assert_int_equal(rig_submit(&rig, id), REPLICA_OK);
        (void)rig_flush(&rig);
        rig_ack_all(&rig, 2);
    }
    rig_pass(&rig, 1);
    const Hf__PeerFrame *sent = rig_last(&rig, 3, HF__PEER_FRAME__BODY_DIGEST);
    assert_non_null(sent);
    return *sent->digest;
}

TEST(test_leader_responds_once_to_a_burst_of_digests)
{
    Hf__Digest m = lead_to_256();
    rig_forget(&rig);
    for (unsigned i = 0; i < 3; i++) {
        tell_digest(3, &m);
        (void)rig_flush(&rig);
    }
    assert_int_equal(rig_count(&rig, HF__PEER_FRAME__BODY_DIGEST), 1);
    rig_close(&rig);
}

TEST(test_leader_stops_when_a_quorum_has_another_digest)
{
    Hf__Digest m = lead_to_256();
    tell_digest(3, &m);
    assert_string_equal(rig.fatal, "");
    m.lo ^= 1;
    tell_digest(3, &m); /* One mismatch does not show which node is wrong. */
    rig_pass(&rig, 10);
    tell_digest(3, &m);
    assert_string_equal(rig.fatal, "");
    tell_digest(2, &m); /* Both followers agree, so the leader is wrong. */
    assert_string_not_equal(rig.fatal, "");
    assert_int_equal(rig_submit(&rig, 1000), REPLICA_STOPPED);
    assert_true(rig_flush(&rig) == UINT64_MAX);
    rig_close(&rig);
}

/* Follow node 2 up to index 256 and return the digest. */
static struct lock_digest follow_to_256(void)
{
    Hf__Entry entries[51];
    rig_open(&rig, &three);
    for (unsigned i = 0; i < 51; i++)
        entries[i] = rig_entry(2);
    for (uint64_t prev = 1; prev < 256; prev += 51)
        rig_append(&rig, 2, 2, prev, prev == 1 ? 1 : 2, prev + 51, entries, 51);
    rig_append(&rig, 2, 2, 256, 2, 256, NULL, 0);
    assert_int_equal(replica_view(rig.r).applied_index, 256);
    return lock_digest(replica_table(rig.r));
}

static void hear_leader(unsigned ms)
{
    for (unsigned i = 0; i < ms; i += 50) {
        rig_pass(&rig, 50);
        if (rig.fatal[0] == '\0')
            rig_append(&rig, 2, 2, 256, 2, 256, NULL, 0);
    }
}

TEST(test_follower_stops_when_a_quorum_has_another_digest)
{
    Hf__Digest right = HF__DIGEST__INIT, wrong = HF__DIGEST__INIT;
    struct lock_digest d = follow_to_256();
    right.index = wrong.index = 256;
    right.lo = d.lo;
    right.hi = wrong.hi = d.hi;
    wrong.lo = d.lo ^ 1;
    tell_digest(2, &wrong);
    assert_int_equal(rig_count(&rig, HF__PEER_FRAME__BODY_DIGEST), 2); /* Sent to both peers. */
    tell_digest(3, &right);                                            /* The leader is wrong. */
    hear_leader(4000);
    assert_string_equal(rig.fatal, "");
    rig_close(&rig);

    (void)follow_to_256();
    tell_digest(2, &wrong);
    assert_string_equal(rig.fatal, "");
    tell_digest(3, &wrong);
    assert_string_not_equal(rig.fatal, "");
    rig_close(&rig);

    (void)follow_to_256();
    tell_digest(2, &wrong); /* Node 3 does not respond. */
    hear_leader(2900);
    assert_string_equal(rig.fatal, "");
    hear_leader(200);
    assert_string_not_equal(rig.fatal, "");
    rig_close(&rig);
}
