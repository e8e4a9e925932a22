/* The client's session and its waits, against a scripted node. */
#include "tests/unit/raftstore/client/client_harness.h"
#include "tests/unit/support/test.h"

#include <errno.h>
#include <poll.h>

static uint64_t now_boot(void)
{
    return clock_boot_ns(clock_system());
}

/* Run the loop until the given number of keepalives has arrived.  @ret_own_ns: the elapsed time,
 * excluding periods in which this process did not run.  Return: the elapsed time. */
static uint64_t until_keepalives(struct harness *h, unsigned n, uint64_t *ret_own_ns)
{
    uint64_t start = now_boot(), before = start, stalled = 0;
    while (h->cluster.n_keepalives < n && before - start < 30 * NS_PER_S) {
        harness_run_ms(h, 1);
        uint64_t now = now_boot();
        if (now - before > 20 * NS_PER_MS)
            stalled += now - before;
        before = now;
    }
    assert_true(h->cluster.n_keepalives >= n);
    *ret_own_ns = before - start - stalled;
    return before - start;
}

TEST(keepalive_is_sent_every_third_of_the_ttl)
{
    enum { TTL_MS = 2100, N = 4 };
    struct harness h;
    struct outcome o[10];
    uint64_t own_ns;
    harness_init(&h, 1);
    harness_client(&h, 1, TTL_MS);
    RUN_UNTIL(&h, client_session_live(h.client));
    for (int i = 0; i < 10; i++) /* The number of holds does not affect the rate. */
        harness_acquire(&h, 0, 0, 10000, &o[i]);
    unsigned already = h.cluster.n_keepalives;
    uint64_t took = until_keepalives(&h, already + N, &own_ns);
    assert_true(took > (N - 1) * (TTL_MS / 3) * NS_PER_MS); /* The first may be due already. */
    assert_true(own_ns < N * (TTL_MS * 5 / 12) * NS_PER_MS);
    assert_int_equal(h.cluster.n_opens, 1);
    assert_int_equal(h.n_session_events[CLIENT_SESSION_OPENED], 1);
    assert_int_equal(h.n_session_events[CLIENT_SESSION_LOST], 0);
    harness_deinit(&h);
}

TEST(a_silent_cluster_means_jeopardy_then_loss_at_the_deadline)
{
    struct harness h;
    harness_init(&h, 1);
    harness_client(&h, 1, 1800);
    RUN_UNTIL(&h, h.cluster.n_keepalives == 1);
    harness_run_ms(&h, 20);
    uint64_t deadline = client_info(h.client).session_deadline_boot_ns;
    assert_true(deadline > now_boot());
    h.nodes[0].mute = true;
    RUN_UNTIL(&h, h.n_session_events[CLIENT_SESSION_JEOPARDY] == 1);
    assert_true(client_info(h.client).jeopardy);
    assert_true(now_boot() + 150 * NS_PER_MS < deadline);
    RUN_UNTIL(&h, h.n_session_events[CLIENT_SESSION_LOST] == 1);
    uint64_t at = h.session_event_boot_ns[CLIENT_SESSION_LOST];
    assert_true(at >= deadline && at - deadline < 2000 * NS_PER_MS);
    /* The cluster has kept the lapsed session, so it resumes. */
    h.nodes[0].mute = false;
    RUN_UNTIL(&h, h.n_session_events[CLIENT_SESSION_RESUMED] == 1);
    assert_int_equal(h.n_session_events[CLIENT_SESSION_SAFE], 0);
    assert_false(client_info(h.client).jeopardy);
    assert_int_equal(h.cluster.n_opens, 1);
    harness_deinit(&h);
}

TEST(jeopardy_ends_when_a_keepalive_is_acknowledged)
{
    struct harness h;
    harness_init(&h, 1);
    harness_client(&h, 1, 2400);
    RUN_UNTIL(&h, h.n_session_events[CLIENT_SESSION_OPENED] == 1);
    h.nodes[0].mute = true;
    RUN_UNTIL(&h, h.n_session_events[CLIENT_SESSION_JEOPARDY] == 1);
    h.nodes[0].mute = false;
    RUN_UNTIL(&h, h.n_session_events[CLIENT_SESSION_SAFE] == 1);
    assert_int_equal(h.n_session_events[CLIENT_SESSION_LOST], 0);
    harness_deinit(&h);
}

static bool is_checking;

static bool is_checking_holds(void *arg)
{
    (void)arg;
    return is_checking;
}

static void expect_no_extension(struct harness *h, uint64_t deadline_ns)
{
    unsigned n_keepalives = h->cluster.n_keepalives;
    RUN_UNTIL(h, h->cluster.n_keepalives > n_keepalives + 1);
    assert_int_equal(client_info(h->client).session_deadline_boot_ns, deadline_ns);
}

TEST(keepalive_does_not_overtake_the_news_of_a_break)
{
    struct harness h;
    Hf__Event event = HF__EVENT__INIT;
    harness_init(&h, 1);
    h.cluster.broken_index = event.index = 20;
    harness_client_with(&h, 1,
                        (struct client_config){.session_ttl_ms = 600000,
                                               .session_pace_ms = 300,
                                               .events_session = true,
                                               .is_checking_holds = is_checking_holds});
    RUN_UNTIL(&h, client_session_live(h.client) && h.nodes[0].subscriber != NULL);
    uint64_t deadline_ns = client_info(h.client).session_deadline_boot_ns;
    expect_no_extension(&h, deadline_ns);
    is_checking = true; /* As after a gap. */
    event.type = LOCK_EFFECT_ENDED;
    event.session_id = client_info(h.client).session_id;
    fake_event(h.nodes[0].subscriber, &event);
    RUN_UNTIL(&h, h.n_events == 1);
    expect_no_extension(&h, deadline_ns);
    is_checking = false;
    RUN_UNTIL(&h, client_info(h.client).session_deadline_boot_ns > deadline_ns);
    harness_deinit(&h);
}

/* Execute a command, and keep the client from reading the response for 100 ms. */
static bool
respond_late(struct fake_conn *k, const Hf__ClientFrame *frame, const Hf__Command *command)
{
    uint64_t *executed_boot_ns = k->node->arg;
    if (command == NULL)
        return false;
    *executed_boot_ns = now_boot();
    fake_execute(k, frame->id, command);
    (void)poll(NULL, 0, 100);
    return true;
}

TEST(late_response_extends_no_deadline)
{
    enum { TTL_MS = 3000 };
    struct harness h;
    struct outcome o;
    uint64_t executed_boot_ns = 0;
    harness_init(&h, 1);
    h.nodes[0].script = respond_late;
    h.nodes[0].arg = &executed_boot_ns;
    harness_client(&h, 1, TTL_MS);
    RUN_UNTIL(&h, client_session_live(h.client));
    assert_true(client_info(h.client).session_deadline_boot_ns <
                executed_boot_ns + TTL_MS * NS_PER_MS);
    harness_acquire(&h, TTL_MS, 0, 2000, &o);
    RUN_UNTIL(&h, o.n == 1);
    assert_true(o.deadline_boot_ns > now_boot());
    assert_true(o.deadline_boot_ns < executed_boot_ns + TTL_MS * NS_PER_MS);
    harness_deinit(&h);
}

static bool
drop_acquires(struct fake_conn *k, const Hf__ClientFrame *frame, const Hf__Command *command)
{
    (void)k;
    (void)frame;
    return command != NULL && command->op == LOCK_OP_ACQUIRE;
}

TEST(expired_session_fails_its_commands_and_is_replaced)
{
    struct harness h;
    struct outcome o, next;
    harness_init(&h, 1);
    harness_client(&h, 1, 1500);
    h.nodes[0].script = drop_acquires;
    harness_acquire(&h, 0, 0, 5000, &o);
    RUN_UNTIL(&h, h.cluster.n_keepalives == 1);
    h.cluster.session_ended = 1;
    RUN_UNTIL(&h, o.n == 1);
    assert_int_equal(o.status, 0);
    assert_int_equal(o.code, LOCK_NO_SESSION);
    h.nodes[0].script = NULL;
    harness_acquire(&h, 0, 0, 5000, &next); /* An unsent command moves to the new session. */
    RUN_UNTIL(&h, next.n == 1);
    assert_int_equal(next.code, LOCK_OK);
    assert_int_equal(h.n_session_events[CLIENT_SESSION_ENDED], 1);
    assert_int_equal(h.n_session_events[CLIENT_SESSION_OPENED], 2);
    assert_int_equal(h.cluster.n_executed, 1);
    assert_int_equal(h.cluster.executed[0].session_id, 2);
    assert_int_equal(h.cluster.executed[0].seq, 1);
    harness_deinit(&h);
}

TEST(command_result_can_report_session_expiry)
{
    struct harness h;
    struct outcome o;
    harness_init(&h, 1);
    harness_client(&h, 1, 30000);
    harness_acquire(&h, 0, 0, 5000, &o);
    RUN_UNTIL(&h, o.n == 1);
    h.cluster.session_ended = 1;
    harness_acquire(&h, 0, 0, 5000, &o);
    RUN_UNTIL(&h, o.n == 1);
    assert_int_equal(o.code, LOCK_NO_SESSION);
    RUN_UNTIL(&h, h.n_session_events[CLIENT_SESSION_OPENED] == 2);
    harness_deinit(&h);
}

static bool lapsed; /* The session has lapsed; a keepalive resumes it. */

static bool
refuse_while_lapsed(struct fake_conn *k, const Hf__ClientFrame *frame, const Hf__Command *command)
{
    if (command == NULL)
        return false;
    if (command->op == LOCK_OP_SESSION_KEEPALIVE)
        lapsed = false;
    if (!lapsed || command->op != LOCK_OP_ACQUIRE)
        return false;
    fake_code(k, frame->id, LOCK_NO_SESSION);
    return true;
}

/* A lapsed session rejects commands like an expired one, but can be resumed. */
TEST(lapsed_session_is_resumed)
{
    struct harness h;
    struct outcome o;
    harness_init(&h, 1);
    harness_client(&h, 1, 60000); /* The next keepalive is due after 20 s. */
    RUN_UNTIL(&h, h.n_session_events[CLIENT_SESSION_OPENED] == 1);
    h.nodes[0].script = refuse_while_lapsed;
    lapsed = true;
    harness_acquire(&h, 0, 0, 5000, &o);
    RUN_UNTIL(&h, o.n == 1);
    assert_int_equal(o.code, LOCK_OK);
    assert_int_equal(h.n_session_events[CLIENT_SESSION_ENDED], 0);
    assert_int_equal(h.cluster.n_opens, 1);
    harness_deinit(&h);
}

/* An old copy of the cluster's data may contain the session but lack some of its holds. */
TEST(cluster_time_regression_invalidates_the_session)
{
    struct harness h;
    harness_init(&h, 1);
    h.cluster.start_ns -= 100 * NS_PER_S;
    harness_client(&h, 1, 600);
    RUN_UNTIL(&h, h.cluster.n_keepalives == 1);
    assert_int_equal(h.n_session_events[CLIENT_SESSION_ENDED], 0);
    h.cluster.start_ns += 100 * NS_PER_S;
    RUN_UNTIL(&h, h.n_session_events[CLIENT_SESSION_OPENED] == 2);
    assert_int_equal(h.n_session_events[CLIENT_SESSION_ENDED], 1);
    unsigned n = h.cluster.n_keepalives;
    /* The client has adopted the new cluster time. */
    RUN_UNTIL(&h, h.cluster.n_keepalives > n + 1);
    assert_int_equal(h.n_session_events[CLIENT_SESSION_ENDED], 1);
    harness_deinit(&h);
}

TEST(close_terminates_the_session_and_fails_pending_requests)
{
    struct harness h;
    struct outcome o, query = {0};
    Hf__Query q = HF__QUERY__INIT;
    harness_init(&h, 1);
    harness_client(&h, 1, 5000);
    RUN_UNTIL(&h, h.n_session_events[CLIENT_SESSION_OPENED] == 1);
    h.nodes[0].script = drop_acquires;
    harness_acquire(&h, 0, 0, CLIENT_NO_TIMEOUT, &o);
    client_close(h.client, 2000, harness_on_closed, &h);
    assert_int_equal(client_query(h.client, &q, 1, false, harness_on_reply, &query), -ESHUTDOWN);
    RUN_UNTIL(&h, h.client_gone);
    assert_int_equal(o.n, 1);
    assert_int_equal(o.status, -ECANCELED);
    assert_int_equal(h.cluster.n_closes, 1);
    harness_deinit(&h);
}

TEST(closing_does_not_wait_longer_than_the_grace)
{
    struct harness h;
    harness_init(&h, 1);
    harness_client(&h, 1, 60000);
    RUN_UNTIL(&h, h.n_session_events[CLIENT_SESSION_OPENED] == 1);
    h.nodes[0].mute = true;
    uint64_t start = now_boot();
    client_close(h.client, 100, harness_on_closed, &h);
    RUN_UNTIL(&h, h.client_gone);
    assert_true(now_boot() - start >= 99 * NS_PER_MS);
    harness_deinit(&h);
}

TEST(abandon_leaves_the_session_open)
{
    struct harness h;
    harness_init(&h, 1);
    harness_client(&h, 1, 5000);
    RUN_UNTIL(&h, h.n_session_events[CLIENT_SESSION_OPENED] == 1);
    client_abandon(h.client, harness_on_closed, &h);
    RUN_UNTIL(&h, h.client_gone);
    harness_run_ms(&h, 20);
    assert_int_equal(h.cluster.n_closes, 0);
    harness_deinit(&h);
}

static struct {
    uint64_t id; /* Frame of the open that is not answered yet. */
} slow;

/* Withhold the response to the first open until a second one arrives, then respond to both. */
static bool
answer_opens_late(struct fake_conn *k, const Hf__ClientFrame *frame, const Hf__Command *command)
{
    Hf__Result r = HF__RESULT__INIT;
    if (command == NULL || command->op != LOCK_OP_SESSION_OPEN)
        return false;
    if (slow.id == 0) {
        slow.id = frame->id;
        return true;
    }
    r.ttl_ms = command->ttl_ms;
    r.session_id = ++k->node->cluster->session_last;
    r.stamp_ns = fake_stamp_ns(k->node->cluster) - NS_PER_S; /* It took effect a second ago. */
    r.deadline_ns = r.stamp_ns + r.ttl_ms * NS_PER_MS;
    fake_result(k, slow.id, &r);
    r.session_id = ++k->node->cluster->session_last;
    r.stamp_ns = fake_stamp_ns(k->node->cluster);
    r.deadline_ns = r.stamp_ns + r.ttl_ms * NS_PER_MS;
    fake_result(k, frame->id, &r);
    return true;
}

/* Two opens in flight create two sessions.  The deadline must be that of the session in use. */
TEST(a_second_open_does_not_lengthen_the_first_session)
{
    struct harness h;
    harness_init(&h, 1);
    slow.id = 0;
    h.nodes[0].script = answer_opens_late;
    uint64_t start = now_boot();
    harness_client(&h, 1, 30000);
    RUN_UNTIL(&h, h.cluster.session_last == 2);
    harness_run_ms(&h, 20);
    struct client_info info = client_info(h.client);
    assert_int_equal(info.session_id, 1);
    /* No later than 30 s from when the first one was sent. */
    assert_true(info.session_deadline_boot_ns < start + 30 * NS_PER_S + 100 * NS_PER_MS);
    assert_int_equal(h.n_session_events[CLIENT_SESSION_OPENED], 1);
    harness_deinit(&h);
}

/* A recreated or restored cluster has its own clock. */
TEST(deadlines_do_not_mix_the_times_of_two_clusters)
{
    struct harness h;
    struct outcome o;
    harness_init(&h, 1);
    harness_client(&h, 1, 1500);
    harness_acquire(&h, 30000, 0, 10000, &o);
    RUN_UNTIL(&h, o.n == 1);
    h.cluster.session_ended = 1;
    h.cluster.start_ns -= 3600 * NS_PER_S; /* The cluster's clock is now an hour ahead. */
    RUN_UNTIL(&h, h.n_session_events[CLIENT_SESSION_OPENED] == 2);
    harness_acquire(&h, 30000, 0, 10000, &o);
    RUN_UNTIL(&h, o.n == 1);
    assert_int_equal(o.code, LOCK_OK);
    assert_uint_in_range(o.deadline_boot_ns, now_boot(), now_boot() + 30 * NS_PER_S);
    harness_deinit(&h);
}

static bool refuse_first_subscribe(struct fake_conn *k,
                                   const Hf__ClientFrame *frame,
                                   const Hf__Command *command)
{
    (void)command;
    if (frame->body_case != HF__CLIENT_FRAME__BODY_SUBSCRIBE)
        return false;
    k->node->script = NULL;
    fake_failure(k, frame->id, HF__FAILURE__CODE__BUSY);
    return true;
}

TEST(rejected_subscription_is_retried)
{
    struct harness h;
    harness_init(&h, 1);
    h.nodes[0].script = refuse_first_subscribe;
    harness_client_with(&h, 1,
                        (struct client_config){.session_ttl_ms = 300, .events_session = true});
    RUN_UNTIL(&h, h.nodes[0].n_subscribes == 1); /* The refused one isn't counted. */
    assert_int_equal(h.nodes[0].subscribed_session, 1);
    harness_deinit(&h);
}

/* ---- Waiting --------------------------------------------------------------------------- */

static struct {
    uint64_t seq;
    uint64_t session_id;
    unsigned n;
    unsigned n_cancels;
    uint32_t cancel_code; /* The result event of a canceled request; OK: it was granted. */
} waiting;

/* Queue every acquire.  A cancel succeeds and completes the wait. */
static bool
queue_acquires(struct fake_conn *k, const Hf__ClientFrame *frame, const Hf__Command *command)
{
    Hf__Event e = HF__EVENT__INIT;
    if (command == NULL)
        return false;
    if (command->op == LOCK_OP_ACQUIRE) {
        waiting.seq = command->seq;
        waiting.session_id = command->session_id;
        waiting.n++;
        fake_code(k, frame->id, LOCK_QUEUED);
        return true;
    }
    if (command->op != LOCK_OP_CANCEL)
        return false;
    assert_int_equal(command->cancel_seq, waiting.seq);
    waiting.n_cancels++;
    if (waiting.cancel_code == LOCK_OK) {
        fake_code(k, frame->id, LOCK_NOT_FOUND);
        return true;
    }
    fake_execute(k, frame->id, command);
    e.type = LOCK_EFFECT_REFUSED;
    e.waited = true;
    e.index = 50;
    e.code = waiting.cancel_code;
    e.seq = waiting.seq;
    e.session_id = waiting.session_id;
    fake_event(k, &e);
    return true;
}

static void grant_by_event(struct harness *h, uint64_t index, uint64_t token)
{
    Hf__Event e = HF__EVENT__INIT;
    e.type = LOCK_EFFECT_GRANTED;
    e.waited = true;
    e.index = index;
    e.seq = waiting.seq;
    e.session_id = waiting.session_id;
    e.token = token;
    e.stamp_ns = fake_stamp_ns(&h->cluster);
    e.deadline_ns = e.stamp_ns + 10 * NS_PER_S;
    fake_event(h->nodes[0].subscriber, &e);
}

TEST(grant_event_completes_a_wait)
{
    struct harness h;
    struct outcome o;
    harness_init(&h, 1);
    h.nodes[0].script = queue_acquires;
    waiting.n = 0;
    harness_client(&h, 1, 5000);
    RUN_UNTIL(&h, client_session_live(h.client));
    harness_acquire(&h, 10000, LOCK_WAIT_FOREVER, 500, &o);
    RUN_UNTIL(&h, waiting.n == 1);
    assert_int_equal(h.nodes[0].n_subscribes, 1); /* Before the command. */
    assert_int_equal(h.nodes[0].subscribed_session, 1);
    harness_run_ms(&h, 550); /* timeout_ms counts only until it is queued. */
    assert_int_equal(o.n, 0);
    grant_by_event(&h, 20, 4711);
    uint64_t real = now_boot() + 10 * NS_PER_S;
    RUN_UNTIL(&h, o.n == 1);
    assert_int_equal(o.status, 0);
    assert_int_equal(o.code, LOCK_OK);
    assert_int_equal(o.token, 4711);
    assert_true(o.deadline_boot_ns != 0 && o.deadline_boot_ns <= real);
    assert_true(real - o.deadline_boot_ns < 2000 * NS_PER_MS);
    assert_int_equal(h.n_events, 0); /* The caller did not subscribe to events. */
    harness_deinit(&h);
}

TEST(a_wait_survives_a_reconnect_and_a_gap)
{
    struct harness h;
    struct outcome o;
    harness_init(&h, 1);
    h.nodes[0].script = queue_acquires;
    h.nodes[0].applied_index = 7;
    waiting.n = 0;
    harness_client(&h, 1, 5000);
    harness_acquire(&h, 10000, LOCK_WAIT_FOREVER, 5000, &o);
    RUN_UNTIL(&h, waiting.n == 1);
    harness_run_ms(&h, 20);
    fake_node_reset(&h.nodes[0]);
    RUN_UNTIL(&h, h.nodes[0].n_subscribes == 2);
    assert_int_equal(h.nodes[0].subscribed_from, 7);
    harness_run_ms(&h, 50);
    assert_int_equal(waiting.n, 1); /* The event stream resumed, so no retry is needed. */
    h.nodes[0].gap = true;
    h.nodes[0].script = NULL; /* The stored result reports a grant made in the meantime. */
    fake_node_reset(&h.nodes[0]);
    RUN_UNTIL(&h, o.n == 1);
    assert_int_equal(o.code, LOCK_OK);
    assert_int_equal(h.n_gaps, 1);
    harness_deinit(&h);
}

/* Retries get no response, or a failure. */
static int refusal; /* -1: none. */

static bool
refuse_acquires(struct fake_conn *k, const Hf__ClientFrame *frame, const Hf__Command *command)
{
    if (command == NULL || command->op != LOCK_OP_ACQUIRE)
        return false;
    waiting.n++;
    if (refusal >= 0)
        fake_failure(k, frame->id, (Hf__Failure__Code)refusal);
    return true;
}

static void ask_after_a_gap(int failure, bool is_reset)
{
    struct harness h;
    struct outcome o;
    harness_init(&h, 1);
    h.nodes[0].script = queue_acquires;
    h.nodes[0].applied_index = 7;
    waiting.n = 0;
    harness_client(&h, 1, 5000);
    harness_acquire(&h, 10000, LOCK_WAIT_FOREVER, 1000, &o);
    RUN_UNTIL(&h, waiting.n == 1);
    harness_run_ms(&h, 20);
    refusal = failure;
    h.nodes[0].script = refuse_acquires;
    h.nodes[0].gap = true;
    fake_node_reset(&h.nodes[0]);
    RUN_UNTIL(&h, waiting.n >= 2);
    assert_int_equal(o.n, 0);
    h.nodes[0].script = NULL; /* Granted meanwhile. */
    h.nodes[0].gap = false;
    if (is_reset)
        fake_node_reset(&h.nodes[0]);
    RUN_UNTIL(&h, o.n == 1);
    assert_int_equal(o.code, LOCK_OK);
    harness_deinit(&h);
}

/* After an event gap, the client retries the acquire until it gets a response. */
TEST(wait_survives_a_lost_retry_after_a_gap)
{
    ask_after_a_gap(-1, true);
    ask_after_a_gap(-1, false);
    ask_after_a_gap(HF__FAILURE__CODE__BUSY, false);
    ask_after_a_gap(HF__FAILURE__CODE__UNKNOWN, false);
    ask_after_a_gap(HF__FAILURE__CODE__SHUTTING_DOWN, true);
}

/* Send an event for the subscription of the previous term before confirming the new one. */
static bool tell_first(struct fake_conn *k, const Hf__ClientFrame *f, const Hf__Command *command)
{
    if (f->body_case == HF__CLIENT_FRAME__BODY_SUBSCRIBE) {
        Hf__Event e = HF__EVENT__INIT;
        e.type = LOCK_EFFECT_WANTED;
        e.index = 30;
        e.session_id = waiting.session_id;
        fake_event(k, &e);
    }
    return queue_acquires(k, f, command);
}

TEST(wait_survives_reelection_of_the_same_leader)
{
    struct harness h;
    struct outcome o, other;
    harness_init(&h, 1);
    h.nodes[0].script = queue_acquires;
    h.nodes[0].applied_index = 7;
    waiting.n = 0;
    harness_client(&h, 1, 5000);
    harness_acquire(&h, 10000, LOCK_WAIT_FOREVER, 5000, &o);
    RUN_UNTIL(&h, waiting.n == 1);
    RUN_UNTIL(&h, h.nodes[0].n_subscribes == 1);
    uint64_t seq = waiting.seq, id = h.nodes[0].leader_id;
    h.nodes[0].script = NULL;
    h.nodes[0].leader_id = 0; /* The cluster has no leader now. */
    harness_acquire(&h, 0, 0, 5000, &other);
    RUN_UNTIL(&h, client_info(h.client).leader_id == 0);
    h.nodes[0].script = tell_first;
    h.nodes[0].leader_id = id;
    RUN_UNTIL(&h, h.nodes[0].n_subscribes == 2);
    assert_int_equal(h.nodes[0].n_connections, 1); /* The connection is reused. */
    assert_int_equal(h.nodes[0].subscribed_from, 7);
    waiting.seq = seq;            /* The other acquire was retried. */
    grant_by_event(&h, 20, 4711); /* Older than the event that was delivered first. */
    RUN_UNTIL(&h, o.n == 1);
    assert_int_equal(o.token, 4711);
    harness_deinit(&h);
}

TEST(canceled_wait_completes_once)
{
    struct harness h;
    struct outcome o;
    harness_init(&h, 1);
    h.nodes[0].script = queue_acquires;
    waiting.n = waiting.n_cancels = 0;
    waiting.cancel_code = LOCK_CANCELED;
    harness_client(&h, 1, 5000);
    uint64_t handle = harness_acquire(&h, 0, LOCK_WAIT_FOREVER, 5000, &o);
    RUN_UNTIL(&h, waiting.n == 1);
    harness_run_ms(&h, 10);
    client_cancel(h.client, handle);
    client_cancel(h.client, handle);
    assert_int_equal(o.n, 0);
    RUN_UNTIL(&h, o.n == 1);
    assert_int_equal(o.code, LOCK_CANCELED);
    RUN_UNTIL(&h, client_info(h.client).n_pending == 0);
    /* A grant races with the cancel and its event is lost, so the retry reports it. */
    waiting.cancel_code = LOCK_OK;
    handle = harness_acquire(&h, 0, LOCK_WAIT_FOREVER, 5000, &o);
    RUN_UNTIL(&h, waiting.n == 2);
    harness_run_ms(&h, 10);
    client_cancel(h.client, handle);
    RUN_UNTIL(&h, waiting.n_cancels == 2);
    h.nodes[0].script = NULL;
    RUN_UNTIL(&h, o.n == 1);
    assert_int_equal(o.code, LOCK_OK);
    /* An unsent request is canceled locally. */
    h.nodes[0].down = true;
    fake_node_reset(&h.nodes[0]);
    RUN_UNTIL(&h, !client_info(h.client).connected);
    handle = harness_acquire(&h, 0, LOCK_WAIT_FOREVER, 5000, &o);
    client_cancel(h.client, handle);
    assert_int_equal(o.n, 0);
    RUN_UNTIL(&h, o.n == 1);
    assert_int_equal(o.code, LOCK_CANCELED);
    harness_deinit(&h);
}

TEST(waiting_command_does_not_block_new_commands)
{
    struct harness h;
    struct outcome o, other;
    harness_init(&h, 1);
    h.nodes[0].script = queue_acquires;
    waiting.n = 0;
    harness_client_with(&h, 1, (struct client_config){.session_ttl_ms = 5000, .inflight_max = 1});
    harness_acquire(&h, 0, LOCK_WAIT_FOREVER, 5000, &o);
    RUN_UNTIL(&h, waiting.n == 1);
    uint64_t seq = waiting.seq;
    h.nodes[0].script = NULL;
    for (int i = 0; i < 5; i++) {
        harness_acquire(&h, 0, 0, 5000, &other);
        RUN_UNTIL(&h, other.n == 1);
    }
    /* A pending command is never acknowledged. */
    assert_true(fake_find(&h.cluster, LOCK_OP_ACQUIRE, 4)->ack_seq < seq);
    waiting.seq = seq;
    grant_by_event(&h, 3, 9);
    RUN_UNTIL(&h, o.n == 1);
    harness_deinit(&h);
}

/* A long wait is parked: its number is acknowledged so that the session's results do not pile
 * up. */
TEST(long_wait_does_not_block_acknowledgements)
{
    struct harness h;
    struct outcome o, other;
    harness_init(&h, 1);
    h.nodes[0].script = queue_acquires;
    waiting.n = 0;
    harness_client(&h, 1, 60000);
    harness_acquire(&h, 0, LOCK_WAIT_FOREVER, 5000, &o);
    RUN_UNTIL(&h, waiting.n == 1);
    uint64_t seq = waiting.seq;
    h.nodes[0].script = NULL;
    for (int i = 0; i < 1500; i++) {
        harness_acquire(&h, 0, 0, 5000, &other);
        while (other.n == 0)
            (void)uv_run(&h.loop, UV_RUN_ONCE);
    }
    assert_true(fake_find(&h.cluster, LOCK_OP_ACQUIRE, 1499)->ack_seq > seq);
    /* Its outcome still comes by event. */
    waiting.seq = seq;
    grant_by_event(&h, 3, 9);
    RUN_UNTIL(&h, o.n == 1);
    assert_int_equal(o.token, 9);
    harness_deinit(&h);
}

/* After an event gap, a parked (already acknowledged) wait is canceled and requested again. */
TEST(a_parked_wait_survives_a_gap)
{
    struct harness h;
    struct outcome o, other;
    harness_init(&h, 1);
    h.nodes[0].script = queue_acquires;
    waiting.n = 0;
    harness_client(&h, 1, 60000);
    harness_acquire(&h, 0, LOCK_WAIT_FOREVER, 5000, &o);
    RUN_UNTIL(&h, waiting.n == 1);
    uint64_t seq = waiting.seq;
    h.nodes[0].script = NULL;
    for (int i = 0; i < 1100; i++) {
        harness_acquire(&h, 0, 0, 5000, &other);
        while (other.n == 0)
            (void)uv_run(&h.loop, UV_RUN_ONCE);
    }
    h.nodes[0].gap = true;
    fake_node_reset(&h.nodes[0]);
    RUN_UNTIL(&h, o.n == 1);
    assert_int_equal(o.code, LOCK_OK);
    const struct fake_executed *cancel = fake_find(&h.cluster, LOCK_OP_CANCEL, 0);
    const struct fake_executed *again = fake_find(&h.cluster, LOCK_OP_ACQUIRE, 1100);
    assert_non_null(cancel);
    assert_non_null(again);
    assert_int_equal(cancel->cancel_seq, seq);
    assert_true(again->seq > cancel->seq);
    RUN_UNTIL(&h, client_info(h.client).n_pending == 0);
    harness_deinit(&h);
}
