/* Catching up, giving way, and the clocks of a new leader.  `sim --lasting` tests elections. */

#include "raftstore/base/progress.h"
#include "raftstore/lock/view.h"
#include "tests/unit/raftstore/replica/test_replica_rig.h"
#include "tests/unit/support/test.h"

static struct rig rig;
static const struct rig_stored three = {.term = 1, .n_voters = 3};

static void receive_checkup(uint64_t from, Hf__Checkup m)
{
    Hf__PeerFrame frame = HF__PEER_FRAME__INIT;
    frame.body_case = HF__PEER_FRAME__BODY_CHECKUP;
    frame.checkup = &m;
    replica_receive(rig.r, rig.now_ns, from, &frame);
}

/* Let a second pass in which node 3 is silent.  Return: the number of entries sent to that node. */
static size_t entries_sent_in_a_second(void)
{
    size_t n = 0;
    for (unsigned step = 0; step < 100; step++) {
        rig_pass(&rig, 10);
        rig_ack_all(&rig, 2);
        for (const struct rig_sent *s = rig.sent; s < rig.sent + rig.n_sent; s++) {
            if (s->to == 3 && s->frame->body_case == HF__PEER_FRAME__BODY_APPEND_ENTRIES)
                n += s->frame->append_entries->n_entries;
        }
        rig_forget(&rig);
    }
    return n;
}

TEST(test_entry_is_sent_again_only_after_a_rejection)
{
    rig_open(&rig, &three);
    rig_ready(&rig);
    rig_ack_all(&rig, 3);
    rig_forget(&rig);
    struct replica_view v = replica_view(rig.r);
    assert_int_equal(rig_submit(&rig, 1), REPLICA_OK);
    assert_int_equal(entries_sent_in_a_second(), 1);
    rig_append_result(&rig, 3, v.term, v.last_index + 1, v.last_index);
    rig_append_result(&rig, 3, v.term, 0, v.last_index);
    assert_int_equal(entries_sent_in_a_second(), 1);
    rig_close(&rig);
}

TEST(test_leader_that_refuses_clients_gives_way_only_to_a_better_node)
{
    rig_open(&rig, &three);
    rig_ready(&rig);
    replica_set_refuses_clients(rig.r, true);
    for (unsigned step = 0; step <= 100; step++) {
        assert_int_equal(rig_count(&rig, HF__PEER_FRAME__BODY_TIMEOUT_NOW), 0);
        rig_forget(&rig);
        for (uint64_t id = 2; id <= 3; id++) {
            rig_ack_all(&rig, id);
            receive_checkup(id, (Hf__Checkup){.refuses_clients = step < 100 || id == 2});
        }
        rig_pass(&rig, 50);
    }
    assert_non_null(rig_last(&rig, 3, HF__PEER_FRAME__BODY_TIMEOUT_NOW));
    rig_close(&rig);
}

/* Submit a command that the followers store after `followers_ms`, and the leader after `leader_ms`.
 * Return: true if the leader has asked a follower to take over by then. */
static bool gives_way_during_write(unsigned followers_ms, unsigned leader_ms, bool followers_meet)
{
    bool gives_way = false;
    rig_open(&rig, &three);
    rig_ready(&rig);
    rig.hold_writes = true;
    struct replica_view v = replica_view(rig.r);
    assert_int_equal(rig_submit(&rig, 1), REPLICA_OK);
    for (unsigned ms = 0; ms < leader_ms && !gives_way; ms += 10) {
        rig_forget(&rig);
        for (uint64_t id = 2; id <= 3; id++) {
            uint64_t index = ms < followers_ms ? v.last_index : replica_view(rig.r).last_index;
            rig_append_result(&rig, id, v.term, 0, index);
            receive_checkup(id, (Hf__Checkup){.write_ms = followers_ms,
                                              .reached = &(uint64_t){5 - id},
                                              .n_reached = followers_meet});
        }
        rig_pass(&rig, 10);
        gives_way = rig_count(&rig, HF__PEER_FRAME__BODY_TIMEOUT_NOW) > 0;
    }
    rig_close(&rig);
    return gives_way;
}

TEST(test_slow_leader_gives_way_only_to_much_faster_followers)
{
    assert_false(gives_way_during_write(2500, 3000, true));
    assert_true(gives_way_during_write(100, 3000, true));
}

TEST(test_stalled_leader_stays_if_its_followers_cannot_reach_each_other)
{
    assert_false(gives_way_during_write(100, 20000, false));
}

/* Win an election with a vote that takes `vote_ms`, and get a command 30 ms later.
 * Return: the number of entries in the first message that has any. */
static size_t size_of_first_batch(unsigned vote_ms)
{
    rig_open(&rig, &(struct rig_stored){.term = 1, .n_voters = 3, .has_pipeline = true});
    while (replica_view(rig.r).state != RAFT_CANDIDATE)
        rig_pass(&rig, 1);
    Hf__RequestVoteResult vote = {
        .term = replica_view(rig.r).term + 1, .vote_granted = true, .asked_ns = rig.now_ns};
    rig_vote_result(&rig, 2, vote.term, true, /* pre_vote= */ true);
    rig_pass(&rig, vote_ms);
    rig_forget(&rig);
    replica_receive(rig.r, rig.now_ns, 2,
                    &(Hf__PeerFrame){.body_case = HF__PEER_FRAME__BODY_REQUEST_VOTE_RESULT,
                                     .request_vote_result = &vote});
    rig_pass(&rig, 30);
    assert_int_equal(rig_submit(&rig, 1), REPLICA_OK);
    rig_pass(&rig, 40);
    assert_false(replica_is_gathering(rig.r));
    size_t n = 0;
    for (const struct rig_sent *s = rig.sent; n == 0 && s < rig.sent + rig.n_sent; s++) {
        if (s->frame->body_case == HF__PEER_FRAME__BODY_APPEND_ENTRIES)
            n = s->frame->append_entries->n_entries;
    }
    rig_close(&rig);
    return n;
}

TEST(test_only_a_slowly_elected_leader_waits_for_its_clients)
{
    assert_int_equal(size_of_first_batch(10), 1);
    assert_uint_in_range(size_of_first_batch(300), 2, 3);
}

/* Both followers respond, but have stored only the entries up to `index`. */
static void pass_one_slow_sync(uint64_t index)
{
    for (unsigned step = 0; step < 40; step++) {
        rig_forget(&rig);
        for (uint64_t id = 2; id <= 3; id++) {
            rig_append_result(&rig, id, replica_view(rig.r).term, 0, index);
            receive_checkup(id, (Hf__Checkup){.write_ms = 400});
        }
        rig_pass(&rig, 10);
    }
    rig_persist(&rig);
}

TEST(test_transfer_under_load_waits_for_slow_disks)
{
    rig_open(&rig, &three);
    rig_ready(&rig);
    rig.hold_writes = true;
    uint64_t term = replica_view(rig.r).term, index = 0;
    for (uint64_t id = 1; id <= 6; id++) {
        assert_int_equal(rig_submit(&rig, id), REPLICA_OK);
        rig_pass(&rig, 10);
        index = replica_view(rig.r).last_index;
        if (id == 6) {
            assert_int_equal(replica_transfer(rig.r, rig.now_ns, 1, 2), REPLICA_OK);
            assert_int_equal(rig_submit(&rig, 7), REPLICA_OK);
        }
        pass_one_slow_sync(index - 1);
        rig_forget(&rig);
        rig_append_result(&rig, 2, term, 0, index);
        rig_flush(&rig);
    }
    assert_int_equal(replica_view(rig.r).last_index, index);
    assert_non_null(rig_last(&rig, 2, HF__PEER_FRAME__BODY_TIMEOUT_NOW));
    rig_close(&rig);
}

TEST(test_announced_time_counts_only_after_entries_of_its_term)
{
    const uint64_t hour_ns = 3600 * NS_PER_S;
    for (uint64_t last_term = 2; last_term <= 3; last_term++) {
        Hf__Entry entries[] = {rig_entry(2), rig_entry(last_term)};
        rig_open(&rig, &three);
        rig_append(&rig, 2, 2, 1, 1, 1, entries, 1);
        receive_checkup(2, (Hf__Checkup){.term = 2, .stamp_ns = hour_ns});
        rig_append(&rig, 2, last_term, 2, 2, 1, entries + 1, 1);
        rig_elect(&rig);
        assert_int_equal(replica_cluster_now_ns(rig.r, rig.now_ns) >= hour_ns, last_term == 2);
        rig_close(&rig);
    }
}

TEST(test_corrected_clock_does_not_raise_tokens)
{
    rig_open(&rig, &three);
    rig.r->config.epoch = 9000;
    replica_limit_epoch(rig.r, 5000);
    rig_ready(&rig);
    assert_uint_in_range(lock_counts(replica_table(rig.r)).last_token, 4999, 5000);
    rig_close(&rig);
}

static void send_heartbeats(void *arg)
{
    (void)arg;
    replica_send_heartbeats(rig.r);
}

TEST(test_leader_sends_the_commit_index_while_it_applies_a_long_command)
{
    struct progress progress = {.report = send_heartbeats};
    const unsigned n_rounds = 4;
    rig_open(&rig, &three);
    rig_ready(&rig);
    rig_hold_locks(rig.r->table, n_rounds * PROGRESS_STEPS);
    rig.r->config.progress = &progress;
    rig.r->lead.base_stamp_ns += 2000 * NS_PER_S; /* The next command expires all locks. */
    (void)rig_flush(&rig);
    rig_forget(&rig);
    rig_ack_all(&rig, 2);
    struct replica_view v = replica_view(rig.r);
    assert_int_equal(lock_counts(replica_table(rig.r)).holds, 0);
    assert_true(rig_count(&rig, HF__PEER_FRAME__BODY_APPEND_ENTRIES) >= 2 * n_rounds);
    for (uint64_t id = 2; id <= 3; id++) {
        const Hf__AppendEntries *m =
            rig_last(&rig, id, HF__PEER_FRAME__BODY_APPEND_ENTRIES)->append_entries;
        assert_int_equal(m->n_entries, 0);
        assert_int_equal(m->prev_log_index, v.last_index);
        assert_int_equal(m->prev_log_term, v.term);
        assert_int_equal(m->leader_commit, v.applied_index);
    }
    rig_close(&rig);
}

TEST(test_heartbeat_of_a_follower_acknowledges_no_entry)
{
    Hf__Entry entry = rig_entry(1);
    rig_open(&rig, &three);
    rig.hold_writes = true;
    rig_append(&rig, 2, 1, 1, 1, 1, &entry, 1);
    rig_forget(&rig);
    replica_send_heartbeats(rig.r);
    assert_int_equal(rig.n_sent, 1);
    const Hf__AppendEntriesResult *m =
        rig_last(&rig, 2, HF__PEER_FRAME__BODY_APPEND_ENTRIES_RESULT)->append_entries_result;
    assert_int_equal(m->term, 1);
    assert_int_equal(m->rejected + m->last_log_index, 0);
    rig_close(&rig);
}

TEST(test_leader_does_not_blame_its_disk_for_a_long_turn)
{
    rig_open(&rig, &three);
    rig_ready(&rig);
    rig.hold_writes = true;
    assert_int_equal(rig_submit(&rig, 1), REPLICA_OK);
    rig_pass(&rig, 1);
    rig_ack_all(&rig, 2);
    rig_ack_all(&rig, 3);
    rig_pass(&rig, 1);
    uint64_t polled_ns = rig.now_ns;
    rig.now_ns += 3 * NS_PER_S;
    rig_ack_all(&rig, 2);
    rig_ack_all(&rig, 3);
    (void)replica_flush(rig.r, rig.now_ns, polled_ns);
    assert_int_equal(rig_count(&rig, HF__PEER_FRAME__BODY_TIMEOUT_NOW), 0);
    /* The write is still pending after the next poll, so the disk has really stalled. */
    receive_checkup(2, (Hf__Checkup){.reached = &(uint64_t){3}, .n_reached = 1});
    (void)rig_flush(&rig);
    assert_int_equal(rig_count(&rig, HF__PEER_FRAME__BODY_TIMEOUT_NOW), 1);
    rig_close(&rig);
}
