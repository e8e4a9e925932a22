/* Tests the replica's handling of invalid messages. */

#include "raftstore/base/random.h"
#include "raftstore/wire/frame.h"
#include "tests/unit/raftstore/replica/test_replica_rig.h"
#include "tests/unit/support/test.h"

static struct rig rig;

static const struct rig_stored three = {.term = 1, .n_voters = 3};

TEST(test_invalid_messages_are_dropped)
{
    Hf__Entry e = rig_entry(2);
    Hf__PeerFrame f = HF__PEER_FRAME__INIT;
    Hf__RequestVote vote = HF__REQUEST_VOTE__INIT;
    rig_open(&rig, &three);
    rig_append(&rig, 2, 0, 0, 0, 0, NULL, 0); /* Term 0. */
    rig_append(&rig, 2, UINT64_MAX, 1, 1, 1, NULL, 0);
    rig_append(&rig, 2, 2, UINT64_MAX - 1, 1, 1, &e, 1);
    rig_append(&rig, 2, 2, 1, 3, 1, NULL, 0); /* A term beyond the leader's. */
    rig_append(&rig, 2, 2, 1, 0, 1, NULL, 0); /* An index without term. */
    e.type = 7;
    rig_append(&rig, 2, 2, 1, 1, 1, &e, 1);
    e = rig_entry(3); /* An entry of a later term than its leader's. */
    rig_append(&rig, 2, 2, 1, 1, 1, &e, 1);
    e = rig_change(2, bytes_of("\1\377\377\377\377\377\377\377\377\0\0\0\0\0\0\0", 16));
    rig_append(&rig, 2, 2, 1, 1, 1, &e, 1); /* 2^64 servers. */
    f.body_case = HF__PEER_FRAME__BODY_REQUEST_VOTE;
    f.request_vote = &vote;
    vote.term = 9;
    vote.candidate_id = 3;
    replica_receive(rig.r, rig.now_ns, 2, &f); /* On behalf of another. */
    rig_vote_request(&rig, 1, 9, 1, 1);        /* From ourselves. */
    rig_append_result(&rig, 9, 50, 0, 1);      /* From a non-member. */
    assert_false(rig_image(&rig, 2, 3, 0, 0));
    assert_false(rig_image(&rig, 2, 3, 10, 4));
    assert_int_equal(replica_view(rig.r).term, 1);
    assert_int_equal(replica_view(rig.r).last_index, 1);
    assert_int_equal(rig.n_writes, 0);
    assert_int_equal(rig.n_sent, 0);
    assert_int_equal(replica_view(rig.r).dropped, 11);
    assert_int_equal(rig.n_logs, 3); /* One line for all frames, and one per snapshot. */
    rig_close(&rig);
}

/* Send random frames, half of them nearly valid, to a follower and a leader. The replica must
 * not crash or report an inconsistent state. */
static void mutate(struct random *random, struct buf *packed)
{
    for (uint64_t i = random_below(random, 4); i > 0 && packed->size > 0; i--)
        packed->data[random_below(random, packed->size)] = (uint8_t)random_next(random);
    if (random_below(random, 8) == 0)
        packed->size = random_below(random, packed->size + 1);
}

static uint64_t small(struct random *random)
{
    return random_below(random, 16) == 0 ? random_next(random) : random_below(random, 8);
}

static void random_frame(struct random *random, struct buf *packed)
{
    Hf__PeerFrame f = HF__PEER_FRAME__INIT;
    Hf__AppendEntries append = HF__APPEND_ENTRIES__INIT;
    Hf__AppendEntriesResult result = HF__APPEND_ENTRIES_RESULT__INIT;
    Hf__RequestVote vote = HF__REQUEST_VOTE__INIT;
    Hf__RequestVoteResult vote_result = HF__REQUEST_VOTE_RESULT__INIT;
    Hf__TimeoutNow timeout = HF__TIMEOUT_NOW__INIT;
    Hf__Entry entries[3];
    Hf__Entry *pointers[3];
    static const Hf__PeerFrame__BodyCase cases[] = {
        HF__PEER_FRAME__BODY_APPEND_ENTRIES, HF__PEER_FRAME__BODY_APPEND_ENTRIES_RESULT,
        HF__PEER_FRAME__BODY_REQUEST_VOTE,   HF__PEER_FRAME__BODY_REQUEST_VOTE_RESULT,
        HF__PEER_FRAME__BODY_TIMEOUT_NOW,
    };
    for (unsigned i = 0; i < 3; i++) {
        entries[i] = rig_entry(small(random));
        pointers[i] = &entries[i];
    }
    append.term = result.term = vote.term = vote_result.term = timeout.term = small(random);
    append.prev_log_index = vote.last_log_index = timeout.last_log_index = small(random);
    append.prev_log_term = vote.last_log_term = timeout.last_log_term = small(random);
    append.entries = pointers;
    append.n_entries = random_below(random, 4);
    result.rejected = small(random);
    result.last_log_index = small(random);
    vote.candidate_id = 2 + random_below(random, 2);
    vote.pre_vote = vote_result.pre_vote = random_below(random, 2) != 0;
    vote_result.vote_granted = random_below(random, 2) != 0;
    f.body_case = cases[random_below(random, 5)];
    switch (f.body_case) {
    case HF__PEER_FRAME__BODY_APPEND_ENTRIES:
        f.append_entries = &append;
        break;
    case HF__PEER_FRAME__BODY_APPEND_ENTRIES_RESULT:
        f.append_entries_result = &result;
        break;
    case HF__PEER_FRAME__BODY_REQUEST_VOTE:
        f.request_vote = &vote;
        break;
    case HF__PEER_FRAME__BODY_REQUEST_VOTE_RESULT:
        f.request_vote_result = &vote_result;
        break;
    default:
        f.timeout_now = &timeout;
        break;
    }
    packed->size = 0;
    pack_add(packed, &f.base);
}

TEST(test_random_frames_do_not_crash_the_replica)
{
    struct random random = {7};
    struct buf packed = BUF_INIT;
    for (unsigned round = 0; round < 200; round++) {
        rig_open(&rig, &three);
        if (round % 2 == 0)
            rig_ready(&rig);
        for (unsigned i = 0; i < 200 && rig.fatal[0] == '\0'; i++) {
            random_frame(&random, &packed);
            if (random_below(&random, 2) == 0)
                mutate(&random, &packed);
            Hf__PeerFrame *f = hf__peer_frame__unpack(NULL, packed.size, packed.data);
            if (f != NULL && f->body_case != HF__PEER_FRAME__BODY_IMAGE_CHUNK)
                replica_receive(rig.r, rig.now_ns, 2 + random_below(&random, 2), f);
            if (f != NULL)
                hf__peer_frame__free_unpacked(f, NULL);
            rig_persist(&rig);
            if (random_below(&random, 4) == 0)
                rig_pass(&rig, random_below(&random, 20));
            if (rig.n_sent > RIG_MAX / 2)
                rig_forget(&rig);
        }
        assert_null(lock_check(replica_table(rig.r)));
        rig_close(&rig);
    }
    buf_deinit(&packed);
}
