/* Tests the client library under load and with unresponsive nodes.  Rejections are immediate,
 * request classes do not block each other, retries are bounded, and silent nodes are avoided until
 * they recover. */
#include "tests/unit/raftstore/client/client_harness.h"

#include "raftstore/base/buf.h"
#include "tests/unit/support/test.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- Helpers ---------------------------------------------------------------------------- */

static void ask(struct harness *h, uint64_t timeout_ms, struct outcome *o)
{
    Hf__Query q = HF__QUERY__INIT;
    *o = (struct outcome){.status = 1};
    q.what = HF__QUERY__WHAT__SHOW;
    q.path = pack_binary(bytes_str("a/b"));
    assert_int_equal(client_query(h->client, &q, timeout_ms, false, harness_on_reply, o), 0);
}

/* Submit a command on "a/b" for this owner.  A nonzero wait_ms makes it blocking. */
static int give(struct harness *h,
                uint32_t op,
                const char *owner,
                uint64_t wait_ms,
                uint64_t timeout_ms,
                struct outcome *o)
{
    Hf__Command command = HF__COMMAND__INIT;
    ProtobufCBinaryData path = pack_binary(bytes_str("a/b"));
    *o = (struct outcome){.status = 1};
    command.op = op;
    command.paths = &path;
    command.n_paths = 1;
    command.owner = pack_binary(bytes_str(owner));
    command.mode = LOCK_EXCLUSIVE;
    command.wait_ms = wait_ms;
    return client_command(h->client, &command, timeout_ms, harness_on_result, o, NULL);
}

static struct client_node node_of(const struct harness *h, unsigned i)
{
    struct client_node nodes[8];
    unsigned n = client_nodes(h->client, nodes, 8);
    for (unsigned k = 0; k < n; k++)
        if (strcmp(nodes[k].address, h->nodes[i].address) == 0)
            return nodes[k];
    fail_msg("the client does not know node %u", i);
    return (struct client_node){0};
}

static bool breaker_is(const struct harness *h, unsigned i, const char *state)
{
    return strcmp(node_of(h, i).breaker, state) == 0;
}

/* The requests that the node withholds or rejects, and how many it has received. */
static struct {
    bool queries, acquires, waits;
    bool busy;
    unsigned n_queries, n_acquires, n_waits;
} kept;

static bool keep(struct fake_conn *k, const Hf__ClientFrame *frame, const Hf__Command *command)
{
    bool query = frame->body_case == HF__CLIENT_FRAME__BODY_QUERY;
    bool acquire = command != NULL && command->op == LOCK_OP_ACQUIRE && command->wait_ms == 0;
    bool wait = command != NULL && command->op == LOCK_OP_ACQUIRE && command->wait_ms != 0;
    kept.n_queries += query;
    kept.n_acquires += acquire;
    kept.n_waits += wait;
    if (!((query && kept.queries) || (acquire && kept.acquires) || (wait && kept.waits)))
        return false;
    if (kept.busy)
        fake_failure(k, frame->id, HF__FAILURE__CODE__BUSY);
    return true;
}

static void harness_keep(struct harness *h, unsigned n_nodes, struct client_config config)
{
    memset(&kept, 0, sizeof kept);
    harness_init(h, n_nodes);
    for (unsigned i = 0; i < n_nodes; i++)
        h->nodes[i].script = keep;
    harness_client_with(h, (1u << n_nodes) - 1, config);
    RUN_UNTIL(h, client_session_live(h->client));
}

/* ---- Classes ---------------------------------------------------------------------------- */

TEST(read_flood_does_not_block_other_classes)
{
    enum { MAX = 16384, FLIGHT = 4096 };
    struct harness h;
    struct outcome *o = calloc(MAX + 1, sizeof *o), w, r;
    Hf__Query q = HF__QUERY__INIT;
    harness_keep(&h, 1, (struct client_config){.session_ttl_ms = 3000});
    kept.queries = true;
    for (unsigned i = 0; i < MAX; i++)
        ask(&h, 60000, &o[i]);
    q.what = HF__QUERY__WHAT__SHOW;
    assert_int_equal(client_query(h.client, &q, 60000, false, harness_on_reply, &o[MAX]), -EBUSY);
    RUN_UNTIL(&h, kept.n_queries == FLIGHT);
    unsigned keepalives = h.cluster.n_keepalives;
    for (unsigned i = 0; i < 5; i++) {
        harness_acquire(&h, 0, 0, 5000, &w);
        RUN_UNTIL(&h, w.n == 1);
        assert_int_equal(w.status, 0);
        harness_release(&h, w.token, &r);
        RUN_UNTIL(&h, r.n == 1);
    }
    RUN_UNTIL(&h, h.cluster.n_keepalives > keepalives + 1);
    assert_int_equal(h.n_session_events[CLIENT_SESSION_LOST], 0);
    assert_int_equal(kept.n_queries, FLIGHT);
    struct client_stats s = client_stats(h.client);
    assert_int_equal(s.classes[CLIENT_READ].flight, FLIGHT);
    assert_int_equal(s.classes[CLIENT_READ].line, MAX - FLIGHT);
    assert_int_equal(s.classes[CLIENT_READ].refused, 1);
    assert_int_equal(s.classes[CLIENT_WRITE].refused, 0);
    /* The queries are retried once the node responds. */
    kept.queries = false;
    fake_node_reset(&h.nodes[0]);
    for (unsigned i = 0; i < MAX; i++)
        RUN_UNTIL(&h, o[i].n == 1);
    s = client_stats(h.client);
    assert_int_equal(s.classes[CLIENT_READ].flight + s.classes[CLIENT_READ].line, 0);
    harness_deinit(&h);
    free(o);
}

TEST(waits_and_writes_have_separate_limits)
{
    struct harness h;
    struct outcome waits[20], writes[20], w, r;
    harness_keep(&h, 1, (struct client_config){.session_ttl_ms = 3000, .inflight_max = 4});
    kept.waits = true;
    for (unsigned i = 0; i < 20; i++)
        harness_acquire(&h, 0, LOCK_WAIT_FOREVER, 60000, &waits[i]);
    RUN_UNTIL(&h, kept.n_waits == 2);
    harness_acquire(&h, 0, 0, 5000, &w); /* Queued behind the owner's other commands. */
    assert_int_equal(give(&h, LOCK_OP_ACQUIRE, "other", 0, 5000, &w), 0);
    RUN_UNTIL(&h, w.n == 1);
    assert_int_equal(w.status, 0);
    kept.acquires = true;
    for (unsigned i = 0; i < 20; i++)
        assert_int_equal(give(&h, LOCK_OP_ACQUIRE, "another", 0, 60000, &writes[i]), 0);
    RUN_UNTIL(&h, kept.n_acquires == 5); /* Four new acquires and the earlier one. */
    harness_release(&h, w.token, &r);
    RUN_UNTIL(&h, r.n == 1); /* The release completes although both classes are full. */
    assert_int_equal(r.status, 0);
    assert_int_equal(kept.n_waits, 2);
    assert_int_equal(kept.n_acquires, 5);
    harness_deinit(&h);
}

/* A release overtakes queued acquires, except those of its own owner. */
TEST(commands_of_one_owner_stay_in_order)
{
    struct harness h;
    struct outcome blocker, acquire, again, mine, other;
    harness_keep(&h, 1, (struct client_config){.session_ttl_ms = 3000, .inflight_max = 1});
    kept.acquires = true;
    assert_int_equal(give(&h, LOCK_OP_ACQUIRE, "blocker", 0, 60000, &blocker), 0);
    RUN_UNTIL(&h, kept.n_acquires == 1);
    assert_int_equal(give(&h, LOCK_OP_ACQUIRE, "me", 0, 60000, &acquire), 0);
    assert_int_equal(give(&h, LOCK_OP_RELEASE, "me", 0, 60000, &mine), 0);
    assert_int_equal(give(&h, LOCK_OP_ACQUIRE, "me", 0, 60000, &again), 0);
    assert_int_equal(give(&h, LOCK_OP_RELEASE, "you", 0, 60000, &other), 0);
    RUN_UNTIL(&h, other.n == 1);
    harness_run_ms(&h, 50);
    assert_int_equal(mine.n, 0);
    kept.acquires = false;
    fake_node_reset(&h.nodes[0]);
    RUN_UNTIL(&h, again.n == 1 && mine.n == 1 && acquire.n == 1);
    const uint32_t order[] = {LOCK_OP_RELEASE, LOCK_OP_ACQUIRE, LOCK_OP_ACQUIRE, LOCK_OP_RELEASE,
                              LOCK_OP_ACQUIRE};
    assert_int_equal(h.cluster.n_executed, 5);
    for (unsigned i = 0; i < 5; i++)
        assert_int_equal(h.cluster.executed[i].op, order[i]);
    harness_deinit(&h);
}

TEST(write_is_rejected_immediately_when_its_class_is_full)
{
    enum { MAX = 16384 };
    struct harness h;
    struct outcome *o = calloc(MAX + 1, sizeof *o), r;
    harness_keep(&h, 1, (struct client_config){.session_ttl_ms = 30000});
    kept.acquires = true;
    for (unsigned i = 0; i < MAX; i++)
        assert_int_equal(give(&h, LOCK_OP_ACQUIRE, "me", 0, 1500, &o[i]), 0);
    assert_int_equal(give(&h, LOCK_OP_ACQUIRE, "me", 0, 1500, &o[MAX]), -EBUSY);
    assert_int_equal(client_stats(h.client).classes[CLIENT_WRITE].refused, 1);
    assert_int_equal(give(&h, LOCK_OP_RELEASE, "you", 0, 5000, &r), 0);
    RUN_UNTIL(&h, r.n == 1);
    for (unsigned i = 0; i < MAX; i++)
        RUN_UNTIL(&h, o[i].n == 1);
    /* Unsent commands are dropped.  The client still resolves the outcome of the others. */
    assert_true(client_stats(h.client).classes[CLIENT_WRITE].line == 0);
    kept.acquires = false;
    fake_node_reset(&h.nodes[0]);
    RUN_UNTIL(&h, client_info(h.client).n_pending == 0);
    harness_deinit(&h);
    free(o);
}

/* ---- Retries ---------------------------------------------------------------------------- */

TEST(command_retries_are_bounded)
{
    enum { N = 500 };
    struct harness h;
    struct outcome o[N], r;
    harness_keep(&h, 1, (struct client_config){.session_ttl_ms = 30000});
    kept.acquires = kept.busy = true;
    for (unsigned i = 0; i < N; i++) {
        char owner[16];
        (void)snprintf(owner, sizeof owner, "owner%u", i);
        assert_int_equal(give(&h, LOCK_OP_ACQUIRE, owner, 0, 3600000, &o[i]), 0);
    }
    for (unsigned i = 0; i < N; i++) {
        RUN_UNTIL(&h, o[i].n == 1); /* Long before the timeout. */
        assert_int_equal(o[i].status, -EBUSY);
    }
    assert_uint_in_range(kept.n_acquires, N + 100, N + N / 5 + 100);
    assert_true(client_stats(h.client).retries_refused >= N);
    harness_release(&h, 7, &r); /* Releases are exempt from the retry budget. */
    RUN_UNTIL(&h, r.n == 1);
    kept.busy = kept.acquires = false;
    harness_acquire(&h, 0, 0, 5000, &r);
    RUN_UNTIL(&h, r.n == 1);
    assert_int_equal(r.status, 0);
    harness_deinit(&h);
}

TEST(query_retries_are_bounded)
{
    enum { N = 500 };
    struct harness h;
    struct outcome o[N];
    harness_keep(&h, 1, (struct client_config){.session_ttl_ms = 30000});
    kept.queries = kept.busy = true;
    for (unsigned i = 0; i < N; i++)
        ask(&h, 3600000, &o[i]);
    for (unsigned i = 0; i < N; i++) {
        RUN_UNTIL(&h, o[i].n == 1);
        assert_int_equal(o[i].status, -EBUSY);
    }
    assert_uint_in_range(kept.n_queries, N + 100, N + N / 5 + 100);
    harness_deinit(&h);
}

/* Close each connection after its first request. */
static bool
break_on_query(struct fake_conn *k, const Hf__ClientFrame *frame, const Hf__Command *command)
{
    (void)command;
    if (frame->body_case != HF__CLIENT_FRAME__BODY_QUERY)
        return false;
    kept.n_queries++;
    fake_node_reset(k->node);
    return true;
}

TEST(broken_connections_cause_no_retry_storm)
{
    enum { N = 200 };
    struct harness h;
    struct outcome o[N];
    harness_keep(&h, 1, (struct client_config){.session_ttl_ms = 30000});
    h.nodes[0].script = break_on_query;
    for (unsigned i = 0; i < N; i++)
        ask(&h, 1500, &o[i]);
    for (unsigned i = 0; i < N; i++)
        RUN_UNTIL(&h, o[i].n == 1);
    /* In addition to the budget, all requests are resent at most twice a second. */
    assert_true(client_stats(h.client).retries <= 4 * N + N / 5 + 100);
    h.nodes[0].script = NULL;
    ask(&h, 8000, &o[0]);
    RUN_UNTIL(&h, o[0].n == 1);
    assert_int_equal(o[0].status, 0);
    harness_deinit(&h);
}

/* ---- Breakers --------------------------------------------------------------------------- */

/* The client is partitioned from the leader, which the other nodes still report as leader. */
TEST(queries_avoid_an_unresponsive_leader)
{
    struct harness h;
    struct outcome o, w;
    harness_keep(&h, 3, (struct client_config){.session_ttl_ms = 30000});
    ask(&h, 5000, &o);
    RUN_UNTIL(&h, o.n == 1);
    assert_int_equal(o.index, h.nodes[0].id);
    h.nodes[0].mute = true;
    ask(&h, 8000, &o);
    RUN_UNTIL(&h, o.n == 1);
    assert_int_equal(o.status, 0);
    assert_int_not_equal(o.index, h.nodes[0].id);
    assert_false(breaker_is(&h, 0, "closed"));
    assert_int_equal(node_of(&h, 0).n_opened, 1);
    uint64_t start = clock_boot_ns(clock_system());
    for (unsigned i = 0; i < 200; i++) { /* Later queries do not wait for that node again. */
        ask(&h, 8000, &o);
        RUN_UNTIL(&h, o.n == 1);
        assert_int_not_equal(o.index, h.nodes[0].id);
    }
    assert_true(clock_boot_ns(clock_system()) - start < 5 * NS_PER_S);
    h.nodes[0].mute = false;
    harness_acquire(&h, 0, 0, 9000, &w);
    RUN_UNTIL(&h, w.n == 1);
    assert_int_equal(w.status, 0);
    assert_true(breaker_is(&h, 0, "closed"));
    harness_deinit(&h);
}

/* While a leader is known, the client probes a failed node periodically and closes its breaker when
 * it recovers. */
TEST(recovered_node_is_detected)
{
    struct harness h;
    struct outcome o;
    harness_keep(&h, 3, (struct client_config){.session_ttl_ms = 30000});
    h.nodes[0].mute = true;
    harness_lead(&h, 1);
    ask(&h, 8000, &o);
    RUN_UNTIL(&h, o.n == 1 && client_info(h.client).leader_id == h.nodes[1].id);
    RUN_UNTIL(&h, node_of(&h, 0).n_opened > 1); /* The node was probed and did not respond. */
    unsigned before = h.nodes[0].n_connections;
    h.nodes[0].mute = false;
    RUN_UNTIL(&h, breaker_is(&h, 0, "closed"));
    assert_true(node_of(&h, 0).connected); /* The probe becomes the warm connection. */
    assert_true(h.nodes[0].n_connections <= before + 2);
    assert_true(node_of(&h, 1).leads);
    harness_deinit(&h);
}

TEST(client_still_connects_when_all_breakers_are_open)
{
    struct harness h;
    struct outcome o;
    harness_keep(&h, 3, (struct client_config){.session_ttl_ms = 30000});
    for (unsigned i = 0; i < 3; i++) {
        h.nodes[i].down = true;
        fake_node_reset(&h.nodes[i]);
    }
    for (unsigned i = 0; i < 3; i++)
        RUN_UNTIL(&h, node_of(&h, i).n_opened >= 3);
    unsigned n = h.nodes[0].n_connections + h.nodes[1].n_connections + h.nodes[2].n_connections;
    harness_run_ms(&h, 1000);
    n = h.nodes[0].n_connections + h.nodes[1].n_connections + h.nodes[2].n_connections - n;
    assert_uint_in_range(n, 2, 25); /* At most one per 100 ms, apart from each client's backoff. */
    for (unsigned i = 0; i < 3; i++)
        h.nodes[i].down = false;
    harness_acquire(&h, 0, 0, 9000, &o);
    RUN_UNTIL(&h, o.n == 1);
    assert_int_equal(o.status, 0);
    harness_deinit(&h);
}

/* ---- Metrics ---------------------------------------------------------------------------- */

TEST(client_metrics_are_exported)
{
    struct harness h;
    struct outcome o;
    struct buf out = BUF_INIT;
    char line[160];
    harness_keep(&h, 1, (struct client_config){.session_ttl_ms = 30000});
    kept.waits = true;
    assert_int_equal(give(&h, LOCK_OP_ACQUIRE, "me", 5000, 5000, &o), 0);
    RUN_UNTIL(&h, kept.n_waits == 1);
    client_metrics(h.client, &out);
    buf_add(&out, "", 1);
    (void)snprintf(line, sizeof line,
                   "holdfast_client_breaker_state{node=\"%s\",state=\"closed\"} 1",
                   h.nodes[0].address);
    assert_non_null(strstr((char *)out.data, line));
    assert_non_null(strstr((char *)out.data, "holdfast_client_in_flight{class=\"wait\"} 1"));
    assert_non_null(strstr((char *)out.data, "holdfast_client_in_flight{class=\"read\"} 0"));
    assert_non_null(strstr((char *)out.data, "holdfast_client_retries_total 0"));
    buf_deinit(&out);
    harness_deinit(&h);
}
