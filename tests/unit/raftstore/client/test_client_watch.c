/* Tests the client's subscriptions to paths against a scripted node. */
#include "tests/unit/raftstore/client/client_harness.h"
#include "tests/unit/support/test.h"

static void push_at(struct harness *h, uint64_t index, const char *path)
{
    Hf__Event e = HF__EVENT__INIT;
    e.type = LOCK_EFFECT_ENDED;
    e.index = index;
    e.path = pack_binary(bytes_str(path));
    fake_event(h->nodes[0].subscriber, &e);
}

static void push(struct harness *h, uint64_t index)
{
    push_at(h, index, "a/b");
}

TEST(events_resume_without_loss_or_duplicates)
{
    struct harness h;
    const char *const prefixes[] = {"a", NULL};
    harness_init(&h, 1);
    h.nodes[0].applied_index = 10;
    harness_client_with(&h, 1, (struct client_config){.event_prefixes = prefixes});
    RUN_UNTIL(&h, h.nodes[0].n_subscribes == 1);
    assert_int_equal(h.nodes[0].subscribed_from, 0);
    harness_run_ms(&h, 10);
    push(&h, 11);
    push(&h, 12);
    push(&h, 12); /* A third event of index 12 is lost with the connection. */
    RUN_UNTIL(&h, h.n_events == 3);
    fake_node_reset(&h.nodes[0]);
    RUN_UNTIL(&h, h.nodes[0].n_subscribes == 2);
    assert_int_equal(h.nodes[0].subscribed_from, 11);
    harness_run_ms(&h, 10);
    push(&h, 12);
    push(&h, 12);
    push(&h, 12);
    push(&h, 13);
    RUN_UNTIL(&h, h.n_events == 5);
    assert_int_equal(h.event_indices[3], 12);
    assert_int_equal(h.event_indices[4], 13);
    assert_int_equal(h.n_gaps, 0);
    harness_deinit(&h);
}

TEST(one_turn_reads_a_limited_amount)
{
    enum { N = 400, TURN_MAX = 66 }; /* 64 KiB of events with a path of 1000 bytes. */
    struct harness h;
    const char *const prefixes[] = {"", NULL};
    char path[1001] = {0};
    memset(path, 'a', sizeof path - 1);
    harness_init(&h, 1);
    harness_client_with(&h, 1, (struct client_config){.event_prefixes = prefixes});
    RUN_UNTIL(&h, h.nodes[0].n_subscribes == 1);
    harness_run_ms(&h, 10);
    for (unsigned i = 1; i <= N; i++)
        push_at(&h, i, path);
    for (unsigned turn = 0; turn < N && h.n_events < N; turn++) {
        unsigned before = h.n_events;
        (void)uv_run(&h.loop, UV_RUN_ONCE);
        assert_true(h.n_events - before <= TURN_MAX);
    }
    assert_int_equal(h.n_events, N);
    harness_deinit(&h);
}

static struct {
    unsigned n;
    uint64_t version, index;
} watching;

static void on_watch(void *arg, uint64_t version, uint64_t index)
{
    (void)arg;
    watching.n++;
    watching.version = version;
    watching.index = index;
}

TEST(prefixes_are_replaced_without_loss_or_duplicates)
{
    struct harness h;
    const char *const first[] = {"a"}, *const second[] = {"a", "b/c"};
    harness_init(&h, 1);
    h.nodes[0].applied_index = 10;
    watching.n = 0;
    harness_client_with(&h, 1, (struct client_config){.on_watch = on_watch});
    harness_run_ms(&h, 20);
    assert_int_equal(h.nodes[0].n_subscribes, 0); /* No path is watched. */
    assert_int_equal(client_watch(h.client, first, 1), 1);
    RUN_UNTIL(&h, watching.n == 1);
    assert_int_equal(watching.version, 1);
    assert_int_equal(watching.index, 10);
    push_at(&h, 11, "a");
    push_at(&h, 12, "a/x");
    RUN_UNTIL(&h, h.n_events == 2);
    h.nodes[0].applied_index = 13;
    assert_int_equal(client_watch(h.client, second, 2), 2);
    push_at(&h, 13, "a"); /* Sent before the node reads the new prefixes. */
    RUN_UNTIL(&h, watching.n == 2);
    assert_string_equal(h.nodes[0].subscribed_prefixes, "a,b/c");
    assert_int_equal(h.nodes[0].subscribed_from, 0);
    assert_int_equal(watching.version, 2);
    assert_int_equal(watching.index, 13);
    assert_int_equal(h.n_events, 3);
    push_at(&h, 14, "b/cc"); /* Not below a prefix. */
    push_at(&h, 14, "b/c/d");
    RUN_UNTIL(&h, h.n_events == 4);
    assert_int_equal(client_watch(h.client, NULL, 0), 3);
    push_at(&h, 15, "a"); /* In flight, but no longer watched. */
    h.nodes[0].applied_index = 15;
    RUN_UNTIL(&h, watching.n == 3);
    assert_int_equal(h.n_events, 4);
    assert_int_equal(h.n_gaps, 0);
    harness_deinit(&h);
}

static bool
lose_subscribe(struct fake_conn *k, const Hf__ClientFrame *frame, const Hf__Command *command)
{
    (void)k;
    (void)command;
    return frame->body_case == HF__CLIENT_FRAME__BODY_SUBSCRIBE;
}

/* The connection breaks while the replacement is in flight.  The old subscription is resumed, then
 * replaced. */
TEST(prefix_replacement_survives_a_reconnect)
{
    struct harness h;
    const char *const first[] = {"a"}, *const second[] = {"b"}, *const third[] = {"b", "c"};
    harness_init(&h, 1);
    h.nodes[0].applied_index = 10;
    watching.n = 0;
    harness_client_with(&h, 1, (struct client_config){.on_watch = on_watch});
    (void)client_watch(h.client, first, 1);
    RUN_UNTIL(&h, watching.n == 1);
    push_at(&h, 11, "a");
    RUN_UNTIL(&h, h.n_events == 1);
    h.nodes[0].script = lose_subscribe;
    (void)client_watch(h.client, second, 1);
    (void)client_watch(h.client, third, 2);
    harness_run_ms(&h, 20);
    assert_int_equal(h.nodes[0].n_subscribes, 1);
    h.nodes[0].script = NULL;
    h.nodes[0].applied_index = 11;
    fake_node_reset(&h.nodes[0]);
    RUN_UNTIL(&h, watching.n == 2);
    assert_int_equal(h.nodes[0].n_subscribes, 3);
    assert_string_equal(h.nodes[0].subscribed_prefixes, "b,c");
    assert_int_equal(watching.version, 3);
    assert_int_equal(watching.index, 11);
    assert_int_equal(h.n_gaps, 0);
    /* The leader has not yet applied the events that the client has received. */
    push_at(&h, 20, "b");
    RUN_UNTIL(&h, h.n_events == 2);
    h.nodes[0].script = lose_subscribe;
    (void)client_watch(h.client, first, 1);
    harness_run_ms(&h, 20);
    h.nodes[0].script = NULL;
    fake_node_reset(&h.nodes[0]);
    RUN_UNTIL(&h, watching.n == 3);
    assert_int_equal(h.n_gaps, 1);
    push_at(&h, 20, "a"); /* Covered by the gap notification. */
    push_at(&h, 21, "a");
    RUN_UNTIL(&h, h.n_events == 3);
    assert_int_equal(h.event_indices[2], 21);
    harness_deinit(&h);
}

TEST(too_many_prefixes_change_nothing)
{
    struct harness h;
    const char *many[CLIENT_PREFIXES_MAX + 1];
    harness_init(&h, 1);
    watching.n = 0;
    harness_client_with(&h, 1, (struct client_config){.on_watch = on_watch});
    for (size_t i = 0; i <= CLIENT_PREFIXES_MAX; i++)
        many[i] = "a";
    assert_int_equal(client_watch(h.client, many, CLIENT_PREFIXES_MAX + 1), 0);
    assert_int_equal(client_watch(h.client, many, CLIENT_PREFIXES_MAX), 1);
    RUN_UNTIL(&h, watching.n == 1);
    assert_int_equal(watching.version, 1);
    harness_deinit(&h);
}

/* After a reconnect the node has a different log, which is either shorter or was created later. */
TEST(different_log_is_reported_as_a_gap)
{
    static const struct {
        uint64_t index, stamp_ns;
        unsigned n_gaps;
    } table[] = {{500, 7000, 0}, {499, 9000, 1}, {900, 6999, 1}};
    const char *const prefixes[] = {"a", NULL};
    for (size_t i = 0; i < sizeof table / sizeof table[0]; i++) {
        struct harness h;
        Hf__Event e = HF__EVENT__INIT;
        harness_init(&h, 1);
        harness_client_with(&h, 1, (struct client_config){.event_prefixes = prefixes});
        RUN_UNTIL(&h, h.nodes[0].n_subscribes == 1);
        harness_run_ms(&h, 10);
        e.path = pack_binary(bytes_str("a"));
        e.index = 500;
        e.stamp_ns = 7000;
        fake_event(h.nodes[0].subscriber, &e);
        RUN_UNTIL(&h, h.n_events == 1);
        /* The node resumes at that index and cannot detect the mismatch. */
        h.nodes[0].applied_index = 499;
        h.nodes[0].counted_index = table[i].index;
        h.nodes[0].counted_stamp_ns = table[i].stamp_ns;
        fake_node_reset(&h.nodes[0]);
        RUN_UNTIL(&h, h.nodes[0].n_queries == 1);
        RUN_UNTIL(&h, h.nodes[0].n_subscribes == 2 + table[i].n_gaps);
        harness_run_ms(&h, 10);
        assert_int_equal(h.n_gaps, table[i].n_gaps);
        push_at(&h, table[i].index + 1, "a");
        RUN_UNTIL(&h, h.n_events == 2);
        harness_deinit(&h);
    }
}
