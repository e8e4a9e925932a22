/* Tests that a restarted client process resumes the commands of its predecessor. */
#include "client_lives.h"
#include "raftstore/client/lease.h"

/* @executes: it is done before the process dies. */
static void repeat_one(bool executes)
{
    struct harness h;
    struct outcome o, again, other;
    lives_begin(&h);
    lives_go_deaf(&h, executes);
    lives_start(&h, 5000);
    harness_acquire(&h, 10000, 0, 5000, &o);
    RUN_UNTIL(&h, lives_deaf.n >= 1);
    lives_kill(&h);
    assert_int_equal(o.n, 1);
    h.nodes[0].script = NULL;
    lives_start(&h, 5000);
    assert_int_equal(lives_n_claimable(&h), 1);
    harness_acquire(&h, 10000, 0, 5000, &again);
    assert_int_equal(lives_n_claimable(&h), 0);
    harness_acquire(&h, 10000, 0, 5000, &other); /* Each is claimed once. */
    client_settle(h.client);
    RUN_UNTIL(&h, again.n == 1 && other.n == 1);
    assert_int_equal(again.code, LOCK_OK);
    assert_int_equal(lives_n_executed(&h, LOCK_OP_ACQUIRE), 2);
    assert_int_equal(again.token, lives_executed(&h, LOCK_OP_ACQUIRE, 0)->result_token);
    assert_int_equal(other.token, lives_executed(&h, LOCK_OP_ACQUIRE, 1)->result_token);
    assert_null(fake_find(&h.cluster, LOCK_OP_RELEASE, 0));
    lives_end(&h);
}

static void the_same_command_has_the_same_number(void **state)
{
    (void)state;
    repeat_one(false);
    repeat_one(true);
}

/* The process dies in its callback: what that has changed is not committed, nor is the answer. */
static void an_answer_is_told_again_if_its_effects_are_lost(void **state)
{
    struct harness h;
    struct outcome o, again;
    (void)state;
    lives_begin(&h);
    lives_start(&h, 5000);
    RUN_UNTIL(&h, client_session_live(h.client));
    harness_acquire(&h, 10000, 0, 5000, &o);
    while (o.n == 0) /* Nothing is written behind that. */
        (void)uv_run(&h.loop, UV_RUN_ONCE);
    lives_kill_now(&h);
    lives_start(&h, 5000);
    harness_acquire(&h, 10000, 0, 5000, &again);
    RUN_UNTIL(&h, again.n == 1);
    assert_int_equal(again.token, o.token);
    assert_int_equal(lives_n_executed(&h, LOCK_OP_ACQUIRE), 1);
    lives_end(&h);
}

/* It was answered before anybody claimed it: what the answer says may be over, so it is asked for once
 * more. */
static void a_late_claim_asks_again(void **state)
{
    struct harness h;
    struct outcome o, again;
    (void)state;
    lives_begin(&h);
    lives_go_deaf(&h, true);
    lives_start(&h, 5000);
    harness_acquire(&h, 10000, 0, 5000, &o);
    RUN_UNTIL(&h, lives_deaf.n >= 1);
    h.nodes[0].script = NULL;
    lives_restart(&h, 5000);
    lives_catch_up(&h);
    unsigned n_received = h.cluster.n_received;
    harness_acquire(&h, 10000, 0, 5000, &again);
    RUN_UNTIL(&h, again.n == 1);
    assert_true(n_received >= 2 && h.cluster.n_received > n_received);
    assert_int_equal(lives_n_executed(&h, LOCK_OP_ACQUIRE), 1);
    assert_int_equal(again.token, lives_executed(&h, LOCK_OP_ACQUIRE, 0)->result_token);
    lives_end(&h);
}

/* @late: it is answered before. */
static void leave_one(bool late)
{
    struct harness h;
    struct outcome o, next;
    lives_begin(&h);
    lives_go_deaf(&h, true);
    lives_start(&h, 5000);
    harness_acquire(&h, 10000, 0, 5000, &o);
    RUN_UNTIL(&h, lives_deaf.n >= 1);
    h.nodes[0].script = NULL;
    lives_restart(&h, 5000);
    if (late)
        lives_catch_up(&h);
    harness_acquire(&h, 20000, 0, 5000, &next); /* Another one, of the same owner. */
    lives_catch_up(&h);
    assert_int_equal(next.n, 0); /* It would get the hold that is to be released. */
    client_settle(h.client);
    RUN_UNTIL(&h, next.n == 1);
    assert_int_equal(lives_executed(&h, LOCK_OP_RELEASE, 0)->token,
                     lives_executed(&h, LOCK_OP_ACQUIRE, 0)->result_token);
    /* Somebody may have renamed it meanwhile. */
    assert_true((lives_executed(&h, LOCK_OP_RELEASE, 0)->flags & LOCK_F_ANYWHERE) != 0);
    assert_int_equal(next.token, lives_executed(&h, LOCK_OP_ACQUIRE, 1)->result_token);
    assert_int_equal(lives_n_executed(&h, LOCK_OP_RELEASE), 1);
    lives_restart(&h, 5000);
    assert_int_equal(lives_n_claimable(&h), 0);
    lives_end(&h);
}

static void what_nobody_claims_is_undone(void **state)
{
    (void)state;
    leave_one(false);
    leave_one(true);
}

/* Nobody may remember what was given back: it is done, also if it was never sent. */
static void a_release_is_not_forgotten(void **state)
{
    struct harness h;
    struct outcome o;
    struct client_claimable k;
    (void)state;
    lives_begin(&h);
    lives_start(&h, 5000);
    RUN_UNTIL(&h, client_session_live(h.client));
    h.nodes[0].leader_id = 0;
    fake_node_reset(&h.nodes[0]);
    RUN_UNTIL(&h, h.nodes[0].n_connections == 2);
    harness_release(&h, 4711, &o);
    lives_restart(&h, 5000);
    assert_true(client_claimable_next(h.client, 0, &k));
    assert_int_equal(k.command->op, LOCK_OP_RELEASE);
    assert_int_equal(k.command->token, 4711);
    assert_false(k.sent);
    assert_false(client_claimable_next(h.client, k.handle, &k));
    client_settle(h.client);
    h.nodes[0].leader_id = h.nodes[0].id;
    RUN_UNTIL(&h, lives_n_executed(&h, LOCK_OP_RELEASE) == 1);
    RUN_UNTIL(&h, client_info(h.client).n_pending == 0);
    assert_int_equal(lives_executed(&h, LOCK_OP_RELEASE, 0)->token, 4711);
    lives_end(&h);
}

static void a_release_comes_before_what_follows(void **state)
{
    struct harness h;
    struct outcome o, release, again;
    (void)state;
    lives_begin(&h);
    lives_go_deaf(&h, false);
    lives_start(&h, 5000);
    harness_release(&h, 4711, &o);
    RUN_UNTIL(&h, lives_deaf.n >= 1);
    h.nodes[0].script = NULL;
    lives_restart(&h, 5000);
    harness_acquire(&h, 10000, 0, 5000, &again);
    RUN_UNTIL(&h, again.n == 1);
    assert_true(lives_executed(&h, LOCK_OP_RELEASE, 0) < lives_executed(&h, LOCK_OP_ACQUIRE, 0));
    /* The same once more is claimed as well: nothing was done with that hold since. */
    harness_release(&h, 4711, &release);
    RUN_UNTIL(&h, release.n == 1);
    assert_int_equal(lives_n_executed(&h, LOCK_OP_RELEASE), 1);
    lives_end(&h);
}

static void give_by_owner(struct harness *h, uint32_t op, uint64_t end, struct outcome *o)
{
    Hf__Command command = HF__COMMAND__INIT;
    ProtobufCBinaryData path = pack_binary(bytes_str("a/b"));
    *o = (struct outcome){.status = 1};
    command.op = op;
    command.paths = &path;
    command.n_paths = 1;
    command.owner = pack_binary(bytes_str("me"));
    command.mode = LOCK_EXCLUSIVE;
    command.end_inverted = UINT64_MAX - end;
    assert_int_equal(client_command(h->client, &command, 5000, harness_on_result, o, NULL), 0);
}

static bool
refuse_releases(struct fake_conn *k, const Hf__ClientFrame *frame, const Hf__Command *command)
{
    return command != NULL && command->op == LOCK_OP_RELEASE && lives_be_busy(k, frame, command);
}

/* Unlock, and the process dies.  Whoever locks then has the lock: the unlock must not come behind, though
 * the cluster had no time for it at first. */
static void an_unlock_is_not_overtaken(void **state)
{
    struct harness h;
    struct outcome o, lock;
    (void)state;
    lives_begin(&h);
    lives_go_deaf(&h, false);
    lives_start(&h, 5000);
    give_by_owner(&h, LOCK_OP_RELEASE, 9, &o);
    RUN_UNTIL(&h, lives_deaf.n >= 1);
    h.nodes[0].script = refuse_releases;
    lives_restart(&h, 5000);
    give_by_owner(&h, LOCK_OP_ACQUIRE, 9, &lock);
    client_settle(h.client);
    lives_catch_up(&h);
    h.nodes[0].script = NULL;
    RUN_UNTIL(&h, lock.n == 1 && lives_n_executed(&h, LOCK_OP_RELEASE) == 1);
    assert_int_equal(lock.code, LOCK_OK);
    assert_true(lives_executed(&h, LOCK_OP_RELEASE, 0) < lives_executed(&h, LOCK_OP_ACQUIRE, 0));
    lives_end(&h);
}

/* Unlock, lock, unlock: the second one must not be taken for the first one, which is done. */
static void what_follows_ends_the_claims_before_it(void **state)
{
    struct harness h;
    struct outcome o, lock, unlock;
    (void)state;
    lives_begin(&h);
    lives_go_deaf(&h, true);
    lives_start(&h, 5000);
    give_by_owner(&h, LOCK_OP_RELEASE, 9, &o);
    RUN_UNTIL(&h, lives_deaf.n >= 1);
    h.nodes[0].script = NULL;
    lives_restart(&h, 5000);
    give_by_owner(&h, LOCK_OP_ACQUIRE, 9, &lock);
    RUN_UNTIL(&h, lock.n == 1);
    give_by_owner(&h, LOCK_OP_RELEASE, 9, &unlock);
    RUN_UNTIL(&h, unlock.n == 1);
    assert_int_equal(lives_n_executed(&h, LOCK_OP_RELEASE), 2);
    lives_end(&h);
}

/* A number must never stand for two commands, and results that may be asked for again are not
 * acknowledged; fake_execute() looks. */
static void numbers_are_never_used_twice(void **state)
{
    struct harness h;
    struct outcome o[200];
    uint64_t seq = 0;
    (void)state;
    lives_begin(&h);
    for (unsigned life = 0; life < 5; life++) {
        lives_start(&h, 60000);
        for (unsigned i = 0; i < 200; i++)
            harness_release(&h, 1000 * life + i + 1, &o[i]);
        unsigned wanted = h.cluster.n_executed + 150; /* Some have no answer yet. */
        while (h.cluster.n_executed < wanted)
            (void)uv_run(&h.loop, UV_RUN_ONCE);
        lives_kill(&h);
    }
    lives_start(&h, 60000);
    client_settle(h.client);
    RUN_UNTIL(&h, client_info(h.client).n_pending == 0);
    assert_int_equal(lives_n_executed(&h, LOCK_OP_RELEASE), 1000);
    for (unsigned i = 0; i < h.cluster.n_executed; i++) {
        for (unsigned j = 0; j < i; j++)
            assert_true(h.cluster.executed[i].seq != h.cluster.executed[j].seq &&
                        h.cluster.executed[i].token != h.cluster.executed[j].token);
        if (h.cluster.executed[i].seq > seq)
            seq = h.cluster.executed[i].seq;
    }
    assert_true(seq < 1000 + 5 * 100 + 100); /* And none are wasted. */
    lives_end(&h);
}

static uint64_t append(struct harness *h, struct outcome *o)
{
    uint64_t handle;
    Hf__Command command = HF__COMMAND__INIT;
    ProtobufCBinaryData path = pack_binary(bytes_str("log"));
    *o = (struct outcome){.status = 1};
    command.op = LOCK_OP_WRITE;
    command.flags = LOCK_F_APPEND;
    command.paths = &path;
    command.n_paths = 1;
    assert_int_equal(client_command(h->client, &command, 5000, harness_on_result, o, &handle), 0);
    return handle;
}

/* The cluster was too old for a command, so it was not sent.  But the next process has sent it, and the one
 * behind that must not believe that nothing was done. */
static void what_was_too_new_may_be_done_later(void **state)
{
    struct harness h;
    struct outcome o, again, other;
    (void)state;
    lives_begin(&h);
    lives_start(&h, 5000);
    RUN_UNTIL(&h, client_session_live(h.client));
    append(&h, &o);
    h.nodes[0].level = 2;
    lives_go_deaf(&h, true);
    lives_restart(&h, 5000);
    append(&h, &again);
    RUN_UNTIL(&h, lives_deaf.n >= 1);
    h.nodes[0].script = NULL;
    lives_restart(&h, 5000);
    client_cancel(h.client, append(&h, &other));
    RUN_UNTIL(&h, other.n == 1);
    assert_int_equal(other.code, LOCK_OK);
    assert_int_equal(lives_n_executed(&h, LOCK_OP_WRITE), 1);
    lives_end(&h);
}

/* Two processes later somebody asks for the same.  He gets an outcome of his own, and not that of what
 * nobody wanted. */
static void what_nobody_claimed_is_nobodys(void **state)
{
    struct harness h;
    struct outcome o, other;
    (void)state;
    lives_begin(&h);
    lives_go_deaf(&h, true);
    h.nodes[0].level = 2;
    lives_start(&h, 5000);
    RUN_UNTIL(&h, client_session_live(h.client));
    append(&h, &o);
    RUN_UNTIL(&h, lives_deaf.n >= 1);
    lives_restart(&h, 5000);
    assert_int_equal(lives_n_claimable(&h), 1);
    client_settle(h.client);
    lives_restart(&h, 5000);
    assert_int_equal(lives_n_claimable(&h), 0);
    h.nodes[0].script = NULL;
    append(&h, &other);
    RUN_UNTIL(&h, other.n == 1 && client_info(h.client).n_pending == 0);
    assert_int_equal(lives_n_executed(&h, LOCK_OP_WRITE), 2);
    lives_end(&h);
}

/* Leases outlive the session, so what gives one back does as well. */
static void a_release_outlives_its_session(void **state)
{
    struct harness h;
    struct outcome o;
    (void)state;
    lives_begin(&h);
    lives_go_deaf(&h, false);
    lives_start(&h, 5000);
    harness_release(&h, 4711, &o);
    RUN_UNTIL(&h, lives_deaf.n >= 1);
    lives_kill(&h);
    h.nodes[0].script = NULL;
    h.cluster.session_ended = 1;
    lives_start(&h, 5000);
    client_settle(h.client);
    RUN_UNTIL(&h, lives_n_executed(&h, LOCK_OP_RELEASE) == 1);
    assert_int_equal(lives_executed(&h, LOCK_OP_RELEASE, 0)->token, 4711);
    assert_int_equal(lives_executed(&h, LOCK_OP_RELEASE, 0)->session_id, 2);
    RUN_UNTIL(&h, client_info(h.client).n_pending == 0);
    lives_end(&h);
}

/* A lease was granted, nobody has claimed that yet, and the session ends. */
static void a_grant_is_undone_after_its_session(void **state)
{
    struct harness h;
    struct outcome o;
    (void)state;
    lives_begin(&h);
    lives_go_deaf(&h, true);
    lives_start(&h, 5000);
    harness_acquire(&h, 10000, 0, 5000, &o);
    RUN_UNTIL(&h, lives_deaf.n >= 1);
    h.nodes[0].script = NULL;
    lives_restart(&h, 5000);
    lives_catch_up(&h);
    h.cluster.session_ended = 1;
    fake_node_reset(&h.nodes[0]);
    RUN_UNTIL(&h, h.n_session_events[CLIENT_SESSION_OPENED] == 2);
    client_settle(h.client);
    RUN_UNTIL(&h, lives_n_executed(&h, LOCK_OP_RELEASE) == 1);
    assert_int_equal(lives_executed(&h, LOCK_OP_RELEASE, 0)->token,
                     lives_executed(&h, LOCK_OP_ACQUIRE, 0)->result_token);
    lives_end(&h);
}

/* It is claimed while it waits to be repeated. */
static void a_claim_keeps_it_going(void **state)
{
    struct harness h;
    struct outcome o, again;
    (void)state;
    lives_begin(&h);
    lives_go_deaf(&h, true);
    lives_start(&h, 5000);
    harness_acquire(&h, 10000, 0, 5000, &o);
    RUN_UNTIL(&h, lives_deaf.n >= 1);
    h.nodes[0].script = lives_be_busy;
    lives_restart(&h, 5000);
    RUN_UNTIL(&h, lives_deaf.n >= 2);
    lives_catch_up(&h);
    h.nodes[0].script = NULL;
    harness_acquire(&h, 10000, 0, 5000, &again);
    RUN_UNTIL(&h, again.n == 1);
    assert_int_equal(again.token, lives_executed(&h, LOCK_OP_ACQUIRE, 0)->result_token);
    lives_end(&h);
}

#define LEASE_MS 60000

static void on_lease_lost(void *arg, struct client_lease *l, uint32_t reason)
{
    (void)l;
    (void)reason;
    ++*(int *)arg;
}

static struct client_lease *
follow(struct harness *h, uint64_t token, uint64_t deadline_boot_ns, int *n_lost)
{
    return client_lease_new(h->client, bytes_str("a/b"), token, LEASE_MS, deadline_boot_ns, true,
                            on_lease_lost, n_lost);
}

/* What a renewal says counts from its own sending, and from what was done before it. */
static void renewals_of_leases_are_not_claimed(void **state)
{
    struct harness h;
    struct outcome o;
    int n_lost = 0;
    (void)state;
    lives_begin(&h);
    lives_start(&h, 5 * LEASE_MS);
    harness_acquire(&h, LEASE_MS, 0, 5000, &o);
    RUN_UNTIL(&h, o.n == 1);
    struct client_lease *l = follow(&h, o.token, o.deadline_boot_ns, &n_lost);
    lives_go_deaf(&h, true);
    lives_pass_ms(LEASE_MS / 2);
    lives_catch_up(&h); /* It wakes up. */
    RUN_UNTIL(&h, lives_deaf.n >= 1);
    struct client_lease_state was = client_lease_state(l);
    client_lease_free(l);
    h.nodes[0].script = NULL;
    lives_restart(&h, 5 * LEASE_MS);
    l = follow(&h, o.token, was.until_boot_ns, &n_lost);
    client_lease_resume(l, &was);
    RUN_UNTIL(&h, client_lease_deadline_boot_ns(l) > was.until_boot_ns);
    assert_true(lives_n_executed(&h, LOCK_OP_RENEW) >= 2);
    assert_true(client_lease_stamp_ns(l) > was.stamp_ns);
    assert_int_equal(n_lost, 0);
    client_lease_free(l);
    lives_end(&h);
}

/* Nobody relies on it any more, but a renewal of the dead process may still be done. */
static void a_lease_that_is_lost_is_not_renewed(void **state)
{
    struct harness h;
    struct outcome o;
    int n_lost = 0;
    (void)state;
    lives_begin(&h);
    lives_start(&h, 5 * LEASE_MS);
    harness_acquire(&h, LEASE_MS, 0, 5000, &o);
    RUN_UNTIL(&h, o.n == 1);
    struct client_lease *l = follow(&h, o.token, o.deadline_boot_ns, &n_lost);
    lives_go_deaf(&h, false);
    lives_pass_ms(LEASE_MS / 2);
    lives_catch_up(&h); /* It wakes up. */
    RUN_UNTIL(&h, lives_deaf.n >= 1);
    struct client_lease_state was = client_lease_state(l);
    client_lease_free(l);
    lives_kill(&h);
    lives_pass_ms(LEASE_MS / 2);
    h.nodes[0].script = NULL;
    lives_start(&h, 5 * LEASE_MS);
    l = follow(&h, o.token, was.until_boot_ns, &n_lost);
    client_lease_resume(l, &was);
    client_settle(h.client);
    RUN_UNTIL(&h, n_lost == 1);
    RUN_UNTIL(&h, lives_n_executed(&h, LOCK_OP_RELEASE) == 1);
    assert_int_equal(lives_executed(&h, LOCK_OP_RELEASE, 0)->token, o.token);
    assert_true(lives_executed(&h, LOCK_OP_RENEW, 0) < lives_executed(&h, LOCK_OP_RELEASE, 0));
    client_lease_free(l);
    lives_end(&h);
}

/* A release would hand the lock on while its holder is still stopping. */
static void a_lost_lease_is_not_released_in_its_grace_period(void **state)
{
    struct harness h;
    struct outcome o;
    int n_lost = 0;
    (void)state;
    lives_begin(&h);
    harness_client_with(&h, 1,
                        (struct client_config){.session_ttl_ms = 5 * LEASE_MS, .grace_ms = 5000});
    harness_acquire(&h, LEASE_MS, 0, 5000, &o);
    RUN_UNTIL(&h, o.n == 1);
    struct client_lease *l = follow(&h, o.token, o.deadline_boot_ns, &n_lost);
    client_lease_shorten(l, LEASE_MS);
    client_lease_shortened(l, CLIENT_LEASE_UNKNOWN);
    client_lease_ended(l, LOCK_EXPIRED);
    assert_int_equal(n_lost, 1);
    lives_catch_up(&h);
    assert_int_equal(lives_n_executed(&h, LOCK_OP_RELEASE), 0);
    client_lease_free(l);
    lives_end(&h);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_same_command_has_the_same_number),
        cmocka_unit_test(an_answer_is_told_again_if_its_effects_are_lost),
        cmocka_unit_test(a_late_claim_asks_again),
        cmocka_unit_test(what_nobody_claims_is_undone),
        cmocka_unit_test(a_release_is_not_forgotten),
        cmocka_unit_test(a_release_comes_before_what_follows),
        cmocka_unit_test(an_unlock_is_not_overtaken),
        cmocka_unit_test(what_was_too_new_may_be_done_later),
        cmocka_unit_test(what_nobody_claimed_is_nobodys),
        cmocka_unit_test(a_release_outlives_its_session),
        cmocka_unit_test(a_grant_is_undone_after_its_session),
        cmocka_unit_test(what_follows_ends_the_claims_before_it),
        cmocka_unit_test(numbers_are_never_used_twice),
        cmocka_unit_test(a_claim_keeps_it_going),
        cmocka_unit_test(renewals_of_leases_are_not_claimed),
        cmocka_unit_test(a_lease_that_is_lost_is_not_renewed),
        cmocka_unit_test(a_lost_lease_is_not_released_in_its_grace_period),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
