/* Tests the replica's startup, reads, snapshots and handling of invalid input. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "raftstore/base/random.h"
#include "raftstore/wire/frame.h"
#include "tests/unit/test_replica_rig.h"

static struct rig rig;

static const struct rig_stored three = {.term = 1, .n_voters = 3};

/* ---- Start ------------------------------------------------------------------------------- */

static void test_bootstrap_requires_an_odd_number_of_voters(void **state)
{
    struct raft_configuration c;
    struct bytes data = {0};
    (void)state;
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

static void test_corrupt_configuration_is_decoded_safely(void **state)
{
    struct bytes conf = rig_configuration(3, 1);
    uint8_t copy[512];
    struct raft_configuration c;
    (void)state;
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

static void test_inconsistent_stored_state_is_rejected(void **state)
{
    struct bytes conf = rig_configuration(3, 0);
    struct lock_table *table = lock_table_new();
    struct replica_entry e[3] = {
        {1, 1, RAFT_CHANGE, conf}, {2, 2, RAFT_COMMAND, {0}}, {3, 2, RAFT_COMMAND, {0}}};
    struct replica_stored s = {.term = 2, .table = table, .entries = e, .n_entries = 3};
    (void)state;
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
static void test_log_older_than_the_snapshot_is_dropped(void **state)
{
    static const uint64_t terms[] = {1, 1, 1};
    (void)state;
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

/* ---- Leadership and time ----------------------------------------------------------------- */

static void test_pending_commands_fail_when_leadership_is_lost(void **state)
{
    (void)state;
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

static void test_small_entry_waits_for_a_larger_predecessor(void **state)
{
    (void)state;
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

static void test_expensive_commands_are_applied_over_several_turns(void **state)
{
    /* A packed RENAME of "a", which may be a directory, and so takes half the work of a turn. */
    static const uint8_t rename[] = {0x08, LOCK_OP_RENAME, 0x32, 1, 'a'};
    enum { N = 6 };
    (void)state;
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
static void test_cluster_time_pauses_without_a_leader(void **state)
{
    (void)state;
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
static void test_due_deadline_causes_exactly_one_tick(void **state)
{
    Hf__Command m = HF__COMMAND__INIT;
    struct buf packed = BUF_INIT;
    (void)state;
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

static void test_follower_applies_entries_in_batches(void **state)
{
    (void)state;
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

static void test_apply_batching_does_not_delay_a_read(void **state)
{
    Hf__PeerFrame f = HF__PEER_FRAME__INIT;
    Hf__ReadIndexResult m = HF__READ_INDEX_RESULT__INIT;
    (void)state;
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
static void test_stalled_node_reads_its_input_before_campaigning(void **state)
{
    (void)state;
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

static void test_follower_responds_while_its_disk_stalls(void **state)
{
    Hf__Entry entry = rig_entry(2);
    (void)state;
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

/* ---- Reads ------------------------------------------------------------------------------- */

static void test_follower_read_waits_for_the_read_index(void **state)
{
    Hf__Entry entries[2] = {rig_entry(2), rig_entry(2)};
    Hf__PeerFrame f = HF__PEER_FRAME__INIT;
    Hf__ReadIndexResult m = HF__READ_INDEX_RESULT__INIT;
    (void)state;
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
static void test_read_index_response_is_accepted_after_a_retry(void **state)
{
    Hf__Entry entries[1] = {rig_entry(2)};
    Hf__PeerFrame f = HF__PEER_FRAME__INIT;
    Hf__ReadIndexResult m = HF__READ_INDEX_RESULT__INIT;
    (void)state;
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

static void test_read_without_quorum_times_out(void **state)
{
    (void)state;
    rig_open(&rig, &three);
    assert_int_equal(replica_read(rig.r, rig.now_ns, 5, rig.now_ns + 100 * RIG_MS), REPLICA_OK);
    rig_pass(&rig, 99);
    assert_int_equal(rig.n_reads, 0);
    rig_pass(&rig, 2);
    assert_int_equal(rig.n_reads, 1);
    assert_int_equal(rig.reads[0].status, REPLICA_NO_QUORUM);
    rig_close(&rig);
}

/* ---- Snapshots --------------------------------------------------------------------------- */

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

static void test_many_locks_need_fewer_snapshots(void **state)
{
    (void)state;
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

static void test_snapshot_compacts_the_log(void **state)
{
    (void)state;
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
static void test_log_is_kept_during_a_snapshot_transfer(void **state)
{
    (void)state;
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

static void test_follower_resumes_from_an_installed_snapshot(void **state)
{
    (void)state;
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

static void test_leader_exit_triggers_an_early_election(void **state)
{
    (void)state;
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

/* ---- Digests ----------------------------------------------------------------------------- */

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

static void test_leader_responds_once_to_a_burst_of_digests(void **state)
{
    Hf__Digest m = lead_to_256();
    (void)state;
    rig_forget(&rig);
    for (unsigned i = 0; i < 3; i++) {
        tell_digest(3, &m);
        (void)rig_flush(&rig);
    }
    assert_int_equal(rig_count(&rig, HF__PEER_FRAME__BODY_DIGEST), 1);
    rig_close(&rig);
}

static void test_leader_stops_when_a_quorum_has_another_digest(void **state)
{
    Hf__Digest m = lead_to_256();
    (void)state;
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

static void test_follower_stops_when_a_quorum_has_another_digest(void **state)
{
    Hf__Digest right = HF__DIGEST__INIT, wrong = HF__DIGEST__INIT;
    (void)state;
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

/* ---- Invalid input ----------------------------------------------------------------------- */

static void test_invalid_messages_are_dropped(void **state)
{
    Hf__Entry e = rig_entry(2);
    Hf__PeerFrame f = HF__PEER_FRAME__INIT;
    Hf__RequestVote vote = HF__REQUEST_VOTE__INIT;
    (void)state;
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

static void test_random_frames_do_not_crash_the_replica(void **state)
{
    struct random random = {7};
    struct buf packed = BUF_INIT;
    (void)state;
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

static void test_long_log_is_applied_over_several_turns(void **state)
{
    enum { TURNS = 3, LAST = 1 + TURNS * REPLICA_APPLY_WORK };
    (void)state;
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

static void test_configuration_after_long_log_is_applied_immediately(void **state)
{
    enum { LAST = 1 + 2 * REPLICA_APPLY_WORK };
    (void)state;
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_bootstrap_requires_an_odd_number_of_voters),
        cmocka_unit_test(test_corrupt_configuration_is_decoded_safely),
        cmocka_unit_test(test_inconsistent_stored_state_is_rejected),
        cmocka_unit_test(test_log_older_than_the_snapshot_is_dropped),
        cmocka_unit_test(test_pending_commands_fail_when_leadership_is_lost),
        cmocka_unit_test(test_small_entry_waits_for_a_larger_predecessor),
        cmocka_unit_test(test_expensive_commands_are_applied_over_several_turns),
        cmocka_unit_test(test_cluster_time_pauses_without_a_leader),
        cmocka_unit_test(test_due_deadline_causes_exactly_one_tick),
        cmocka_unit_test(test_follower_applies_entries_in_batches),
        cmocka_unit_test(test_apply_batching_does_not_delay_a_read),
        cmocka_unit_test(test_stalled_node_reads_its_input_before_campaigning),
        cmocka_unit_test(test_follower_responds_while_its_disk_stalls),
        cmocka_unit_test(test_follower_read_waits_for_the_read_index),
        cmocka_unit_test(test_read_index_response_is_accepted_after_a_retry),
        cmocka_unit_test(test_read_without_quorum_times_out),
        cmocka_unit_test(test_many_locks_need_fewer_snapshots),
        cmocka_unit_test(test_snapshot_compacts_the_log),
        cmocka_unit_test(test_log_is_kept_during_a_snapshot_transfer),
        cmocka_unit_test(test_follower_resumes_from_an_installed_snapshot),
        cmocka_unit_test(test_leader_exit_triggers_an_early_election),
        cmocka_unit_test(test_leader_responds_once_to_a_burst_of_digests),
        cmocka_unit_test(test_leader_stops_when_a_quorum_has_another_digest),
        cmocka_unit_test(test_follower_stops_when_a_quorum_has_another_digest),
        cmocka_unit_test(test_invalid_messages_are_dropped),
        cmocka_unit_test(test_random_frames_do_not_crash_the_replica),
        cmocka_unit_test(test_long_log_is_applied_over_several_turns),
        cmocka_unit_test(test_configuration_after_long_log_is_applied_immediately),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
