/* Tests that a restarted client process keeps the queue positions of its predecessor. */
#include "tests/unit/raftstore/client/client_lives.h"
#include "tests/unit/support/test.h"

static struct {
    uint64_t seq; /* Sequence number of the last queued acquire. */
    uint64_t id;  /* Frame id of that acquire. */
    unsigned n;
    unsigned n_cancels;
    uint64_t canceled_seq;
} waiting;

static bool queue(struct fake_conn *k, const Hf__ClientFrame *frame, const Hf__Command *command)
{
    if (command == NULL || command->op <= LOCK_OP_SESSION_CLOSE)
        return false;
    if (command->op == LOCK_OP_CANCEL) {
        waiting.n_cancels++;
        waiting.canceled_seq = command->cancel_seq;
        fake_code(k, frame->id, LOCK_OK);
        return true;
    }
    if (command->op != LOCK_OP_ACQUIRE || command->wait_ms == 0)
        return false;
    waiting.n++;
    waiting.seq = command->seq;
    fake_code(k, frame->id, LOCK_QUEUED);
    return true;
}

static void grant(struct harness *h, uint64_t index, uint64_t seq)
{
    Hf__Event e = HF__EVENT__INIT;
    e.type = LOCK_EFFECT_GRANTED;
    e.waited = true;
    e.index = index;
    e.seq = seq;
    e.session_id = 1;
    e.token = 4711;
    e.stamp_ns = fake_stamp_ns(&h->cluster);
    fake_event(h->nodes[0].subscriber, &e);
}

static uint64_t begin_to_wait(struct harness *h, struct outcome *o)
{
    lives_begin(h);
    waiting.n = waiting.n_cancels = 0;
    h->nodes[0].script = queue;
    lives_start(h, 5000);
    harness_acquire(h, 0, LOCK_WAIT_FOREVER, 5000, o);
    RUN_UNTIL(h, waiting.n >= 1 && h->nodes[0].n_subscribes >= 1);
    lives_catch_up(h);
    return waiting.seq;
}

TEST(queue_position_survives_a_restart)
{
    struct harness h;
    struct outcome o, again;
    uint64_t seq = begin_to_wait(&h, &o);
    lives_restart(&h, 5000);
    harness_acquire(&h, 0, LOCK_WAIT_FOREVER, 5000, &again);
    client_settle(h.client);
    RUN_UNTIL(&h, waiting.n >= 2 && h.nodes[0].n_subscribes >= 2);
    assert_int_equal(waiting.seq, seq);
    assert_int_equal(h.nodes[0].subscribed_from, 7);
    grant(&h, 20, seq);
    RUN_UNTIL(&h, again.n == 1);
    assert_int_equal(again.code, LOCK_OK);
    assert_int_equal(again.token, 4711);
    assert_int_equal(waiting.n_cancels, 0);
    lives_end(&h);
}

TEST(waiter_receives_its_grant_without_an_event_subscription)
{
    struct harness h;
    struct outcome o, again;
    uint64_t seq = begin_to_wait(&h, &o);
    lives_kill(&h);
    harness_client_with(&h, 1,
                        (struct client_config){.session_ttl_ms = 5000, .records = lives_records});
    harness_acquire(&h, 0, LOCK_WAIT_FOREVER, 5000, &again);
    client_settle(h.client);
    RUN_UNTIL(&h, waiting.n >= 2 && h.nodes[0].n_subscribes >= 2);
    assert_int_equal(h.nodes[0].subscribed_session, 1);
    grant(&h, 20, seq);
    RUN_UNTIL(&h, again.n == 1);
    assert_int_equal(again.token, 4711);
    lives_end(&h);
}

static bool
queue_late(struct fake_conn *k, const Hf__ClientFrame *frame, const Hf__Command *command)
{
    if (!queue(k, frame, command))
        return false;
    if (command->op == LOCK_OP_ACQUIRE)
        waiting.id = frame->id;
    return true;
}

/* The response to a retry arrives after the grant. */
TEST(late_response_is_ignored)
{
    struct harness h;
    struct outcome o, again;
    uint64_t seq = begin_to_wait(&h, &o);
    h.nodes[0].script = queue_late;
    lives_restart(&h, 5000);
    RUN_UNTIL(&h, waiting.n >= 2 && h.nodes[0].n_subscribes >= 2);
    grant(&h, 20, seq);
    fake_code(h.nodes[0].subscriber, waiting.id, LOCK_QUEUED);
    lives_catch_up(&h);
    h.nodes[0].script = NULL;
    harness_acquire(&h, 0, LOCK_WAIT_FOREVER, 5000, &again);
    RUN_UNTIL(&h, again.n == 1); /* The acquire is sent again. */
    assert_int_equal(again.code, LOCK_OK);
    lives_end(&h);
}

TEST(unclaimed_wait_is_canceled)
{
    struct harness h;
    struct outcome o;
    uint64_t seq = begin_to_wait(&h, &o);
    lives_restart(&h, 5000);
    client_settle(h.client);
    RUN_UNTIL(&h, waiting.n_cancels >= 1);
    assert_int_equal(waiting.canceled_seq, seq);
    RUN_UNTIL(&h, client_info(h.client).n_pending == 0);
    lives_end(&h);
}

TEST(new_request_does_not_claim_a_canceled_wait)
{
    struct harness h;
    struct outcome o, again;
    struct client_claimable k;
    lives_begin(&h);
    waiting.n = waiting.n_cancels = 0;
    h.nodes[0].script = queue;
    lives_start(&h, 5000);
    uint64_t handle = harness_acquire(&h, 0, LOCK_WAIT_FOREVER, 5000, &o);
    RUN_UNTIL(&h, waiting.n >= 1);
    lives_catch_up(&h);
    uint64_t seq = waiting.seq;
    lives_go_deaf(&h, false);
    client_cancel(h.client, handle);
    RUN_UNTIL(&h, lives_deaf.n >= 1);
    h.nodes[0].script = queue;
    lives_restart(&h, 5000);
    assert_true(client_claimable_next(h.client, 0, &k)); /* The cancel itself is not claimable. */
    assert_true(k.canceled);
    assert_false(client_claimable_next(h.client, k.handle, &k));
    harness_acquire(&h, 0, LOCK_WAIT_FOREVER, 5000, &again);
    client_settle(h.client);
    RUN_UNTIL(&h, waiting.n_cancels >= 1);
    assert_int_equal(waiting.canceled_seq, seq);
    RUN_UNTIL(&h, waiting.seq != seq);
    assert_int_equal(again.n, 0);
    grant(&h, 20, waiting.seq);
    RUN_UNTIL(&h, again.n == 1);
    assert_int_equal(again.code, LOCK_OK);
    lives_end(&h);
}

static void count(void *arg, const struct client_result *r)
{
    (void)r;
    ++*(int *)arg;
}

/* Park a wait: its number is acknowledged, so only an event can report the grant. */
static void park(struct harness *h)
{
    int n = 0;
    for (int i = 0; i < 1100; i++) {
        Hf__Command command = HF__COMMAND__INIT;
        command.op = LOCK_OP_RELEASE;
        command.token = (uint64_t)i + 1;
        assert_int_equal(client_command(h->client, &command, 60000, count, &n, NULL), 0);
    }
    RUN_UNTIL(h, n == 1100);
    assert_true(lives_executed(h, LOCK_OP_RELEASE, 1099)->ack_seq > waiting.seq);
}

TEST(parked_wait_survives_a_restart)
{
    struct harness h;
    struct outcome o, again;
    uint64_t seq = begin_to_wait(&h, &o);
    park(&h);
    lives_restart(&h, 5000);
    harness_acquire(&h, 0, LOCK_WAIT_FOREVER, 5000, &again);
    client_settle(h.client);
    RUN_UNTIL(&h, h.nodes[0].n_subscribes >= 2);
    lives_catch_up(&h);
    assert_int_equal(waiting.n, 1); /* No retry is needed, because the request is still queued. */
    grant(&h, 20, seq);
    RUN_UNTIL(&h, again.n == 1);
    assert_int_equal(again.token, 4711);
    lives_end(&h);
}

/* The grant event arrives before the wait is claimed, and would not be delivered to the next
 * process. */
TEST(parked_wait_granted_before_its_claim_is_requested_again)
{
    struct harness h;
    struct outcome o, again;
    uint64_t seq = begin_to_wait(&h, &o);
    park(&h);
    lives_restart(&h, 5000);
    RUN_UNTIL(&h, h.nodes[0].n_subscribes >= 2);
    h.nodes[0].script = NULL;
    grant(&h, 20, seq);
    RUN_UNTIL(&h, lives_n_executed(&h, LOCK_OP_ACQUIRE) == 1);
    assert_int_equal(lives_executed(&h, LOCK_OP_CANCEL, 0)->cancel_seq, seq);
    lives_catch_up(&h);
    lives_restart(&h, 5000);
    harness_acquire(&h, 0, LOCK_WAIT_FOREVER, 5000, &again);
    RUN_UNTIL(&h, again.n == 1);
    assert_int_equal(lives_n_executed(&h, LOCK_OP_ACQUIRE), 1);
    assert_int_equal(again.token, lives_executed(&h, LOCK_OP_ACQUIRE, 0)->result_token);
    lives_end(&h);
}

TEST(missed_events_are_a_gap)
{
    struct harness h;
    struct outcome o, again;
    uint64_t seq = begin_to_wait(&h, &o);
    lives_kill(&h);
    h.nodes[0].gap = true;
    h.nodes[0].applied_index = 90;
    lives_start(&h, 5000);
    harness_acquire(&h, 0, LOCK_WAIT_FOREVER, 5000, &again);
    RUN_UNTIL(&h, h.n_gaps == 1);
    RUN_UNTIL(&h, waiting.n >= 2);
    assert_int_equal(waiting.seq, seq);
    lives_end(&h);
}
