/* Tests that a restarted client process resumes the session and event stream of its predecessor. */
#include "raftstore/wire/level.h"
#include "tests/unit/raftstore/client/client_lives.h"
#include "tests/unit/support/test.h"

#include <errno.h>

/* ---- The session ------------------------------------------------------------------------- */

TEST(a_session_keeps_its_grace_period)
{
    struct harness h;
    lives_begin(&h);
    harness_client_with(&h, 1,
                        (struct client_config){
                            .session_ttl_ms = 5000, .grace_ms = 60000, .records = lives_records});
    RUN_UNTIL(&h, client_session_live(h.client));
    lives_kill(&h);
    lives_start(&h, 5000); /* Without a grace period. */
    uint64_t before = client_info(h.client).session_deadline_boot_ns;
    RUN_UNTIL(&h, client_info(h.client).session_deadline_boot_ns > before);
    struct client_info info = client_info(h.client);
    assert_int_equal(info.session_ttl_ms, 5000);
    assert_true(info.session_deadline_boot_ns < info.session_acked_boot_ns + 5 * NS_PER_S);
    assert_true(client_session_grace_end_boot_ns(h.client) >
                info.session_acked_boot_ns + 59 * NS_PER_S);
    lives_end(&h);
}

TEST(session_gets_longer_times_once_the_cluster_supports_it)
{
    struct harness h;
    lives_begin(&h);
    h.nodes[0].level = LEVEL_FLOOR;
    lives_start(&h, 20000);
    RUN_UNTIL(&h, client_session_live(h.client));
    lives_kill(&h);
    harness_client_with(&h, 1,
                        (struct client_config){.session_ttl_ms = 45000,
                                               .session_pace_ms = 300,
                                               .grace_ms = 5000,
                                               .records = lives_records});
    unsigned n_keepalives = h.cluster.n_keepalives;
    RUN_UNTIL(&h, h.cluster.n_keepalives > n_keepalives + 1);
    assert_int_equal(client_info(h.client).session_ttl_ms, 20000);
    assert_int_equal(client_info(h.client).session_grace_ms, 0);
    h.nodes[0].level = LOCK_LEVEL_STOPS;
    RUN_UNTIL(&h, client_info(h.client).session_grace_ms == 5000);
    struct client_info info = client_info(h.client);
    assert_int_equal(info.session_ttl_ms, 45000);
    assert_true(info.session_deadline_boot_ns < info.session_acked_boot_ns + 45 * NS_PER_S);
    assert_int_equal(h.cluster.n_opens, 1);
    lives_end(&h);
}

TEST(session_survives_a_restart)
{
    struct harness h;
    struct outcome o;
    lives_begin(&h);
    lives_start(&h, 5000);
    harness_acquire(&h, 0, 0, 5000, &o);
    RUN_UNTIL(&h, o.n == 1);
    uint64_t deadline = client_info(h.client).session_deadline_boot_ns;
    lives_kill(&h);
    assert_int_equal(client_check_records(lives_records), 0);
    unsigned n_keepalives = h.cluster.n_keepalives;
    lives_start(&h, 5000);
    client_check_session(h.client);
    assert_true(client_session_live(h.client)); /* Live without a round trip. */
    assert_int_equal(client_info(h.client).session_id, 1);
    assert_int_equal(client_info(h.client).session_deadline_boot_ns, deadline);
    assert_int_equal(lives_n_claimable(&h), 0);
    RUN_UNTIL(&h, h.cluster.n_keepalives > n_keepalives);
    RUN_UNTIL(&h, client_info(h.client).session_deadline_boot_ns > deadline);
    harness_acquire(&h, 0, 0, 5000, &o);
    RUN_UNTIL(&h, o.n == 1);
    assert_int_equal(o.code, LOCK_OK);
    assert_true(lives_executed(&h, LOCK_OP_ACQUIRE, 1)->seq >
                lives_executed(&h, LOCK_OP_ACQUIRE, 0)->seq);
    assert_int_equal(h.cluster.n_opens, 1);
    assert_int_equal(h.n_session_events[CLIENT_SESSION_OPENED], 1);
    assert_int_equal(h.n_session_events[CLIENT_SESSION_LOST], 0);
    lives_end(&h);
}

TEST(session_loss_is_reported_first)
{
    struct harness h;
    lives_begin(&h);
    lives_start(&h, 60000);
    RUN_UNTIL(&h, client_session_live(h.client));
    lives_kill(&h);
    lives_pass_ms(60000);
    lives_start(&h, 60000);
    assert_false(client_session_live(h.client));
    assert_int_equal(h.n_session_events[CLIENT_SESSION_LOST], 0);
    client_check_session(h.client);
    assert_int_equal(h.n_session_events[CLIENT_SESSION_LOST], 1);
    client_check_session(h.client);
    /* The cluster has kept the session. */
    RUN_UNTIL(&h, h.n_session_events[CLIENT_SESSION_RESUMED] == 1);
    assert_int_equal(h.n_session_events[CLIENT_SESSION_LOST], 1);
    assert_int_equal(h.cluster.n_opens, 1);
    lives_end(&h);
}

TEST(session_expiry_during_a_restart_is_reported)
{
    struct harness h;
    struct outcome o, again;
    lives_begin(&h);
    lives_start(&h, 5000);
    RUN_UNTIL(&h, client_session_live(h.client));
    h.nodes[0].mute = true;
    harness_acquire(&h, 0, 0, 5000, &o);
    lives_kill(&h);
    h.cluster.session_ended = 1;
    h.nodes[0].mute = false;
    lives_start(&h, 5000);
    harness_acquire(&h, 0, 0, 5000, &again);
    RUN_UNTIL(&h, again.n == 1);
    assert_int_equal(again.code, LOCK_NO_SESSION);
    assert_int_equal(h.n_session_events[CLIENT_SESSION_ENDED], 1);
    RUN_UNTIL(&h, h.n_session_events[CLIENT_SESSION_OPENED] == 2);
    lives_restart(&h, 5000);
    assert_int_equal(client_info(h.client).session_id, 2);
    lives_end(&h);
}

/* A close that is in flight may reach the cluster after the new process's first request. */
TEST(a_session_that_is_being_closed_is_not_used)
{
    struct harness h;
    lives_begin(&h);
    lives_start(&h, 5000);
    RUN_UNTIL(&h, client_session_live(h.client));
    h.nodes[0].mute = true;
    client_close(h.client, 20, harness_on_closed, &h);
    records_commit(lives_records);
    RUN_UNTIL(&h, h.client_gone);
    lives_open_again();
    h.nodes[0].mute = false;
    lives_start(&h, 5000);
    client_check_session(h.client);
    assert_int_equal(h.n_session_events[CLIENT_SESSION_LOST], 1);
    assert_int_equal(h.n_session_events[CLIENT_SESSION_ENDED], 1);
    RUN_UNTIL(&h, h.n_session_events[CLIENT_SESSION_OPENED] == 2);
    assert_int_equal(client_info(h.client).session_id, 2);
    lives_end(&h);
}

TEST(cluster_time_regression_means_a_different_cluster)
{
    struct harness h;
    lives_begin(&h);
    h.cluster.start_ns -= 100 * NS_PER_S;
    lives_start(&h, 5000);
    RUN_UNTIL(&h, h.cluster.n_keepalives > 0 || client_session_live(h.client));
    lives_kill(&h);
    h.cluster.start_ns += 100 * NS_PER_S;
    lives_start(&h, 5000);
    RUN_UNTIL(&h, h.n_session_events[CLIENT_SESSION_ENDED] == 1);
    RUN_UNTIL(&h, h.n_session_events[CLIENT_SESSION_OPENED] == 2);
    lives_end(&h);
}

/* ---- Events ------------------------------------------------------------------------------ */

static void tell(struct harness *h, uint64_t index)
{
    Hf__Event e = HF__EVENT__INIT;
    e.type = LOCK_EFFECT_RENEWED;
    e.index = index;
    e.session_id = 1;
    fake_event(h->nodes[0].subscriber, &e);
}

TEST(events_resume_at_the_saved_position)
{
    struct harness h;
    lives_begin(&h);
    lives_start(&h, 5000);
    RUN_UNTIL(&h, h.nodes[0].n_subscribes == 1);
    tell(&h, 20);
    tell(&h, 21);
    tell(&h, 21);
    RUN_UNTIL(&h, h.n_events == 3);
    lives_restart(&h, 5000);
    RUN_UNTIL(&h, h.nodes[0].n_subscribes == 2);
    assert_int_equal(h.nodes[0].subscribed_from, 20); /* Index 21 may have a third event. */
    assert_int_equal(h.nodes[0].subscribed_session, 1);
    tell(&h, 21);
    tell(&h, 21);
    tell(&h, 21); /* The third event. */
    tell(&h, 22);
    RUN_UNTIL(&h, h.n_events > 3 && h.event_indices[h.n_events - 1] == 22);
    assert_int_equal(h.event_indices[3], 21);
    assert_int_equal(h.n_events, 5);
    assert_int_equal(h.n_gaps, 0);
    lives_end(&h);
}

static struct {
    size_t n_prefixes[4];
    unsigned n;
} subscriptions;

static bool
note_subscriptions(struct fake_conn *k, const Hf__ClientFrame *f, const Hf__Command *command)
{
    (void)k;
    (void)command;
    if (f->body_case == HF__CLIENT_FRAME__BODY_SUBSCRIBE && subscriptions.n < 4)
        subscriptions.n_prefixes[subscriptions.n++] = f->subscribe->n_prefixes;
    return false;
}

/* Events that occurred during the restart are delivered for the paths that are still watched. */
TEST(watched_paths_are_resumed)
{
    static const char *const prefixes[] = {"x", "y/z"};
    struct harness h;
    lives_begin(&h);
    lives_start(&h, 5000);
    RUN_UNTIL(&h, h.nodes[0].n_subscribes == 1);
    assert_true(client_watch(h.client, prefixes, 2) > 0);
    RUN_UNTIL(&h, h.nodes[0].n_subscribes == 2);
    lives_catch_up(&h);
    subscriptions.n = 0;
    h.nodes[0].script = note_subscriptions;
    lives_restart(&h, 5000);
    RUN_UNTIL(&h, subscriptions.n == 2);
    assert_int_equal(subscriptions.n_prefixes[0], 2);
    assert_int_equal(subscriptions.n_prefixes[1], 0); /* The new process has watched no path. */
    lives_end(&h);
}

/* ---- Records ----------------------------------------------------------------------------- */

TEST(unknown_record_kinds_are_rejected)
{
    struct harness h;
    struct client *c;
    uint64_t place = 0;
    lives_begin(&h);
    lives_start(&h, 5000);
    RUN_UNTIL(&h, client_session_live(h.client));
    lives_kill(&h);
    assert_int_equal(client_check_records(lives_records), 0);
    records_put(lives_records, &place, 1,
                bytes_of("\x08\x01", 2)); /* The record requires a newer reader. */
    assert_int_equal(client_check_records(lives_records), -EBADMSG);
    struct client_config config = {.loop = &h.loop,
                                   .addresses = h.nodes[0].address,
                                   .session_ttl_ms = 5000,
                                   .records = lives_records};
    assert_int_equal(client_new(&config, &c), -EBADMSG);
    records_put(lives_records, &place, 4, bytes_str("what is this?"));
    assert_int_equal(client_check_records(lives_records), -EBADMSG);
    records_put(lives_records, &place, 77, bytes_str("somebody else's"));
    assert_int_equal(client_check_records(lives_records), 0);
    h.client_gone = true;
    lives_end(&h);
}
