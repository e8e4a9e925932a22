/* Tests how the replica batches commands into log entries, and when it rejects them. */

#include "raftstore/lock/view.h"
#include "raftstore/wire/level.h"
#include "raftstore/wire/pack.h"
#include "tests/unit/raftstore/replica/test_replica_rig.h"
#include "tests/unit/support/test.h"

static struct rig rig;

static const struct rig_stored three = {.term = 1, .n_voters = 3};

/* ---- Group commit ------------------------------------------------------------------------ */

TEST(test_queued_commands_share_one_log_entry)
{
    rig_open(&rig, &three);
    assert_int_equal(rig_submit(&rig, 1), REPLICA_NOT_LEADER);
    rig_ready(&rig);
    uint64_t last = replica_view(rig.r).last_index;
    assert_int_equal(rig_submit(&rig, 1), REPLICA_OK);
    (void)rig_flush(&rig);
    for (uint64_t id = 2; id <= 6; id++)
        assert_int_equal(rig_submit(&rig, id), REPLICA_OK);
    (void)rig_flush(&rig);
    assert_int_equal(replica_view(rig.r).last_index, last + 1); /* One entry is in flight. */
    assert_int_equal(replica_view(rig.r).n_queued, 5);
    rig_ack_all(&rig, 2);
    assert_int_equal(rig.n_commands, 1);
    (void)rig_flush(&rig);
    assert_int_equal(replica_view(rig.r).last_index, last + 2); /* Five in the next entry. */
    rig_ack_all(&rig, 3);
    assert_int_equal(rig.n_commands, 6);
    for (unsigned i = 0; i < 6; i++) {
        assert_int_equal(rig.commands[i].id, i + 1);
        assert_int_equal(rig.commands[i].status, REPLICA_OK);
        assert_true(rig.commands[i].has_result);
    }
    rig_close(&rig);
}

/* Request the lock "held-1", which "owner" holds. Return true if it is proposed immediately. */
static bool ask_for_held(const char *owner, uint64_t wait_ms)
{
    Hf__Command c = HF__COMMAND__INIT;
    struct buf packed = BUF_INIT;
    ProtobufCBinaryData path = pack_binary(bytes_str("held-1"));
    uint64_t last = replica_view(rig.r).last_index;
    c.op = LOCK_OP_ACQUIRE;
    c.session_id = 1;
    c.seq = 1;
    c.n_paths = 1;
    c.paths = &path;
    c.owner = pack_binary(bytes_str(owner));
    c.mode = LOCK_EXCLUSIVE;
    c.wait_ms = wait_ms;
    pack_add(&packed, &c.base);
    assert_int_equal(replica_submit(rig.r, rig.now_ns, 1, REPLICA_ORDINARY, buf_bytes(&packed)),
                     REPLICA_OK);
    buf_deinit(&packed);
    uint64_t wake_ns = rig_flush(&rig);
    bool made = replica_view(rig.r).last_index > last;
    assert_true(made || wake_ns <= rig.now_ns + RIG_MS);
    return made;
}

TEST(test_acquire_that_will_block_is_delayed_for_batching)
{
    rig_open(&rig, &three);
    rig_ready(&rig);
    rig_hold_locks(rig.r->table, 1);
    uint64_t last = replica_view(rig.r).last_index;
    assert_false(ask_for_held("other", 1000));
    assert_false(ask_for_held("another", 1000));
    assert_int_equal(rig_submit(&rig, 2), REPLICA_OK); /* Represents the holder's release. */
    (void)rig_flush(&rig);
    assert_int_equal(replica_view(rig.r).last_index, last + 1); /* All in one entry. */
    assert_int_equal(replica_view(rig.r).n_queued, 0);
    rig_ack_all(&rig, 2);

    assert_false(ask_for_held("other", 1000));
    rig_pass(&rig, 1); /* No other command arrives. */
    assert_int_equal(replica_view(rig.r).last_index, last + 2);
    rig_ack_all(&rig, 2);

    assert_true(ask_for_held("other", 0)); /* A non-blocking request is not delayed. */
    rig_ack_all(&rig, 2);
    assert_true(ask_for_held("owner", 1000)); /* The holder's own request is not delayed. */
    rig_close(&rig);
}

TEST(test_full_queue_rejects_commands)
{
    unsigned n = 0;
    rig_open(&rig, &three);
    rig_ready(&rig);
    while (rig_submit(&rig, n + 1) == REPLICA_OK)
        n++;
    assert_int_equal(n, 8);
    assert_int_equal(rig_submit(&rig, 99), REPLICA_BUSY);
    assert_int_equal(replica_submit(rig.r, rig.now_ns, 1, REPLICA_ORDINARY, (struct bytes){0}),
                     REPLICA_BAD);
    rig_close(&rig);
}

/* As the queue fills, acquires are rejected first, then renewals and releases, then keepalives. */
TEST(test_urgent_commands_have_a_higher_queue_limit)
{
    static const unsigned room[] = {
        [REPLICA_ORDINARY] = 8, [REPLICA_UPKEEP] = 10, [REPLICA_KEEPALIVE] = 12};
    unsigned n = 0;
    rig_open(&rig, &three);
    rig_ready(&rig);
    for (enum replica_urgency u = REPLICA_ORDINARY; u <= REPLICA_KEEPALIVE; u++) {
        while (replica_submit(rig.r, rig.now_ns, n + 1, u, rig_command(LOCK_OP_SESSION_OPEN)) ==
               REPLICA_OK)
            n++;
        assert_int_equal(n, room[u]);
    }
    rig_close(&rig);
}

/* When the oldest command has waited too long, new ones are rejected until the queue drains. */
TEST(test_stalled_queue_rejects_ordinary_commands)
{
    rig_open(&rig, &three);
    rig_ready(&rig);
    for (unsigned i = 1; i <= 5; i++)
        assert_int_equal(rig_submit(&rig, i), REPLICA_OK);
    rig.now_ns += 100 * UINT64_C(1000000);
    assert_int_equal(rig_submit(&rig, 6), REPLICA_OK); /* Exactly at the delay limit. */
    rig.now_ns += 1 * UINT64_C(1000000);
    assert_int_equal(rig_submit(&rig, 7), REPLICA_BUSY);
    assert_int_equal(
        replica_submit(rig.r, rig.now_ns, 8, REPLICA_UPKEEP, rig_command(LOCK_OP_SESSION_OPEN)),
        REPLICA_OK);
    rig_flush(&rig); /* All of them go into an entry. */
    assert_int_equal(rig_submit(&rig, 9), REPLICA_OK);
    for (unsigned i = 10; i <= 12; i++)
        assert_int_equal(rig_submit(&rig, i), REPLICA_OK);
    rig.now_ns += 500 * UINT64_C(1000000);
    /* A short queue accepts despite the delay. */
    assert_int_equal(rig_submit(&rig, 13), REPLICA_OK);
    assert_int_equal(rig_submit(&rig, 14), REPLICA_BUSY);
    rig_close(&rig);
}

/* ---- Keepalives -------------------------------------------------------------------------- */

/* Let time pass on a leader whose follower keeps responding. */
static void pass_acknowledged(uint64_t ms)
{
    for (uint64_t i = 0; i < ms; i++) {
        rig_forget(&rig);
        rig_pass(&rig, 1);
        rig_ack_all(&rig, 2);
        rig_persist(&rig);
    }
}

static void submit_session_command(enum lock_op op, uint64_t session_id, uint64_t ttl_ms)
{
    static uint64_t seq;
    Hf__Command c = HF__COMMAND__INIT;
    struct buf packed = BUF_INIT;
    c.op = op;
    c.session_id = session_id;
    c.seq = session_id != 0 ? ++seq : 0;
    c.ttl_ms = ttl_ms;
    pack_add(&packed, &c.base);
    assert_int_equal(replica_submit(rig.r, rig.now_ns, 1, REPLICA_KEEPALIVE, buf_bytes(&packed)),
                     REPLICA_OK);
    buf_deinit(&packed);
    (void)rig_flush(&rig);
}

static bool note_session(void *arg, const struct lock_session_view *s)
{
    *(uint64_t *)arg = s->session_id;
    return false;
}

/* Start a leader with one session, and return the session's id after `idle_ms`. */
static uint64_t open_with_session(uint64_t ttl_ms, uint64_t idle_ms)
{
    uint64_t id = 0;
    rig_open(&rig, &three);
    rig_ready(&rig);
    pass_acknowledged(5);
    submit_session_command(LOCK_OP_SESSION_OPEN, 0, ttl_ms);
    pass_acknowledged(idle_ms);
    lock_sessions(rig.r->table, 0, note_session, &id);
    assert_int_not_equal(id, 0);
    return id;
}

/* Send a keepalive, and return for how many milliseconds it stays in the queue. */
static unsigned keepalive_delay_ms(uint64_t session_id)
{
    unsigned ms = 0;
    submit_session_command(LOCK_OP_SESSION_KEEPALIVE, session_id, 0);
    for (; replica_view(rig.r).n_queued > 0 && ms < 1000; ms++)
        pass_acknowledged(1);
    return ms;
}

TEST(test_keepalive_delay_depends_on_ttl_and_idle_time)
{
    static const struct {
        uint64_t ttl_ms, idle_ms;
        unsigned delay_ms;
    } cases[] = {
        {10000, 3333, 100}, /* A mount. */
        {1000, 320, 10},    /* A short TTL. */
        {60000, 32, 1},     /* A short TTL with a long grace period. */
        {1000, 500, 0},     /* A late keepalive. */
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct lock_session_view s;
        uint64_t id = open_with_session(cases[i].ttl_ms, cases[i].idle_ms);
        uint64_t arrived_ns = propose_cluster_now_ns(rig.r, rig.now_ns);
        assert_int_equal(keepalive_delay_ms(id), cases[i].delay_ms);
        pass_acknowledged(2);
        assert_true(lock_find_session(rig.r->table, id, &s));
        assert_int_equal(s.deadline_ns, arrived_ns + cases[i].ttl_ms * RIG_MS);
        rig_close(&rig);
    }
}

TEST(test_command_flushes_delayed_keepalives)
{
    uint64_t id = open_with_session(10000, 3333), last = replica_view(rig.r).last_index;
    for (unsigned i = 0; i < 3; i++)
        submit_session_command(LOCK_OP_SESSION_KEEPALIVE, id, 0);
    assert_int_equal(replica_view(rig.r).last_index, last);
    assert_int_equal(rig_submit(&rig, 2), REPLICA_OK);
    (void)rig_flush(&rig);
    assert_int_equal(replica_view(rig.r).last_index, last + 1);
    assert_int_equal(replica_view(rig.r).n_queued, 0);
    rig_close(&rig);
}

TEST(test_keepalive_does_not_delay_expiry)
{
    uint64_t id = open_with_session(10000, 3000);
    submit_session_command(LOCK_OP_SESSION_OPEN, 0, 200);
    pass_acknowledged(190);
    assert_int_equal(keepalive_delay_ms(id), 10); /* The deadline passes during the delay. */
    rig_close(&rig);

    id = open_with_session(10000, 3000);
    submit_session_command(LOCK_OP_SESSION_OPEN, 0, 200);
    pass_acknowledged(199);
    rig.now_ns += 2 * RIG_MS;
    assert_int_equal(keepalive_delay_ms(id), 0); /* The keepalive takes the place of the tick. */
    rig_close(&rig);
}

TEST(test_first_keepalive_of_term_is_not_delayed)
{
    uint64_t id = open_with_session(10000, 3333);
    propose_leader_end(rig.r);
    propose_leader_begin(rig.r);
    pass_acknowledged(1000);
    assert_int_equal(keepalive_delay_ms(id), 0);
    rig_close(&rig);
}

/* ---- Ticks ------------------------------------------------------------------------------- */

/* Make a leader whose table has `n` leases that have just become due together. */
static void open_with_due_leases(unsigned n)
{
    const struct lock_command level = {.op = LOCK_OP_LEVEL, .level = LEVEL_NEWEST};
    struct lock_effects effects;
    rig_open(&rig, &three);
    rig_ready(&rig);
    lock_step(rig.r->table, 0, &level, &effects);
    rig_hold_locks(rig.r->table, n);
    rig.r->lead.base_stamp_ns = lock_next_deadline_ns(rig.r->table);
}

TEST(test_ticks_drain_due_deadlines)
{
    open_with_due_leases(20000);
    for (unsigned i = 0; lock_counts(rig.r->table).holds > 0; i++) {
        uint64_t last = replica_view(rig.r).last_index;
        assert_true(i < 100);
        assert_true(propose_wake_ns(rig.r) <= rig.now_ns);
        (void)rig_flush(&rig);
        assert_true(rig_flush(&rig) > rig.now_ns); /* No busy loop while the tick is in flight. */
        assert_int_equal(replica_view(rig.r).last_index, last + 1);
        assert_int_equal(replica_view(rig.r).n_queued, 0);
        rig_ack_all(&rig, 2);
    }
    rig_close(&rig);
}

TEST(test_pending_tick_ends_with_the_term)
{
    open_with_due_leases(1);
    (void)rig_flush(&rig);
    assert_true(rig.r->lead.tick_pending);
    rig_append_result(&rig, 2, replica_view(rig.r).term + 1, 1, 1);
    assert_int_equal(replica_view(rig.r).state, RAFT_FOLLOWER);
    assert_false(rig.r->lead.tick_pending);
    rig_close(&rig);
}
