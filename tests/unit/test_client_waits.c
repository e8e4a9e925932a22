/* Tests that a restarted client process keeps the queue positions of its predecessor. */
#include "client_lives.h"

static struct {
    uint64_t seq; /* Of the last acquire that was queued. */
    uint64_t id;  /* Of its frame. */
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

static void a_place_in_the_queue_stays(void **state)
{
    struct harness h;
    struct outcome o, again;
    (void)state;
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

/* Who asks for no events gets those of what he waits for. */
static void a_wait_is_told_of_without_other_events(void **state)
{
    struct harness h;
    struct outcome o, again;
    (void)state;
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

/* The answer to a repetition comes behind the grant. */
static void a_late_answer_changes_nothing(void **state)
{
    struct harness h;
    struct outcome o, again;
    (void)state;
    uint64_t seq = begin_to_wait(&h, &o);
    h.nodes[0].script = queue_late;
    lives_restart(&h, 5000);
    RUN_UNTIL(&h, waiting.n >= 2 && h.nodes[0].n_subscribes >= 2);
    grant(&h, 20, seq);
    fake_code(h.nodes[0].subscriber, waiting.id, LOCK_QUEUED);
    lives_catch_up(&h);
    h.nodes[0].script = NULL;
    harness_acquire(&h, 0, LOCK_WAIT_FOREVER, 5000, &again);
    RUN_UNTIL(&h, again.n == 1); /* It is asked for once more. */
    assert_int_equal(again.code, LOCK_OK);
    lives_end(&h);
}

static void a_wait_that_nobody_wants_is_canceled(void **state)
{
    struct harness h;
    struct outcome o;
    (void)state;
    uint64_t seq = begin_to_wait(&h, &o);
    lives_restart(&h, 5000);
    client_settle(h.client);
    RUN_UNTIL(&h, waiting.n_cancels >= 1);
    assert_int_equal(waiting.canceled_seq, seq);
    RUN_UNTIL(&h, client_info(h.client).n_pending == 0);
    lives_end(&h);
}

/* The one who was canceled is not whoever asks for the same now. */
static void a_canceled_wait_is_nobody_elses(void **state)
{
    struct harness h;
    struct outcome o, again;
    struct client_claimable k;
    (void)state;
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
    assert_true(client_claimable_next(h.client, 0, &k)); /* The cancel is none. */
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

/* Its number was acknowledged: only the event tells of the grant. */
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

static void a_parked_wait_goes_on(void **state)
{
    struct harness h;
    struct outcome o, again;
    (void)state;
    uint64_t seq = begin_to_wait(&h, &o);
    park(&h);
    lives_restart(&h, 5000);
    harness_acquire(&h, 0, LOCK_WAIT_FOREVER, 5000, &again);
    client_settle(h.client);
    RUN_UNTIL(&h, h.nodes[0].n_subscribes >= 2);
    lives_catch_up(&h);
    assert_int_equal(waiting.n, 1); /* There is nothing to ask: the cluster has it in its queue. */
    grant(&h, 20, seq);
    RUN_UNTIL(&h, again.n == 1);
    assert_int_equal(again.token, 4711);
    lives_end(&h);
}

/* The event comes before anybody has claimed it.  The next client would not hear of it. */
static void a_parked_wait_that_is_granted_early_is_asked_for_anew(void **state)
{
    struct harness h;
    struct outcome o, again;
    (void)state;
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

static void missed_events_are_a_gap(void **state)
{
    struct harness h;
    struct outcome o, again;
    (void)state;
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_place_in_the_queue_stays),
        cmocka_unit_test(a_wait_is_told_of_without_other_events),
        cmocka_unit_test(a_late_answer_changes_nothing),
        cmocka_unit_test(a_wait_that_nobody_wants_is_canceled),
        cmocka_unit_test(a_canceled_wait_is_nobody_elses),
        cmocka_unit_test(a_parked_wait_goes_on),
        cmocka_unit_test(a_parked_wait_that_is_granted_early_is_asked_for_anew),
        cmocka_unit_test(missed_events_are_a_gap),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
