/* Tests the client's warm connections to the nodes that do not lead. Time is virtual. */
#include "tests/unit/raftstore/client/client_harness.h"
#include "tests/unit/support/test.h"

#define TICK_MS 1200 /* Longer than the interval of an idle client's connection check. */

static uint64_t skipped_ns;

static uint64_t skipping_mono_ns(const struct clock *c)
{
    (void)c;
    return clock_mono_ns(clock_system()) + skipped_ns;
}

/* Advance the clock that schedules warm connections, and let the client check them once. The
 * session uses another clock, so it does not expire. */
static void pass_s(struct harness *h, uint64_t seconds)
{
    RUN_UNTIL(h, client_in_touch(h->client));
    skipped_ns += seconds * NS_PER_S - TICK_MS * NS_PER_MS;
    harness_run_ms(h, TICK_MS);
}

static unsigned n_connected(const struct harness *h)
{
    struct client_node nodes[HARNESS_NODES];
    unsigned n = 0;
    for (unsigned i = client_nodes(h->client, nodes, HARNESS_NODES); i-- > 0;)
        n += nodes[i].connected;
    return n;
}

/* Start three nodes and a client, and wait until it has found the leader. */
static void begin(struct harness *h, uint64_t session_ttl_ms)
{
    static struct clock clock;
    clock = *clock_system();
    clock.mono_ns = skipping_mono_ns;
    harness_init(h, 3);
    harness_client_with(h, 7,
                        (struct client_config){.clock = &clock, .session_ttl_ms = session_ttl_ms});
    RUN_UNTIL(h, client_in_touch(h->client));
}

static void begin_connected_to_all(struct harness *h)
{
    begin(h, 10000);
    harness_run_ms(h, TICK_MS);
    pass_s(h, 3);
    assert_int_equal(n_connected(h), 3);
}

TEST(test_short_session_uses_one_connection)
{
    struct harness h;
    begin(&h, 10000);
    harness_run_ms(&h, 900);
    assert_int_equal(n_connected(&h), 1);
    harness_deinit(&h);
}

TEST(test_no_warm_connection_without_session)
{
    struct harness h;
    begin(&h, 0);
    harness_run_ms(&h, TICK_MS);
    pass_s(&h, 15);
    assert_int_equal(n_connected(&h), 1);
    harness_deinit(&h);
}

TEST(test_no_warm_connection_with_proxy)
{
    struct harness h;
    harness_init(&h, 3);
    harness_client_with(
        &h, 7,
        (struct client_config){.session_ttl_ms = 10000, .relay = "/nonexistent/holdfast.sock"});
    RUN_UNTIL(&h, client_session_live(h.client));
    harness_run_ms(&h, 4000);
    assert_int_equal(n_connected(&h), 1);
    harness_deinit(&h);
}

TEST(test_failover_opens_no_connection)
{
    struct harness h;
    struct outcome o;
    begin_connected_to_all(&h);
    unsigned before = h.nodes[1].n_connections + h.nodes[2].n_connections;
    harness_lead(&h, 2);
    h.nodes[0].down = true;
    fake_node_reset(&h.nodes[0]);
    harness_acquire(&h, 0, 0, 9000, &o);
    RUN_UNTIL(&h, o.n == 1);
    assert_int_equal(o.status, 0);
    pass_s(&h, 15);
    assert_int_equal(client_info(h.client).node_id, h.nodes[2].id);
    assert_int_equal(h.nodes[1].n_connections + h.nodes[2].n_connections, before);
    h.nodes[0].down = false;
    pass_s(&h, 45);
    assert_int_equal(n_connected(&h), 3);
    harness_deinit(&h);
}

TEST(test_idle_connection_is_pinged_rarely)
{
    struct harness h;
    begin_connected_to_all(&h);
    unsigned before = h.nodes[1].n_pings;
    pass_s(&h, 20);
    assert_int_equal(h.nodes[1].n_pings, before);
    pass_s(&h, 15);
    assert_int_equal(h.nodes[1].n_pings, before + 1);
    h.nodes[1].mute = true;
    pass_s(&h, 35);
    pass_s(&h, 3);
    assert_int_equal(n_connected(&h), 2);
    assert_int_equal(h.n_session_events[CLIENT_SESSION_JEOPARDY], 0);
    harness_deinit(&h);
}

TEST(test_reconnects_are_spread)
{
    struct harness h;
    unsigned n_early = 0, rounds = 8;
    begin_connected_to_all(&h);
    for (unsigned i = 0; i < rounds; i++) {
        fake_node_reset(&h.nodes[1]);
        RUN_UNTIL(&h, n_connected(&h) == 2);
        pass_s(&h, 5);
        n_early += n_connected(&h) == 3;
        if (n_connected(&h) < 3)
            pass_s(&h, 6);
        assert_int_equal(n_connected(&h), 3);
    }
    assert_uint_in_range(n_early, 1, rounds - 1);
    harness_deinit(&h);
}

/* The client ignores a former leader's events, so it must not reuse that subscription. */
TEST(test_former_primary_is_replaced)
{
    struct harness h;
    struct outcome o;
    begin_connected_to_all(&h);
    unsigned before = h.nodes[0].n_connections;
    harness_lead(&h, 1);
    harness_acquire(&h, 0, 0, 9000, &o);
    RUN_UNTIL(&h, o.n == 1);
    pass_s(&h, 15);
    assert_int_equal(client_info(h.client).node_id, h.nodes[1].id);
    assert_int_equal(h.nodes[0].n_connections, before + 1);
    assert_int_equal(n_connected(&h), 3);
    harness_deinit(&h);
}
