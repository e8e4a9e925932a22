/* Tests cluster bootstrap, feature level agreement and membership changes. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "raftstore/wire/frame.h"
#include "tests/unit/raftstore/replica/test_replica_rig.h"
#include "tests/unit/support/test.h"

static struct rig rig;

static const struct rig_stored three = {.term = 1, .n_voters = 3};

/* ---- Bootstrap --------------------------------------------------------------------------- */

static const struct rig_stored founder = {.term = 1, .n_voters = 3, .bootstrap_needs_all = true};

static unsigned missing(uint64_t *ret_first)
{
    uint64_t ids[REPLICA_MEMBERS_MAX] = {0};
    unsigned n = replica_bootstrap_missing(rig.r, ids, REPLICA_MEMBERS_MAX);
    *ret_first = ids[0];
    return n;
}

/* Two empty nodes cannot know whether the third one has data. */
TEST(test_bootstrap_waits_for_all_voters)
{
    uint64_t first;
    rig_open(&rig, &founder);
    assert_int_equal(missing(&first), 2);
    rig_vote_request(&rig, 2, 2, 1, 1);
    assert_int_equal(rig_count(&rig, HF__PEER_FRAME__BODY_REQUEST_VOTE_RESULT), 0);
    assert_int_equal(missing(&first), 1);
    assert_int_equal(first, 3);
    rig_pass(&rig, 2000);
    assert_int_equal(replica_view(rig.r).state, RAFT_CANDIDATE);
    rig_vote_result(&rig, 2, 2, true, /* pre_vote= */ true);
    rig_vote_result(&rig, 2, 2, true, /* pre_vote= */ false);
    assert_int_equal(replica_view(rig.r).state, RAFT_CANDIDATE);
    assert_int_equal(replica_view(rig.r).term, 1);
    rig_vote_request(&rig, 3, 2, 1, 1);
    assert_int_equal(missing(&first), 0);
    assert_int_equal(rig_count(&rig, HF__PEER_FRAME__BODY_REQUEST_VOTE_RESULT), 1);
    rig_close(&rig);
    rig_open(&rig, &founder);
    rig_vote_request(&rig, 2, 2, 1, 1);
    rig_vote_request(&rig, 3, 2, 1, 1);
    rig_elect(&rig);
    rig_close(&rig);
}

/* A peer that has voted, or has more than the first entry, proves that the cluster exists. */
TEST(test_existing_cluster_ends_the_bootstrap_wait)
{
    uint64_t first;
    rig_open(&rig, &founder);
    rig_vote_request(&rig, 2, 7, 5, 6);
    assert_true(rig_last(&rig, 2, HF__PEER_FRAME__BODY_REQUEST_VOTE_RESULT)
                    ->request_vote_result->vote_granted);
    assert_int_equal(missing(&first), 0);
    rig_close(&rig);
    rig_open(&rig, &founder);
    rig_vote_request(&rig, 2, 3, 1, 1); /* Its first election was interrupted. */
    assert_int_equal(rig_count(&rig, HF__PEER_FRAME__BODY_REQUEST_VOTE_RESULT), 1);
    rig_close(&rig);
    rig_open(&rig, &founder);
    Hf__Entry e = rig_entry(2);
    rig_append(&rig, 3, 2, 1, 1, 2, &e, 1);
    assert_int_equal(replica_view(rig.r).leader_id, 3);
    assert_int_equal(missing(&first), 0);
    rig_close(&rig);
    rig_open(&rig, &(struct rig_stored){.term = 1, .n_voters = 1, .bootstrap_needs_all = true});
    assert_int_equal(replica_view(rig.r).state, RAFT_LEADER); /* A single voter need not wait. */
    rig_close(&rig);
}

/* ---- Feature level ----------------------------------------------------------------------- */

static void pass_and_ack(unsigned ms)
{
    for (unsigned i = 0; i < ms; i++) {
        rig_pass(&rig, 1);
        rig_ack_all(&rig, 2);
        rig_ack_all(&rig, 3);
        rig_forget(&rig);
    }
}

static void tell_level(uint64_t id, bool known, uint32_t newest, bool held)
{
    struct replica_member_level told = {.known = known, .held = held, .newest = newest};
    replica_member_level(rig.r, rig.now_ns, id, &told);
}

static uint32_t level(void)
{
    return lock_level(replica_table(rig.r));
}

static enum replica_status submit_newer(void)
{
    return replica_submit(rig.r, rig.now_ns, 1, REPLICA_ORDINARY, rig_command(LOCK_OP_LEVEL));
}

/* The level rises after all voters and standbys have supported it for a while, unless an
 * operator holds it back. */
TEST(test_feature_level_rises_when_all_members_support_it)
{
    const struct rig_stored stored = {
        .n_voters = 3, .n_standbys = 1, .level_newest = 1, .level_wait_ms = 50};
    rig_open(&rig, &stored);
    rig_ready(&rig);
    pass_and_ack(100);
    tell_level(2, true, 1, false);
    tell_level(3, true, 1, false);
    tell_level(4, true, 0, false); /* Node 4 is the standby. */
    pass_and_ack(100);
    assert_int_equal(level(), 0);
    tell_level(4, true, 1, false);
    tell_level(3, true, 1, true);
    pass_and_ack(100);
    assert_int_equal(level(), 0);
    tell_level(3, true, 1, false);
    tell_level(1, true, 1, true); /* The level is held back on this node. */
    pass_and_ack(100);
    assert_int_equal(level(), 0);
    tell_level(1, true, 1, false);
    pass_and_ack(30);
    assert_int_equal(level(), 0);
    assert_uint_in_range(replica_level_rises_ms(rig.r, rig.now_ns), 1, 25);
    assert_int_equal(submit_newer(), REPLICA_TOO_NEW);
    tell_level(2, false, 0, false); /* Node 2 disconnects, which restarts the wait. */
    pass_and_ack(1);
    tell_level(2, true, 1, false);
    pass_and_ack(40);
    assert_int_equal(level(), 0);
    uint64_t last = replica_view(rig.r).last_index;
    pass_and_ack(40);
    assert_int_equal(level(), 1);
    assert_int_equal(replica_view(rig.r).last_index, last + 1);
    assert_int_equal(submit_newer(), REPLICA_OK);
    assert_int_equal(replica_level_rises_ms(rig.r, rig.now_ns), 0);
    tell_level(2, false, 0, false); /* The level never decreases. */
    pass_and_ack(10);
    assert_int_equal(level(), 1);
    rig_close(&rig);
}

/* A new cluster need not wait, because it has no older version to roll back to. */
TEST(test_new_cluster_raises_feature_level_immediately)
{
    const struct rig_stored stored = {.n_voters = 3, .level_newest = 1, .level_wait_ms = 600000};
    rig_open(&rig, &stored);
    rig_ready(&rig);
    tell_level(2, true, 1, false);
    pass_and_ack(10);
    assert_int_equal(level(), 0);
    tell_level(3, true, 2, false);
    pass_and_ack(10);
    assert_int_equal(level(), 1);
    rig_close(&rig);
}

/* A node must stop if it does not support the cluster's feature level. */
TEST(test_unsupported_feature_level_stops_the_node)
{
    static uint8_t data[ENTRY_HEAD_BYTES + 16];
    const uint8_t raise[] = {0x08, LOCK_OP_LEVEL, 0xf0, 0x01, 2};
    const struct rig_stored stored = {.n_voters = 3, .level_newest = 1};
    Hf__Entry entry = HF__ENTRY__INIT;
    uint8_t *end = entry_put_command(entry_put_head(data, 0), bytes_of(raise, sizeof raise), 0);
    entry.term = 2;
    entry.type = RAFT_COMMAND;
    entry.data = pack_binary(bytes_of(data, (size_t)(end - data)));
    rig_open(&rig, &stored);
    rig_append(&rig, 2, 2, 1, 1, 2, &entry, 1);
    rig_pass(&rig, 5);
    assert_non_null(strstr(rig.fatal, "level 2"));
    rig_close(&rig);
}

/* ---- Membership -------------------------------------------------------------------------- */

static enum replica_status admin_last(void)
{
    assert_true(rig.n_admins > 0);
    return rig.admins[rig.n_admins - 1].status;
}

static void ack_voters(void)
{
    (void)rig_flush(&rig);
    rig_ack_all(&rig, 2);
    rig_ack_all(&rig, 3);
    (void)rig_flush(&rig);
}

static const char *address_of(uint64_t id)
{
    return replica_member(rig.r, id)->address;
}

/* If the new address is wrong, a quorum must remain to correct it. */
TEST(test_address_change_must_preserve_the_quorum)
{
    rig_open(&rig, &three);
    rig_ready(&rig);
    assert_int_equal(replica_member_move(rig.r, rig.now_ns, 1, 9, "x:1,x:2"), REPLICA_OK);
    assert_int_equal(rig.admins[0].status, REPLICA_REFUSED);
    assert_int_equal(replica_member_move(rig.r, rig.now_ns, 2, 2, "n2:1,n2:2"), REPLICA_OK);
    assert_int_equal(rig.admins[1].status, REPLICA_OK); /* The address is unchanged. */
    assert_int_equal(replica_member_move(rig.r, rig.now_ns, 3, 2, "x:1,x:2"), REPLICA_OK);
    assert_int_equal(rig.admins[2].status, REPLICA_REFUSED); /* Node 3 has not responded yet. */
    rig_ack_all(&rig, 3);
    assert_int_equal(replica_member_move(rig.r, rig.now_ns, 4, 2, "n3:1,n3:2"), REPLICA_OK);
    assert_int_equal(rig.admins[3].status, REPLICA_REFUSED); /* Node 3 uses that address. */
    assert_int_equal(replica_member_move(rig.r, rig.now_ns, 5, 2, "x:1,x:2"), REPLICA_OK);
    (void)rig_flush(&rig);
    rig_ack_all(&rig, 3);
    (void)rig_flush(&rig);
    assert_int_equal(rig.admins[4].status, REPLICA_OK);
    assert_string_equal(address_of(2), "x:1,x:2");
    assert_int_equal(replica_member(rig.r, 2)->role, RAFT_VOTER);
    assert_string_equal(address_of(3), "n3:1,n3:2");
    rig_ack_all(&rig, 2);
    assert_int_equal(replica_member_move(rig.r, rig.now_ns, 6, 1, "y:1,y:2"), REPLICA_OK);
    (void)rig_flush(&rig);
    rig_ack_all(&rig, 2);
    (void)rig_flush(&rig);
    assert_int_equal(rig.admins[5].status, REPLICA_OK);
    assert_string_equal(address_of(1), "y:1,y:2"); /* The leader's address can change too. */
    rig_close(&rig);
}

TEST(test_invalid_membership_changes_are_refused)
{
    rig_open(&rig, &three);
    assert_int_equal(replica_member_remove(rig.r, rig.now_ns, 1, 2), REPLICA_NOT_LEADER);
    rig_ready(&rig);
    ack_voters();
    assert_int_equal(replica_member_remove(rig.r, rig.now_ns, 1, 1), REPLICA_OK);
    assert_int_equal(admin_last(), REPLICA_REFUSED); /* The leader cannot be removed. */
    assert_int_equal(replica_member_role(rig.r, rig.now_ns, 2, 1, false), REPLICA_OK);
    assert_int_equal(admin_last(), REPLICA_REFUSED);
    assert_int_equal(replica_member_add(rig.r, rig.now_ns, 3, 2, "x"), REPLICA_OK);
    assert_int_equal(admin_last(), REPLICA_REFUSED); /* The ID is in use. */
    assert_int_equal(replica_member_remove(rig.r, rig.now_ns, 4, 9), REPLICA_OK);
    assert_int_equal(admin_last(), REPLICA_REFUSED); /* The ID is unknown. */
    assert_int_equal(replica_member_remove(rig.r, rig.now_ns, 5, 3), REPLICA_OK);
    ack_voters();
    assert_int_equal(admin_last(), REPLICA_OK);
    assert_int_equal(replica_members(rig.r)->n, 2);
    assert_int_equal(replica_member_remove(rig.r, rig.now_ns, 6, 2), REPLICA_OK);
    assert_int_equal(admin_last(), REPLICA_REFUSED); /* Never down to one voter. */
    assert_int_equal(replica_member_role(rig.r, rig.now_ns, 7, 2, false), REPLICA_OK);
    assert_int_equal(admin_last(), REPLICA_REFUSED);
    assert_int_equal(rig.n_admins, 7);
    rig_close(&rig);
}

TEST(test_new_member_joins_as_standby_and_is_promoted)
{
    rig_open(&rig, &three);
    rig_ready(&rig);
    ack_voters();
    assert_int_equal(replica_member_add(rig.r, rig.now_ns, 1, 4, "n4:1,n4:2"), REPLICA_OK);
    assert_int_equal(rig.n_admins, 0);
    assert_int_equal(replica_member_add(rig.r, rig.now_ns, 2, 5, "n5"), REPLICA_OK);
    assert_int_equal(admin_last(), REPLICA_REFUSED); /* Only one change at a time. */
    ack_voters();
    assert_int_equal(admin_last(), REPLICA_OK);
    assert_int_equal(replica_member(rig.r, 4)->role, RAFT_STANDBY);
    assert_int_equal(replica_member_role(rig.r, rig.now_ns, 3, 4, true), REPLICA_OK);
    assert_int_equal(admin_last(), REPLICA_REFUSED); /* Node 4 has not responded yet. */
    rig_append_result(&rig, 4, replica_view(rig.r).term, 1, 0);
    assert_int_equal(replica_member_role(rig.r, rig.now_ns, 4, 4, true), REPLICA_OK);
    for (unsigned i = 0; i < 5; i++) {
        rig_pass(&rig, 10);
        ack_voters();
        rig_ack_all(&rig, 4);
    }
    assert_int_equal(admin_last(), REPLICA_OK);
    assert_int_equal(rig.admins[rig.n_admins - 1].id, 4);
    assert_int_equal(replica_voters(rig.r), 4);
    rig_close(&rig);
}

static void pass_without_voter_3(void)
{
    for (unsigned i = 0; i < 100; i++) {
        rig_pass(&rig, 10);
        rig_ack_all(&rig, 2);
        rig_ack_all(&rig, 4);
    }
}

/* With one of three voters down, adding a fourth makes an election need every live voter. The
 * fourth does not vote until it learns of its promotion, so the cluster could stall. */
TEST(test_promotion_is_refused_while_a_voter_is_down)
{
    rig_open(&rig, &three);
    rig_ready(&rig);
    ack_voters();
    assert_int_equal(replica_member_add(rig.r, rig.now_ns, 1, 4, "n4:1,n4:2"), REPLICA_OK);
    ack_voters();
    assert_int_equal(admin_last(), REPLICA_OK);
    pass_without_voter_3();
    assert_int_equal(replica_member_role(rig.r, rig.now_ns, 2, 4, true), REPLICA_OK);
    pass_without_voter_3();
    assert_int_equal(admin_last(), REPLICA_REFUSED);
    assert_int_equal(replica_voters(rig.r), 3);
    assert_int_equal(replica_member_remove(rig.r, rig.now_ns, 3, 3), REPLICA_OK);
    pass_without_voter_3();
    assert_int_equal(admin_last(), REPLICA_OK);
    assert_int_equal(replica_member_role(rig.r, rig.now_ns, 4, 4, true), REPLICA_OK);
    pass_without_voter_3();
    assert_int_equal(admin_last(), REPLICA_OK);
    assert_int_equal(replica_voters(rig.r), 3);
    rig_close(&rig);
}

TEST(test_leadership_transfer_redirects_queued_commands)
{
    rig_open(&rig, &three);
    rig_ready(&rig);
    ack_voters();
    assert_int_equal(replica_transfer(rig.r, rig.now_ns, 1, 3), REPLICA_OK);
    assert_non_null(rig_last(&rig, 3, HF__PEER_FRAME__BODY_TIMEOUT_NOW));
    assert_int_equal(rig_submit(&rig, 1), REPLICA_OK); /* Queued during the transfer. */
    (void)rig_flush(&rig);
    assert_int_equal(replica_view(rig.r).n_queued, 1);
    uint64_t term = replica_view(rig.r).term + 1;
    struct replica_view v = replica_view(rig.r);
    rig_append(&rig, 3, term, v.last_index, v.term, v.commit_index, NULL, 0);
    (void)rig_flush(&rig);
    assert_int_equal(admin_last(), REPLICA_OK);
    assert_int_equal(rig.commands[0].status, REPLICA_NOT_LEADER);
    rig_close(&rig);
}

TEST(test_leader_resumes_after_a_failed_transfer)
{
    rig_open(&rig, &three);
    rig_ready(&rig);
    ack_voters();
    assert_int_equal(replica_transfer(rig.r, rig.now_ns, 1, 2), REPLICA_OK);
    assert_int_equal(rig_submit(&rig, 1), REPLICA_OK);
    for (unsigned i = 0; i < 2000; i++) {
        rig_pass(&rig, 1);
        rig_ack_all(&rig, 2);
        rig_ack_all(&rig, 3);
    }
    assert_int_equal(admin_last(), REPLICA_REFUSED);
    assert_int_equal(rig.commands[0].status, REPLICA_OK); /* The old leader commits the command. */
    rig_close(&rig);
}
