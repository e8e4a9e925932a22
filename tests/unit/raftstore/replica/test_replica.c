/* Tests the replica's startup, its stored state and the election after a leader's exit. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "raftstore/wire/frame.h"
#include "tests/unit/raftstore/replica/test_replica_rig.h"
#include "tests/unit/support/test.h"

static struct rig rig;

static const struct rig_stored three = {.term = 1, .n_voters = 3};

/* ---- Start ------------------------------------------------------------------------------- */

TEST(test_bootstrap_requires_an_odd_number_of_voters)
{
    struct raft_configuration c;
    struct bytes data = {0};
    raft_configuration_init(&c);
    assert_int_equal(replica_bootstrap(&c, &data), -EINVAL);
    assert_int_equal(raft_configuration_add(&c, 1, "a", RAFT_VOTER), 0);
    assert_int_equal(replica_bootstrap(&c, &data), 0);
    assert_true(codec_configuration_valid(data));
    free((void *)(uintptr_t)data.data);
    assert_int_equal(raft_configuration_add(&c, 2, "b", RAFT_VOTER), 0);
    assert_int_equal(replica_bootstrap(&c, &data), -EINVAL); /* Even number of voters. */
    assert_int_equal(raft_configuration_add(&c, 3, "c", RAFT_VOTER), 0);
    assert_int_equal(replica_bootstrap(&c, &data), 0);
    free((void *)(uintptr_t)data.data);
    raft_configuration_close(&c);
}

TEST(test_corrupt_configuration_is_decoded_safely)
{
    struct bytes conf = rig_configuration(3, 1);
    uint8_t copy[512];
    struct raft_configuration c;
    assert_true(conf.size <= sizeof copy);
    for (size_t size = 0; size < conf.size; size++) {
        memcpy(copy, conf.data, size);
        if (codec_configuration_decode(bytes_of(copy, size), &c) == 0)
            fail_msg("a configuration cut to %zu bytes is taken", size);
    }
    for (size_t i = 0; i < conf.size; i++) { /* A corrupt byte must not cause a crash. */
        memcpy(copy, conf.data, conf.size);
        copy[i] ^= 0xff;
        if (codec_configuration_decode(bytes_of(copy, conf.size), &c) == 0)
            raft_configuration_close(&c);
    }
    free((void *)(uintptr_t)conf.data);
}

/* ---- Stored state ------------------------------------------------------------------------ */

static int open_stored(const struct replica_stored *stored)
{
    static const struct replica_io none;
    struct replica_config config = {.id = 1, .address = "a", .io = &none};
    struct replica *r = NULL;
    int rv = replica_new(&config, stored, 1, &r);
    assert_null(r);
    return rv;
}

TEST(test_inconsistent_stored_state_is_rejected)
{
    struct bytes conf = rig_configuration(3, 0);
    struct lock_table *table = lock_table_new();
    struct replica_entry e[3] = {
        {1, 1, RAFT_CHANGE, conf}, {2, 2, RAFT_COMMAND, {0}}, {3, 2, RAFT_COMMAND, {0}}};
    struct replica_stored s = {.term = 2, .table = table, .entries = e, .n_entries = 3};
    s.term = 1;
    assert_int_equal(open_stored(&s), -EINVAL); /* Entries of a term that was never stored. */
    s.term = 2;
    e[2].index = 4;
    assert_int_equal(open_stored(&s), -EINVAL); /* A gap. */
    e[2].index = 3;
    e[2].term = 1;
    assert_int_equal(open_stored(&s), -EINVAL); /* Terms decrease. */
    e[2].term = 2;
    e[0].type = RAFT_COMMAND;
    assert_int_equal(open_stored(&s), -EINVAL); /* No bootstrap configuration. */
    e[0].type = RAFT_CHANGE;
    e[0].data.size = 7;
    assert_int_equal(open_stored(&s), -EINVAL); /* An invalid configuration. */
    e[0].data = conf;
    e[1].type = 9;
    assert_int_equal(open_stored(&s), -EINVAL);
    s.image = (struct replica_snapshot_info){5, 2, 1, conf};
    s.entries = &e[2];
    s.n_entries = 1;
    e[2].index = 7;
    assert_int_equal(open_stored(&s), -EINVAL); /* A gap after the snapshot. */
    s.image.conf_index = 6;
    s.n_entries = 0;
    assert_int_equal(open_stored(&s), -EINVAL); /* A configuration newer than its snapshot. */
    lock_table_free(table);
    free((void *)(uintptr_t)conf.data);
}

/* A log that ends before the snapshot index is dropped, in memory and on disk. */
TEST(test_log_older_than_the_snapshot_is_dropped)
{
    static const uint64_t terms[] = {1, 1, 1};
    rig_open(&rig, &(struct rig_stored){.term = 2,
                                        .image_index = 30,
                                        .image_term = 2,
                                        .n_voters = 3,
                                        .first = 20,
                                        .terms = terms,
                                        .n_entries = 3});
    assert_int_equal(rig.n_writes, 1);
    assert_int_equal(rig.writes[0].w.truncate_from, 20);
    struct replica_view v = replica_view(rig.r);
    assert_int_equal(v.last_index, 30);
    assert_int_equal(v.first_index, 31);
    assert_int_equal(v.applied_index, 30);
    rig_close(&rig);
}

/* ---- Leader exit ------------------------------------------------------------------------- */

/* Return true if the replica grants node 3 a pre-vote. */
static bool votes_for_3(void)
{
    Hf__PeerFrame f = HF__PEER_FRAME__INIT;
    Hf__RequestVote m = HF__REQUEST_VOTE__INIT;
    m.term = 3;
    m.candidate_id = 3;
    m.last_log_index = m.last_log_term = 1;
    m.pre_vote = true;
    f.body_case = HF__PEER_FRAME__BODY_REQUEST_VOTE;
    f.request_vote = &m;
    rig_forget(&rig);
    replica_receive(rig.r, rig.now_ns, 3, &f);
    (void)rig_flush(&rig);
    return rig_last(&rig, 3, HF__PEER_FRAME__BODY_REQUEST_VOTE_RESULT)
        ->request_vote_result->vote_granted;
}

TEST(test_leader_exit_triggers_an_early_election)
{
    rig_open(&rig, &three);
    rig_append(&rig, 2, 2, 1, 1, 1, NULL, 0);
    replica_peer_exited(rig.r, rig.now_ns, 3); /* Node 3 is not the leader. */
    assert_false(votes_for_3());
    assert_int_equal(replica_view(rig.r).leader_id, 2);

    replica_peer_exited(rig.r, rig.now_ns, 2);
    assert_int_equal(replica_view(rig.r).leader_id, 0);
    assert_true(votes_for_3());
    rig_pass(&rig, 30); /* The election timeout is 250 ms. */
    assert_int_equal(replica_view(rig.r).state, RAFT_CANDIDATE);
    assert_int_equal(rig_count(&rig, HF__PEER_FRAME__BODY_REQUEST_VOTE), 2);
    rig_close(&rig);

    /* After a false exit report, the node continues to follow the leader. */
    rig_open(&rig, &three);
    rig_append(&rig, 2, 2, 1, 1, 1, NULL, 0);
    replica_peer_exited(rig.r, rig.now_ns, 2);
    rig_append(&rig, 2, 2, 1, 1, 1, NULL, 0);
    rig_pass(&rig, 200);
    assert_int_equal(replica_view(rig.r).leader_id, 2);
    assert_int_equal(rig_count(&rig, HF__PEER_FRAME__BODY_REQUEST_VOTE), 0);
    rig_close(&rig);
}
