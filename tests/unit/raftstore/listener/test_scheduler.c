/* Tests fair scheduling of requests, in the scheduler alone and through the listener. */
#include "tests/unit/raftstore/listener/listener_harness.h"

#include "raftstore/listener/scheduler.h"
#include "raftstore/lock/lock.h"
#include "tests/unit/support/test.h"

#include <stdlib.h>
#include <string.h>

/* ---- The scheduler ----------------------------------------------------------------------- */

enum { WINDOW = 32, FLOWS = 7 };

/* A client that keeps `depth` requests outstanding.  Each frame holds its sequence number. */
struct load {
    struct flow flow;
    unsigned depth, n_sent, n_started, n_done;
};

/* A model of the replica, which completes one request at a time in FIFO order. */
struct model {
    struct scheduler scheduler;
    struct load *fifo[WINDOW + FLOWS];
    unsigned n_fifo;
};

static void model_start(struct model *m, struct load *l, unsigned number)
{
    assert_int_equal(number, l->n_started++);
    assert_true(m->n_fifo < WINDOW + FLOWS);
    assert_int_equal(scheduler_start(&m->scheduler, &l->flow, sizeof number), 1);
    m->fifo[m->n_fifo++] = l;
}

static void model_send(struct model *m, struct load *l)
{
    for (; l->n_sent - l->n_done < l->depth; l->n_sent++) {
        if (scheduler_admits(&m->scheduler, &l->flow))
            model_start(m, l, l->n_sent);
        else
            scheduler_enqueue(&m->scheduler, &l->flow, 0, bytes_of(&l->n_sent, sizeof l->n_sent));
    }
}

static void model_step(struct model *m)
{
    struct load *l = m->fifo[0];
    struct scheduled *q;
    memmove(m->fifo, m->fifo + 1, --m->n_fifo * sizeof(struct load *));
    scheduler_finish(&m->scheduler, &l->flow, 1);
    l->n_done++;
    model_send(m, l);
    while ((q = scheduler_take_next(&m->scheduler)) != NULL) {
        unsigned number;
        memcpy(&number, q->frame, sizeof number);
        model_start(m, q->flow->owner, number);
        free(q);
    }
}

static void empty_flow(struct scheduler *s, struct flow *f)
{
    struct scheduled *q;
    while ((q = scheduler_take(s, f)) != NULL)
        free(q);
}

TEST(test_busy_flows_share_equally)
{
    static const unsigned depths[FLOWS] = {5000, 1000, 100, 50, 50, 20, 1};
    struct load loads[FLOWS];
    struct load *bystander = &loads[FLOWS - 1];
    struct model m = {0};
    scheduler_init(&m.scheduler, WINDOW, 1);
    for (unsigned i = 0; i < FLOWS; i++) {
        loads[i] = (struct load){.depth = depths[i]};
        flow_init(&loads[i].flow, &loads[i]);
        model_send(&m, &loads[i]);
    }
    for (unsigned round = 0; round < 1000; round++) {
        unsigned before = bystander->n_done, steps = 0;
        for (; bystander->n_done == before; steps++)
            model_step(&m);
        assert_uint_in_range(steps, 1, WINDOW + FLOWS);
    }
    /* The first flow had the whole window before the others arrived. */
    assert_uint_in_range(loads[0].n_done, loads[1].n_done, loads[1].n_done + WINDOW + 1);
    for (unsigned i = 2; i < FLOWS - 1; i++)
        assert_uint_in_range(loads[i].n_started, loads[1].n_started - 1, loads[1].n_started + 1);
    for (unsigned i = 0; i < FLOWS; i++)
        empty_flow(&m.scheduler, &loads[i].flow);
    assert_true(scheduler_due_ns(&m.scheduler) == UINT64_MAX);
}

TEST(test_large_requests_cost_more)
{
    struct scheduler s;
    struct flow f;
    scheduler_init(&s, WINDOW, 1);
    flow_init(&f, NULL);
    unsigned cost = scheduler_start(&s, &f, (size_t)WINDOW * 1024);
    assert_false(scheduler_admits(&s, &f));
    scheduler_finish(&s, &f, cost);
    (void)scheduler_start(&s, &f, 100);
    assert_true(scheduler_admits(&s, &f));
}

TEST(test_flows_share_the_queue_memory_limit)
{
    static const uint8_t frame[60000];
    struct scheduler s;
    struct flow large, small;
    struct scheduled *q;
    scheduler_init(&s, 1, 1);
    flow_init(&large, NULL);
    flow_init(&small, NULL);
    scheduler_enqueue(&s, &small, 0, bytes_of(frame, sizeof frame));
    for (unsigned i = 0; i < 1000; i++) {
        scheduler_enqueue(&s, &large, i, bytes_of(frame, sizeof frame));
        while ((q = scheduler_take_excess(&s, &large)) != NULL)
            free(q);
    }
    assert_uint_in_range(large.queued_bytes, SCHEDULER_BYTES_MAX / 2 - 2 * sizeof frame,
                         SCHEDULER_BYTES_MAX / 2);
    assert_null(scheduler_take_excess(&s, &small));
    empty_flow(&s, &large);
    empty_flow(&s, &small);
}

/* ---- The listener ------------------------------------------------------------------------ */

static struct listener_test t;
static struct raw heavy, light;

static uint64_t now_ns(void)
{
    return clock_mono_ns(clock_system());
}

/* Wait until the listener has read all that the client sent.  Fails if a response comes first. */
static void barrier(struct raw *r)
{
    lt_send_ping(r, 999);
    assert_int_equal(lt_receive(&t, r)->id, 999);
}

static void complete(unsigned position)
{
    const struct lock_result ok = {.code = LOCK_OK};
    listener_command_done(t.listener, now_ns(), t.submitted[position], REPLICA_OK, &ok, 1);
}

static void expect_result(struct raw *r, uint64_t id)
{
    const Hf__NodeFrame *f = lt_receive(&t, r);
    assert_int_equal(f->body_case, HF__NODE_FRAME__BODY_RESULT);
    assert_int_equal(f->id, id);
}

/* The heavy client fills the window with commands 1 and 2. */
static int setup(void **state)
{
    (void)state;
    lt_begin_with(&t, (struct listener_config){.window = 2});
    lt_greet(&t, &heavy);
    lt_greet(&t, &light);
    lt_send_command(&heavy, 1, LOCK_OP_ACQUIRE);
    lt_send_command(&heavy, 2, LOCK_OP_ACQUIRE);
    barrier(&heavy);
    assert_int_equal(t.n_submitted, 2);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    lt_end(&t);
    raw_close(&heavy);
    raw_close(&light);
    return 0;
}

TEST(test_commands_keep_their_order, setup, teardown)
{
    lt_send_command(&heavy, 3, LOCK_OP_ACQUIRE);
    lt_send_command(&heavy, 4, LOCK_OP_RELEASE);
    lt_send_command(&heavy, 5, LOCK_OP_SESSION_CLOSE);
    barrier(&heavy);
    for (unsigned i = 0; i < 5; i++) {
        assert_int_equal(t.n_submitted, i < 3 ? i + 2 : 5);
        assert_false(listener_can_admit(t.listener));
        complete(i);
        assert_int_equal(listener_can_admit(t.listener), i < 3);
        (void)listener_flush(t.listener, 0);
        expect_result(&heavy, i + 1);
    }
}

TEST(test_heavy_client_delays_neither_others_nor_keepalives, setup, teardown)
{
    lt_send_command(&heavy, 3, LOCK_OP_ACQUIRE);
    lt_send_command(&heavy, 4, LOCK_OP_SESSION_KEEPALIVE);
    barrier(&heavy);
    assert_int_equal(t.n_submitted, 3);
    assert_int_equal(t.urgency, REPLICA_KEEPALIVE);
    lt_send_command(&light, 1, LOCK_OP_SESSION_KEEPALIVE);
    lt_send_command(&light, 2, LOCK_OP_ACQUIRE);
    barrier(&light);
    assert_int_equal(t.n_submitted, 5);
    complete(4);
    expect_result(&light, 2);
}

TEST(test_overdue_upkeep_is_not_rejected, setup, teardown)
{
    lt_send_command(&heavy, 3, LOCK_OP_RENEW);
    lt_send_command(&heavy, 4, LOCK_OP_ACQUIRE);
    lt_send_command(&heavy, 5, LOCK_OP_RELEASE);
    barrier(&heavy);
    uint64_t due_ns = listener_flush(t.listener, 0);
    assert_uint_in_range(due_ns, 1, now_ns() + LISTENER_COMMAND_WAIT_NS);
    assert_int_equal(listener_flush(t.listener, due_ns - 1), due_ns);
    assert_int_equal(t.n_submitted, 2);
    assert_true(listener_flush(t.listener, now_ns() + LISTENER_COMMAND_WAIT_NS) == UINT64_MAX);
    assert_int_equal(t.n_submitted, 4);
    lt_expect_failure(&t, &heavy, 4, HF__FAILURE__CODE__BUSY);
    complete(2);
    complete(3);
    expect_result(&heavy, 3);
    expect_result(&heavy, 5);
}

static bool has_one_connection(void *arg)
{
    (void)arg;
    return listener_stats(t.listener).connections == 1;
}

TEST(test_release_survives_disconnect, setup, teardown)
{
    lt_send_command(&heavy, 3, LOCK_OP_ACQUIRE);
    lt_send_command(&heavy, 4, LOCK_OP_RELEASE);
    raw_close(&heavy);
    assert_true(net_run(&t.net, has_one_connection, NULL, 30000));
    assert_int_equal(t.n_submitted, 3);
    assert_int_equal(t.urgency, REPLICA_UPKEEP);
    /* The closed connection's commands leave the window when they complete. */
    for (unsigned i = 0; i < 3; i++)
        complete(i);
    lt_greet(&t, &heavy);
    lt_send_command(&heavy, 1, LOCK_OP_ACQUIRE);
    lt_send_command(&heavy, 2, LOCK_OP_ACQUIRE);
    barrier(&heavy);
    assert_int_equal(t.n_submitted, 5);
}

TEST(test_reads_have_their_own_window, setup, teardown)
{
    for (unsigned id = 3; id <= 6; id++)
        lt_send_query(&heavy, id);
    barrier(&heavy);
    assert_int_equal(listener_stats(t.listener).requests, 2 + 2);
    uint64_t second_read = t.read_id;
    lt_send_query(&light, 1);
    barrier(&light);
    listener_read_done(t.listener, t.read_id, REPLICA_OK);
    assert_int_equal(lt_receive(&t, &light)->id, 1);

    listener_read_done(t.listener, second_read, REPLICA_OK);
    assert_int_equal(lt_receive(&t, &heavy)->id, 4);
    (void)listener_flush(t.listener, now_ns() + LISTENER_COMMAND_WAIT_NS);
    barrier(&heavy);
    (void)listener_flush(t.listener, now_ns() + LISTENER_READ_WAIT_NS);
    lt_expect_failure(&t, &heavy, 6, HF__FAILURE__CODE__NO_QUORUM);
    listener_read_done(t.listener, t.read_id, REPLICA_OK);
    assert_int_equal(lt_receive(&t, &heavy)->id, 5);
}

/* ---- Budgets of a turn ------------------------------------------------------------------- */

enum { TURN_STEPS = 4 };
static unsigned n_served;
static struct lock_table *table;

/* This clock counts the submitted commands and the served reads. */
static uint64_t count_steps(const struct clock *c)
{
    (void)c;
    return (t.n_submitted + n_served) * NS_PER_US;
}

static void serve_read(void *arg, uint64_t request_id)
{
    (void)arg;
    n_served++;
    listener_read_done(t.listener, request_id, REPLICA_OK);
}

static struct access_state state_with_table(void *arg)
{
    (void)arg;
    return (struct access_state){.table = table};
}

static int setup_turns(void **state)
{
    static const struct clock steps = {.mono_ns = count_steps};
    (void)state;
    n_served = 0;
    table = lock_table_new();
    lt_begin_with(&t, (struct listener_config){.clock = &steps,
                                               .turn_ns = TURN_STEPS * NS_PER_US,
                                               .window = 100,
                                               .serve_read = serve_read,
                                               .state = state_with_table});
    lt_greet(&t, &heavy);
    lt_greet(&t, &light);
    return 0;
}

static int teardown_turns(void **state)
{
    (void)teardown(state);
    lock_table_free(table);
    return 0;
}

/* Run one turn.  Return: true if the previous one has deferred work. */
static bool next_turn(void)
{
    bool has_deferred = listener_begin_turn(t.listener);
    listener_serve_deferred(t.listener);
    return has_deferred;
}

static void confirm_reads(struct raw *r, unsigned n)
{
    uint64_t ids[4 * TURN_STEPS];
    for (unsigned i = 0; i < n; i++) {
        lt_send_query(r, i + 1);
        barrier(r);
        ids[i] = t.read_id;
    }
    for (unsigned i = 0; i < n; i++)
        listener_read_confirmed(t.listener, ids[i]);
}

TEST(test_burst_of_frames_is_divided_into_turns, setup_turns, teardown_turns)
{
    for (unsigned id = 1; id <= 3 * TURN_STEPS; id++)
        lt_send_command(&heavy, id, LOCK_OP_ACQUIRE);
    net_run_for(&t.net, 50);
    for (unsigned turn = 1; turn <= 3; turn++) {
        assert_int_equal(t.n_submitted, turn * TURN_STEPS);
        assert_int_equal(next_turn(), turn < 3);
        net_run_for(&t.net, 50);
    }
    for (unsigned i = 0; i < 3 * TURN_STEPS; i++) {
        complete(i);
        expect_result(&heavy, i + 1);
    }
}

TEST(test_keepalive_overtakes_the_burst_of_another_client, setup_turns, teardown_turns)
{
    for (unsigned id = 1; id <= 4 * TURN_STEPS; id++)
        lt_send_command(&heavy, id, LOCK_OP_ACQUIRE);
    net_run_for(&t.net, 50);
    lt_send_command(&light, 1, LOCK_OP_SESSION_KEEPALIVE);
    net_run_for(&t.net, 50);
    assert_true(next_turn());
    assert_int_equal(t.n_submitted, 2 * TURN_STEPS);
    assert_int_equal(listener_stats(t.listener).keepalives, 1);
}

TEST(test_confirmed_reads_are_served_round_robin_over_several_turns, setup_turns, teardown_turns)
{
    confirm_reads(&heavy, 3 * TURN_STEPS);
    confirm_reads(&light, 1);
    assert_int_equal(n_served, TURN_STEPS);
    assert_true(next_turn());
    assert_int_equal(n_served, 2 * TURN_STEPS);
    assert_int_equal(lt_receive(&t, &light)->body_case, HF__NODE_FRAME__BODY_QUERY);
    assert_true(next_turn() && next_turn() && !next_turn());
    for (unsigned id = 1; id <= 3 * TURN_STEPS; id++)
        assert_int_equal(lt_receive(&t, &heavy)->id, id);
}

TEST(test_disconnect_discards_deferred_reads, setup_turns, teardown_turns)
{
    struct raw gone;
    lt_greet(&t, &gone);
    confirm_reads(&gone, 2 * TURN_STEPS);
    raw_close(&gone);
    net_run_for(&t.net, 50);
    assert_false(next_turn());
    assert_int_equal(n_served, TURN_STEPS);
    assert_int_equal(listener_stats(t.listener).requests, 0);
}

TEST(test_expensive_commands_wait_in_their_own_queue, setup_turns, teardown_turns)
{
    /* A packed RENAME of "a", which may be a directory. */
    static const uint8_t command[] = {0x08, LOCK_OP_RENAME, 0x32, 1, 'a'};
    Hf__ClientFrame frame = HF__CLIENT_FRAME__INIT;
    frame.body_case = HF__CLIENT_FRAME__BODY_COMMAND;
    frame.command = pack_binary(bytes_of(command, sizeof command));
    for (frame.id = 1; frame.id <= 3; frame.id++)
        raw_send_message(&heavy, &frame.base);
    barrier(&heavy);
    assert_int_equal(t.n_submitted, 1);
}
