/* Tests the client's lease tracking: renewal, and loss at the local deadline. */
#include "tests/unit/raftstore/client/client_harness.h"

#include "raftstore/client/lease.h"
#include "tests/unit/support/test.h"

#include <errno.h>
#include <limits.h>

struct follower {
    unsigned n_lost;
    uint32_t reason;
    uint64_t at_boot_ns;
    unsigned n_checks, n_replacing; /* The first `n_replacing` checks report a replacement. */
};

static void on_lost(void *arg, struct client_lease *l, uint32_t reason)
{
    struct follower *f = arg;
    f->n_lost++;
    f->reason = reason;
    f->at_boot_ns = clock_boot_ns(clock_system());
    assert_int_equal(client_lease_deadline_boot_ns(l), 0);
}

static struct client_lease *
granted_lease(struct harness *h, uint64_t ttl_ms, bool keep, struct follower *f)
{
    struct outcome o;
    *f = (struct follower){0};
    harness_init(h, 1);
    harness_client(h, 1, 5000);
    harness_acquire(h, ttl_ms, 0, 2000, &o);
    RUN_UNTIL(h, o.n == 1);
    return client_lease_new(h->client, bytes_str("a/b"), o.token, ttl_ms, o.deadline_boot_ns, keep,
                            on_lost, f);
}

TEST(lease_is_lost_at_its_local_deadline)
{
    struct harness h;
    struct follower f;
    struct client_lease *l = granted_lease(&h, 200, false, &f);
    uint64_t deadline = client_lease_deadline_boot_ns(l);
    RUN_UNTIL(&h, f.n_lost == 1);
    assert_int_equal(f.reason, LOCK_EXPIRED);
    assert_true(f.at_boot_ns >= deadline && f.at_boot_ns - deadline < 100 * NS_PER_MS);
    client_lease_ended(l, LOCK_BROKEN); /* The loss is reported only once. */
    client_lease_renewed(l, 0, 1000, deadline + NS_PER_S);
    assert_int_equal(f.n_lost, 1);
    assert_int_equal(client_lease_deadline_boot_ns(l), 0);
    client_lease_free(l);
    harness_deinit(&h);
}

TEST(kept_lease_is_renewed_every_third_of_its_ttl)
{
    struct harness h;
    struct follower f;
    struct client_lease *l = granted_lease(&h, 900, true, &f);
    uint64_t start = clock_boot_ns(clock_system());
    RUN_UNTIL(&h, fake_find(&h.cluster, LOCK_OP_RENEW, 3) != NULL);
    /* Four renewals take 4/3 of the ttl. */
    assert_true(clock_boot_ns(clock_system()) - start > 1100 * NS_PER_MS);
    assert_int_equal(f.n_lost, 0);
    const struct fake_executed *renewal = fake_find(&h.cluster, LOCK_OP_RENEW, 3);
    assert_int_equal(renewal->token, 1001);
    client_lease_keep(l, false);
    RUN_UNTIL(&h, f.n_lost == 1);
    client_lease_free(l);
    harness_deinit(&h);
}

TEST(long_lease_is_renewed_at_the_configured_pace)
{
    enum { TTL_MS = 900000, PACE_MS = 300 };
    struct harness h;
    struct follower f = {0};
    struct outcome o;
    harness_init(&h, 1);
    harness_client_with(&h, 1,
                        (struct client_config){.session_ttl_ms = 5000, .lease_pace_ms = PACE_MS});
    uint64_t start = clock_boot_ns(clock_system());
    harness_acquire(&h, TTL_MS, 0, 2000, &o);
    RUN_UNTIL(&h, o.n == 1);
    struct client_lease *l = client_lease_new(h.client, bytes_str("a/b"), o.token, TTL_MS,
                                              o.deadline_boot_ns, true, on_lost, &f);
    RUN_UNTIL(&h, fake_find(&h.cluster, LOCK_OP_RENEW, 0) != NULL);
    assert_true(clock_boot_ns(clock_system()) - start > PACE_MS / 4 * NS_PER_MS);
    client_lease_free(l);
    harness_deinit(&h);
}

TEST(lease_from_a_late_response_is_renewed_before_its_deadline)
{
    struct harness h;
    struct follower f;
    struct client_lease *l = granted_lease(&h, 900000, true, &f);
    client_lease_renewed(l, 1000, 900000, clock_boot_ns(clock_system()) + 200 * NS_PER_S);
    RUN_UNTIL(&h, fake_find(&h.cluster, LOCK_OP_RENEW, 0) != NULL);
    client_lease_free(l);
    harness_deinit(&h);
}

TEST(renewal_is_retried_immediately_in_a_new_session)
{
    struct harness h;
    struct follower f;
    struct client_lease *l = granted_lease(&h, 900000, false, &f);
    h.cluster.session_ended = h.cluster.session_last;
    client_lease_keep(l, true);
    RUN_UNTIL(&h, fake_find(&h.cluster, LOCK_OP_RENEW, 0) != NULL);
    client_lease_free(l);
    harness_deinit(&h);
}

static bool
refuse_renewals(struct fake_conn *k, const Hf__ClientFrame *frame, const Hf__Command *command)
{
    if (command == NULL || command->op != LOCK_OP_RENEW)
        return false;
    fake_code(k, frame->id, LOCK_NOT_HELD);
    return true;
}

TEST(cluster_response_overrides_the_local_deadline)
{
    struct harness h;
    struct follower f;
    struct client_lease *l = granted_lease(&h, 5000, false, &f);
    h.nodes[0].script = refuse_renewals;
    client_lease_keep(l, true); /* Renews immediately. */
    RUN_UNTIL(&h, f.n_lost == 1);
    assert_int_equal(f.reason, LOCK_NOT_HELD);
    client_lease_free(l);
    harness_deinit(&h);
    l = granted_lease(&h, 5000, true, &f);
    client_lease_ended(l, LOCK_BROKEN);
    assert_int_equal(f.n_lost, 1);
    assert_int_equal(f.reason, LOCK_BROKEN);
    client_lease_free(l);
    harness_deinit(&h);
}

static bool is_replacing(void *arg)
{
    struct follower *f = arg;
    return f->n_checks++ < f->n_replacing;
}

static void lose_during_replacement(struct follower *f, uint64_t ttl_ms, unsigned n_replacing)
{
    struct harness h;
    struct client_lease *l = granted_lease(&h, ttl_ms, false, f);
    f->n_replacing = n_replacing;
    client_lease_set_replacement_check(l, is_replacing);
    h.nodes[0].script = refuse_renewals;
    client_lease_keep(l, true);
    RUN_UNTIL(&h, f->n_lost == 1);
    client_lease_free(l);
    harness_deinit(&h);
}

TEST(refused_renewal_is_a_loss_only_after_a_pending_replacement)
{
    struct follower f;
    lose_during_replacement(&f, 5000, 1);
    assert_int_equal(f.n_checks, 2);
    assert_int_equal(f.reason, LOCK_NOT_HELD);
}

TEST(lease_expires_during_a_pending_replacement)
{
    struct follower f;
    lose_during_replacement(&f, 300, UINT_MAX);
    assert_int_equal(f.reason, LOCK_EXPIRED);
}

TEST(lease_can_be_freed_with_a_renewal_in_flight)
{
    struct harness h;
    struct follower f;
    struct client_lease *l = granted_lease(&h, 5000, false, &f);
    h.nodes[0].mute = true;
    client_lease_keep(l, true);
    RUN_UNTIL(&h, client_info(h.client).n_pending == 1);
    client_lease_free(l);
    client_lease_free(NULL);
    h.nodes[0].mute = false;
    RUN_UNTIL(&h, client_info(h.client).n_pending == 0);
    assert_int_equal(f.n_lost, 0);
    harness_deinit(&h);
}

/* The responses to two renewals arrive out of order, and the shorter renewal executed last. */
TEST(stale_response_does_not_extend_the_lease)
{
    struct harness h;
    struct follower f;
    struct client_lease *l = granted_lease(&h, 5000, false, &f);
    uint64_t now = clock_boot_ns(clock_system());
    client_lease_renewed(l, 2000, 1000, now + NS_PER_S);
    client_lease_renewed(l, 1000, 90000, now + 90 * NS_PER_S);
    assert_true(client_lease_deadline_boot_ns(l) == now + NS_PER_S);
    /* With equal timestamps the order is unknown. */
    client_lease_renewed(l, 2000, 90000, now + 90 * NS_PER_S);
    assert_true(client_lease_deadline_boot_ns(l) == now + NS_PER_S);
    /* The same renewal with a more precise deadline. */
    client_lease_renewed(l, 2000, 1000, now + NS_PER_S + 5);
    assert_true(client_lease_deadline_boot_ns(l) == now + NS_PER_S + 5);
    client_lease_renewed(l, 3000, 90000, now + 90 * NS_PER_S);
    assert_true(client_lease_deadline_boot_ns(l) == now + 90 * NS_PER_S);
    client_lease_free(l);
    harness_deinit(&h);
}

TEST(a_shorter_renewal_counts_from_when_it_is_sent)
{
    struct harness h;
    struct follower f;
    struct client_lease *l = granted_lease(&h, 5000, false, &f);
    uint64_t before = client_lease_deadline_boot_ns(l);
    client_lease_shorten(l, 90000);
    assert_true(client_lease_deadline_boot_ns(l) == before);
    uint64_t now = clock_boot_ns(clock_system());
    client_lease_shorten(l, 200);
    assert_true(client_lease_deadline_boot_ns(l) <= now + 200 * NS_PER_MS);
    RUN_UNTIL(&h, f.n_lost == 1);
    assert_true(f.at_boot_ns - now < 300 * NS_PER_MS);
    client_lease_free(l);
    harness_deinit(&h);
}

/* The client cannot know which of the two renewals executed first. */
TEST(response_does_not_override_a_shorter_renewal_in_flight)
{
    struct harness h;
    struct follower f;
    struct client_lease *l = granted_lease(&h, 5000, false, &f);
    uint64_t now = clock_boot_ns(clock_system());
    client_lease_shorten(l, 1000);
    client_lease_renewed(l, 2000, 90000, now + 90 * NS_PER_S);
    assert_true(client_lease_deadline_boot_ns(l) < now + 2 * NS_PER_S);
    client_lease_shortened(l, CLIENT_LEASE_NOT_RENEWED);
    assert_true(client_lease_deadline_boot_ns(l) == now + 90 * NS_PER_S);
    client_lease_shorten(l, 1000);
    client_lease_shorten(l, 3000);
    client_lease_renewed(l, 3000, 3000, now + 3 * NS_PER_S);
    client_lease_shortened(l, CLIENT_LEASE_RENEWED);
    /* The shorter renewal may execute later. */
    assert_true(client_lease_deadline_boot_ns(l) < now + 2 * NS_PER_S);
    client_lease_renewed(l, 2500, 1000, now + NS_PER_S);
    client_lease_shortened(l, CLIENT_LEASE_RENEWED);
    assert_true(client_lease_deadline_boot_ns(l) == now + 3 * NS_PER_S);
    client_lease_free(l);
    harness_deinit(&h);
}

TEST(unconfirmed_ttl_counts_from_the_latest_renewal)
{
    struct harness h;
    struct follower f;
    struct client_lease *l = granted_lease(&h, 90000, false, &f);
    uint64_t now = clock_boot_ns(clock_system());
    client_lease_shorten(l, 30000);
    client_lease_shortened(l, CLIENT_LEASE_UNKNOWN);
    client_lease_renewed(l, 2000, 60000, now + 80 * NS_PER_S); /* It executed 20 s later. */
    assert_uint_in_range(client_lease_deadline_boot_ns(l), now + 50 * NS_PER_S,
                         now + 51 * NS_PER_S);
    client_lease_free(l);
    harness_deinit(&h);
}

/* With equal timestamps, the shorter renewal may have executed last. */
TEST(shorter_renewal_wins_at_the_same_timestamp)
{
    struct harness h;
    struct follower f;
    struct client_lease *l = granted_lease(&h, 5000, false, &f);
    uint64_t now = clock_boot_ns(clock_system());
    client_lease_shorten(l, 1000);
    client_lease_renewed(l, 2000, 90000, now + 90 * NS_PER_S);
    client_lease_renewed(l, 2000, 1000, now + NS_PER_S);
    client_lease_shortened(l, CLIENT_LEASE_RENEWED);
    assert_true(client_lease_deadline_boot_ns(l) == now + NS_PER_S);
    client_lease_free(l);
    harness_deinit(&h);
}

TEST(only_a_later_renewal_lifts_the_deadline_cap)
{
    struct harness h;
    struct follower f;
    struct client_lease *l = granted_lease(&h, 5000, false, &f);
    uint64_t now = clock_boot_ns(clock_system());
    uint64_t capped = now + 2 * NS_PER_S;
    client_lease_shorten(l, 1000);
    client_lease_shortened(l, CLIENT_LEASE_UNKNOWN);
    client_lease_renewed(l, 2000, 90000, now + 90 * NS_PER_S); /* This renewal may be older. */
    assert_true(client_lease_deadline_boot_ns(l) < capped);
    client_lease_shorten(l, 90000);
    client_lease_shortened(l, CLIENT_LEASE_NOT_RENEWED); /* A failed renewal changes nothing. */
    assert_true(client_lease_deadline_boot_ns(l) < capped);
    client_lease_shorten(l, 90000);
    client_lease_shorten(l, 91000);
    client_lease_renewed(l, 3000, 91000, now + 91 * NS_PER_S);
    client_lease_shortened(l, CLIENT_LEASE_RENEWED);
    assert_true(client_lease_deadline_boot_ns(l) < capped); /* The other renewal is in flight. */
    client_lease_shortened(l, CLIENT_LEASE_NOT_RENEWED);
    client_lease_shorten(l, 92000);
    client_lease_renewed(l, 4000, 92000, now + 92 * NS_PER_S);
    client_lease_shortened(l, CLIENT_LEASE_RENEWED);
    assert_true(client_lease_deadline_boot_ns(l) == now + 92 * NS_PER_S);
    client_lease_free(l);
    harness_deinit(&h);
}

/* The node drops renewals that specify a ttl. */
static unsigned n_swallowed;

static bool
swallow_shorter(struct fake_conn *k, const Hf__ClientFrame *frame, const Hf__Command *command)
{
    (void)k;
    (void)frame;
    if (command == NULL || command->op != LOCK_OP_RENEW || command->ttl_ms == 0)
        return false;
    n_swallowed++;
    return true;
}

/* Announce and send a shorter renewal that times out. */
static void shorten_in_vain(struct harness *h, struct client_lease *l, uint64_t ttl_ms)
{
    struct outcome o = {0};
    Hf__Command m = HF__COMMAND__INIT;
    ProtobufCBinaryData path = pack_binary(bytes_str("a/b"));
    m.op = LOCK_OP_RENEW;
    m.paths = &path;
    m.n_paths = 1;
    m.token = 1001;
    m.ttl_ms = ttl_ms;
    n_swallowed = 0;
    h->nodes[0].script = swallow_shorter;
    client_lease_shorten(l, ttl_ms);
    assert_int_equal(client_command(h->client, &m, 50, harness_on_result, &o, NULL), 0);
    RUN_UNTIL(h, o.n == 1);
    assert_int_equal(o.status, -ETIMEDOUT);
    client_lease_shortened(l, CLIENT_LEASE_UNKNOWN);
}

/* The client retries until it knows the outcome, because the renewal may shorten any earlier
 * one. */
TEST(unanswered_shorter_renewal_is_retried)
{
    struct harness h;
    struct follower f;
    struct client_lease *l = granted_lease(&h, 30000, false, &f);
    shorten_in_vain(&h, l, 8000);
    uint64_t capped = client_lease_deadline_boot_ns(l);
    client_lease_shorten(l, 60000);
    client_lease_renewed(l, fake_stamp_ns(&h.cluster), 60000, capped + 50 * NS_PER_S);
    client_lease_shortened(l, CLIENT_LEASE_RENEWED);
    assert_true(client_lease_deadline_boot_ns(l) == capped);
    client_lease_keep(l, true);
    RUN_UNTIL(&h, fake_find(&h.cluster, LOCK_OP_RENEW, 0) != NULL);
    harness_run_ms(&h, 50);
    assert_uint_in_range(client_lease_deadline_boot_ns(l), capped,
                         clock_boot_ns(clock_system()) + 8 * NS_PER_S);
    h.nodes[0].script = NULL;
    fake_node_reset(&h.nodes[0]);
    RUN_UNTIL(&h, client_lease_state(l).cap_boot_ns == 0);
    assert_int_equal(f.n_lost, 0);
    client_lease_free(l);
    RUN_UNTIL(&h, client_info(h.client).n_pending == 0);
    harness_deinit(&h);
}

/* The pending renewal must not keep alive a lease that no longer has a user. */
TEST(lease_lost_with_an_unconfirmed_renewal_is_released)
{
    struct harness h;
    struct follower f;
    struct client_lease *l = granted_lease(&h, 30000, false, &f);
    shorten_in_vain(&h, l, 200);
    RUN_UNTIL(&h, f.n_lost == 1);
    client_lease_free(l);
    RUN_UNTIL(&h, fake_find(&h.cluster, LOCK_OP_RELEASE, 0) != NULL);
    assert_int_equal(fake_find(&h.cluster, LOCK_OP_RELEASE, 0)->token, 1001);
    h.nodes[0].script = NULL;
    fake_node_reset(&h.nodes[0]);
    RUN_UNTIL(&h, client_info(h.client).n_pending == 0);
    harness_deinit(&h);
}

static struct fake_conn *held_conn;
static uint64_t held_id;

static bool
hold_renewals(struct fake_conn *k, const Hf__ClientFrame *frame, const Hf__Command *command)
{
    if (command == NULL || command->op != LOCK_OP_RENEW)
        return false;
    held_conn = k;
    held_id = frame->id;
    return true;
}

TEST(lease_renewed_too_late_is_released)
{
    struct harness h;
    struct follower f;
    Hf__Result r = HF__RESULT__INIT;
    struct client_lease *l = granted_lease(&h, 300, false, &f);
    h.nodes[0].script = hold_renewals;
    held_id = 0;
    /* The renewal must not time out first. */
    client_lease_renewed(l, 0, 30000, client_lease_deadline_boot_ns(l));
    client_lease_keep(l, true);
    RUN_UNTIL(&h, held_id != 0);
    RUN_UNTIL(&h, f.n_lost == 1);
    client_lease_free(l);
    r.stamp_ns = fake_stamp_ns(&h.cluster);
    r.ttl_ms = 30000;
    r.deadline_ns = r.stamp_ns + 30 * NS_PER_S;
    fake_result(held_conn, held_id, &r);
    RUN_UNTIL(&h, fake_find(&h.cluster, LOCK_OP_RELEASE, 0) != NULL);
    assert_int_equal(fake_find(&h.cluster, LOCK_OP_RELEASE, 0)->token, 1001);
    harness_deinit(&h);
}
