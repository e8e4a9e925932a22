/* Tests tools/gateway/token/authenticator.c as a whole, on a loop, with keys and a policy in files. */

#include "tests/unit/support/test.h"
#include "tests/unit/tools/gateway/made_tokens.h"
#include "tools/gateway/token/authenticator.h"
#include "tools/gateway/token/jwks_fetch.h"
#include "tools/gateway/token/password_queue.h"

#include <errno.h>
#include <gnutls/gnutls.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define POLICY(path)                                                                               \
    "{\"version\":1,\"roles\":{"                                                                   \
    "\"deployer\":{\"allow\":[{\"verbs\":[\"acquire\",\"read\"],\"paths\":[\"" path "\"]}]}}}"

struct rig {
    uv_loop_t loop;
    struct authenticator *guard;
    struct authenticator_config config;
    struct auth_waiter waiter;
    int n_woken;
    bool closed;
    char keys[64];
    char policy[64];
};

static uint64_t mono_ns, wall_ns;
static uint64_t fake_mono_ns(const struct clock *c)
{
    (void)c;
    return mono_ns;
}
static uint64_t fake_wall_ns(const struct clock *c)
{
    (void)c;
    return wall_ns;
}
static const struct clock fake_clock = {.mono_ns = fake_mono_ns, .wall_ns = fake_wall_ns};

static void write_file(const char *path, const char *text)
{
    FILE *f = fopen(path, "w");
    assert_non_null(f);
    assert_true(fputs(text, f) >= 0);
    assert_int_equal(fclose(f), 0);
}

static void write_keys(struct rig *rig, const char *name)
{
    char *text = made_keys(name);
    write_file(rig->keys, text);
    free(text);
}

static void on_woken(struct auth_waiter *waiter)
{
    ((struct rig *)((char *)waiter - offsetof(struct rig, waiter)))->n_woken++;
}

static void on_closed(void *arg)
{
    ((struct rig *)arg)->closed = true;
}

static const char *const audiences[] = {"holdfast", NULL};

static void rig_prepare(struct rig *rig)
{
    mono_ns = 1000 * NS_PER_S;
    wall_ns = (uint64_t)MADE_NOW_S * NS_PER_S;
    assert_int_equal(uv_loop_init(&rig->loop), 0);
    rig->waiter.fn = on_woken;
    (void)snprintf(rig->keys, sizeof rig->keys, "/tmp/holdfast-guard-keys-%d", (int)getpid());
    (void)snprintf(rig->policy, sizeof rig->policy, "/tmp/holdfast-guard-policy-%d", (int)getpid());
    rig->config.jwks = rig->keys;
    rig->config.policy = rig->policy;
    rig->config.issuer = "https://issuer.example";
    rig->config.audiences = audiences;
    rig->config.scope = "locks";
    rig->config.roles_claim = "realm_access.roles";
    rig->config.leeway_s = 30;
    rig->config.clock = &fake_clock;
    write_keys(rig, "rotated");
    write_file(rig->policy, POLICY("/deploy"));
}

static void rig_open(struct rig *rig)
{
    char *sentence = NULL;
    if (authenticator_open(&rig->loop, &rig->config, &rig->guard, &sentence) < 0)
        fail_msg("%s", sentence);
}

static void rig_close(struct rig *rig)
{
    authenticator_close(rig->guard, on_closed, rig);
    while (!rig->closed)
        (void)uv_run(&rig->loop, UV_RUN_ONCE);
    (void)uv_run(&rig->loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&rig->loop), 0);
    unlink(rig->keys);
    unlink(rig->policy);
}

/* Authenticate with a token from an address.  Return: as authenticator_authenticate(). */
static int enter_from(struct rig *rig,
                      const char *peer,
                      const char *name,
                      struct authenticator_caller **caller,
                      struct authenticator_refusal *r)
{
    struct buf header = BUF_INIT;
    *r = (struct authenticator_refusal){0};
    buf_printf(&header, "Bearer %s", (const char *)made_token(name).data);
    buf_add(&header, "", 1);
    int result = authenticator_authenticate(rig->guard, (char *)header.data, bytes_str(peer),
                                            &rig->waiter, caller, r);
    buf_deinit(&header);
    return result;
}

static int enter(struct rig *rig,
                 const char *name,
                 struct authenticator_caller **caller,
                 struct authenticator_refusal *r)
{
    return enter_from(rig, "", name, caller, r);
}

static void check_refused(struct rig *rig, const char *name, unsigned status, const char *error)
{
    struct authenticator_caller *caller = NULL;
    struct authenticator_refusal r;
    char want[64];
    assert_int_equal(enter(rig, name, &caller, &r), 1);
    assert_null(caller);
    assert_int_equal(r.status, status);
    assert_non_null(r.detail);
    (void)snprintf(want, sizeof want, "Bearer realm=\"holdfast\", error=\"%s\"", error);
    if (strncmp(r.challenge, want, strlen(want)) != 0)
        fail_msg("%s: %s", name, r.challenge);
    assert_null(strchr(r.challenge, '\n'));
}

TEST(test_only_valid_tokens_authenticate)
{
    static const char *const no_token[] = {NULL, "", "Basic YTpi", "Bearer", "bearer", "Bearer: x"};
    struct rig rig = {0};
    struct authenticator_caller *caller = NULL;
    struct authenticator_refusal r;
    rig_prepare(&rig);
    rig_open(&rig);
    assert_true(authenticator_is_ready(rig.guard));
    for (size_t i = 0; i < sizeof no_token / sizeof no_token[0]; i++) {
        assert_int_equal(
            authenticator_authenticate(rig.guard, no_token[i], bytes_str(""), NULL, &caller, &r),
            1);
        assert_int_equal(r.status, 401);
        /* RFC 6750, 3.1: without a token the challenge has no error code. */
        assert_string_equal(r.challenge, "Bearer realm=\"holdfast\"");
    }
    assert_int_equal(
        authenticator_authenticate(rig.guard, "Bearer ", bytes_str(""), NULL, &caller, &r), 1);
    assert_int_equal(r.status, 401);
    check_refused(&rig, "none", 401, "invalid_token");
    check_refused(&rig, "thief", 401, "invalid_token");
    check_refused(&rig, "exp_over", 401, "invalid_token");
    check_refused(&rig, "scope_none", 403, "insufficient_scope");
    for (int i = 0; i < 2; i++) { /* The second request hits the cache. */
        assert_int_equal(enter(&rig, "rs256", &caller, &r), 0);
        assert_string_equal(authenticator_caller_subject(caller), "ci");
        assert_int_equal(authenticator_caller_end_s(caller), MADE_NOW_S + 330);
        authenticator_caller_unref(caller);
        caller = NULL;
    }
    struct buf header = BUF_INIT;
    buf_printf(&header, "bEARER   %s  ", (const char *)made_token("es256").data);
    buf_add(&header, "", 1);
    assert_int_equal(authenticator_authenticate(rig.guard, (char *)header.data, bytes_str(""), NULL,
                                                &caller, &r),
                     0);
    buf_deinit(&header);
    assert_int_equal(authenticator_counts(rig.guard).unauthenticated, 6 + 1 + 3);
    assert_int_equal(authenticator_counts(rig.guard).denied, 1);
    /* A caller object outlives the authenticator. */
    rig_close(&rig);
    assert_string_equal(authenticator_caller_subject(caller), "ci");
    assert_ptr_equal(authenticator_caller_ref(caller), caller);
    authenticator_caller_unref(caller);
    authenticator_caller_unref(caller);
    authenticator_caller_unref(NULL);
}

/* A throttled address is rejected even with a valid token, unless that token is cached. */
TEST(test_repeated_failures_throttle_the_address)
{
    struct rig rig = {0};
    struct authenticator_caller *caller = NULL;
    struct authenticator_refusal r;
    rig_prepare(&rig);
    rig.config.failed = (struct rate_limit){.number = 1, .period_ns = 10 * NS_PER_S, .burst = 2};
    rig_open(&rig);
    assert_int_equal(enter_from(&rig, "a", "rs256", &caller, &r), 0);
    authenticator_caller_unref(caller);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(enter_from(&rig, "a", "thief", &caller, &r), 1);
        assert_int_equal(r.status, 401);
    }
    for (int i = 0; i < 3; i++) {
        assert_int_equal(enter_from(&rig, "a", i == 0 ? "es256" : "thief", &caller, &r), 1);
        assert_true(r.status == 429 && r.retry_after_s == 10 && r.challenge[0] == '\0');
    }
    assert_int_equal(authenticator_counts(rig.guard).throttled, 3);
    assert_int_equal(authenticator_counts(rig.guard).unauthenticated, 2);
    /* Throttling spares a cached token, another address and an unknown address. */
    assert_int_equal(enter_from(&rig, "a", "rs256", &caller, &r), 0);
    authenticator_caller_unref(caller);
    assert_int_equal(enter_from(&rig, "b", "es256", &caller, &r), 0);
    authenticator_caller_unref(caller);
    for (int i = 0; i < 4; i++) {
        assert_int_equal(enter_from(&rig, "", "thief", &caller, &r), 1);
        assert_int_equal(r.status, 401);
    }
    /* The throttle expires. */
    mono_ns += 10 * NS_PER_S;
    assert_int_equal(enter_from(&rig, "a", "eddsa", &caller, &r), 0);
    authenticator_caller_unref(caller);
    assert_int_equal(enter_from(&rig, "a", "scope_none", &caller, &r), 1);
    assert_int_equal(r.status, 403);
    assert_int_equal(enter_from(&rig, "a", "thief", &caller, &r), 1);
    assert_int_equal(r.status, 429);
    rig_close(&rig);
}

/* Credentials are checked before the request body arrives. */
TEST(test_early_check_of_request_headers)
{
    struct rig rig = {0};
    struct authenticator_caller *caller = NULL;
    struct authenticator_refusal r;
    struct buf header = BUF_INIT;
    static const struct {
        const char *name;
        int result;
    } looks[] = {{"rs256", 0}, {"thief", 1}, {"kid_unknown", -EAGAIN}, {"exp_over", 1}};
    rig_prepare(&rig);
    rig_open(&rig);
    for (size_t i = 0; i < sizeof looks / sizeof looks[0]; i++) {
        header.size = 0;
        buf_printf(&header, "Bearer %s", (const char *)made_token(looks[i].name).data);
        buf_add(&header, "", 1);
        assert_int_equal(
            authenticator_check_headers(rig.guard, (char *)header.data, bytes_str(""), &caller, &r),
            looks[i].result);
    }
    assert_string_equal(authenticator_caller_subject(caller), "ci");
    authenticator_caller_unref(caller);
    assert_int_equal(authenticator_check_headers(rig.guard, NULL, bytes_str(""), &caller, &r), 1);
    assert_int_equal(rig.n_woken, 0);
    buf_deinit(&header);
    rig_close(&rig);
}

/* RFC 9068: access tokens only, by their type. */
TEST(test_strict_mode_accepts_only_access_tokens)
{
    struct rig rig = {0};
    struct authenticator_caller *caller = NULL;
    struct authenticator_refusal r;
    rig_prepare(&rig);
    rig_open(&rig);
    assert_int_equal(enter(&rig, "typ_jwt", &caller, &r), 0);
    authenticator_caller_unref(caller);
    rig_close(&rig);
    rig = (struct rig){0};
    rig_prepare(&rig);
    rig.config.strict_typ = true;
    rig_open(&rig);
    caller = NULL;
    check_refused(&rig, "typ_jwt", 401, "invalid_token");
    check_refused(&rig, "typ_none", 401, "invalid_token");
    assert_int_equal(enter(&rig, "typ_long", &caller, &r), 0);
    authenticator_caller_unref(caller);
    rig_close(&rig);
}

TEST(test_key_rotation_takes_effect)
{
    struct rig rig = {0};
    struct authenticator_caller *caller = NULL;
    struct authenticator_refusal r;
    rig_prepare(&rig);
    rig_open(&rig);
    /* An unknown key triggers a fetch, and the request waits for the new key set. */
    write_keys(&rig, "jwks");
    assert_int_equal(enter(&rig, "rotated_out", &caller, &r), -EAGAIN);
    while (rig.n_woken == 0)
        (void)uv_run(&rig.loop, UV_RUN_ONCE);
    assert_int_equal(enter(&rig, "rotated_out", &caller, &r), 0);
    authenticator_caller_unref(caller);
    caller = NULL;
    /* A second unknown key soon afterwards is rejected without a fetch. */
    check_refused(&rig, "kid_unknown", 401, "invalid_token");
    /* A previously accepted token is rejected once its key is removed. */
    write_keys(&rig, "rotated");
    mono_ns += 10 * NS_PER_S;
    assert_int_equal(enter(&rig, "kid_unknown", &caller, &r), -EAGAIN);
    while (rig.n_woken == 1)
        (void)uv_run(&rig.loop, UV_RUN_ONCE);
    check_refused(&rig, "rotated_out", 401, "invalid_token");
    /* All tokens are rejected when the key set is stale and cannot be refreshed. */
    assert_int_equal(enter(&rig, "rs256", &caller, &r), 0);
    authenticator_caller_unref(caller);
    caller = NULL;
    mono_ns += UINT64_C(25) * 3600 * NS_PER_S;
    assert_int_equal(enter(&rig, "rs256", &caller, &r), 1);
    assert_true(r.status == 503 && r.retry_after_s > 0 && r.challenge[0] == '\0');
    assert_false(authenticator_is_ready(rig.guard));
    rig_close(&rig);
}

/* Without keys no token can be verified.  That is a server error, not an invalid token. */
TEST(test_not_ready_without_keys)
{
    static const struct {
        const char *keys;
        const char *why;
    } cases[] = {
        {"{\"keys\":[]}", "empty"},
        {"{\"keys\":[{\"kid\":\"a\",\"kty\":\"oct\",\"k\":\"AA\"}]}", "secret"},
    };
    struct authenticator_caller *caller = NULL;
    struct authenticator_refusal r;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct rig rig = {0};
        struct buf why = BUF_INIT;
        rig_prepare(&rig);
        write_file(rig.keys, cases[i].keys);
        rig_open(&rig);
        assert_false(authenticator_is_ready(rig.guard));
        assert_int_equal(authenticator_keys(rig.guard).n_usable, 0);
        authenticator_explain(rig.guard, &why);
        buf_add(&why, "", 1);
        if (strstr((const char *)why.data, cases[i].why) == NULL)
            fail_msg("%s: %s", cases[i].keys, (const char *)why.data);
        buf_deinit(&why);
        assert_int_equal(enter(&rig, "rs256", &caller, &r), 1);
        assert_true(r.status == 503 && r.retry_after_s == 1 && r.challenge[0] == '\0');
        assert_int_equal(authenticator_counts(rig.guard).no_keys, 1);
        /* The keys become available. */
        write_keys(&rig, "jwks");
        authenticator_reload(rig.guard);
        while (!authenticator_is_ready(rig.guard))
            (void)uv_run(&rig.loop, UV_RUN_ONCE);
        assert_int_equal(enter(&rig, "rs256", &caller, &r), 0);
        authenticator_caller_unref(caller);
        mono_ns += 90 * NS_PER_S;
        assert_true(authenticator_keys(rig.guard).n_usable > 0);
        assert_int_equal(authenticator_keys(rig.guard).age_ns, 90 * NS_PER_S);
        rig_close(&rig);
    }
}

static bool allows(struct rig *rig,
                   struct authenticator_caller *caller,
                   enum policy_verb verb,
                   const char *path)
{
    struct authenticator_refusal r = {0};
    bool allowed = authenticator_allows(rig->guard, caller, verb, bytes_str(path), &r);
    assert_int_equal(r.status, allowed ? 0 : 403);
    if (!allowed)
        assert_non_null(strstr(r.challenge, "insufficient_scope"));
    return allowed;
}

static void
reload(struct rig *rig, struct authenticator_caller *caller, const char *path, bool until)
{
    authenticator_reload(rig->guard);
    while (authenticator_may_read(rig->guard, caller, bytes_str(path)) != until)
        (void)uv_run(&rig->loop, UV_RUN_ONCE);
}

static int n_reloads;

static void on_policy(void *arg, const char *why)
{
    (void)arg;
    (void)why;
    n_reloads++;
}

TEST(test_policy_is_enforced_and_reloaded)
{
    struct rig rig = {0};
    struct authenticator_caller *caller = NULL;
    struct authenticator_caller *none = NULL;
    struct authenticator_refusal r;
    rig_prepare(&rig);
    rig.config.on_policy = on_policy;
    rig_open(&rig);
    assert_int_equal(enter(&rig, "rs256", &caller, &r), 0);
    assert_int_equal(enter(&rig, "roles_none", &none, &r), 0);
    assert_true(allows(&rig, caller, POLICY_ACQUIRE, "deploy/a"));
    assert_false(allows(&rig, caller, POLICY_BREAK, "deploy/a"));
    assert_false(allows(&rig, caller, POLICY_ACQUIRE, "jobs/a"));
    assert_false(allows(&rig, none, POLICY_ACQUIRE, "deploy/a"));
    assert_true(authenticator_may_read(rig.guard, caller, bytes_str("deploy")));
    assert_false(authenticator_may_read(rig.guard, none, bytes_str("deploy")));
    assert_int_equal(authenticator_counts(rig.guard).denied, 3);
    /* The reload runs off the event loop and also affects authenticated callers. */
    write_file(rig.policy, POLICY("/jobs"));
    assert_false(authenticator_may_read(rig.guard, caller, bytes_str("jobs")));
    reload(&rig, caller, "jobs", true);
    assert_false(allows(&rig, caller, POLICY_ACQUIRE, "deploy/a"));
    /* An invalid policy is ignored.  Concurrent reloads and closing during a reload are safe. */
    write_file(rig.policy, "{\"version\":1,\"roles\":{},\"x\":1}");
    int before = n_reloads;
    authenticator_reload(rig.guard);
    authenticator_reload(rig.guard);
    while (n_reloads < before + 2)
        (void)uv_run(&rig.loop, UV_RUN_ONCE);
    assert_true(authenticator_may_read(rig.guard, caller, bytes_str("jobs")));
    write_file(rig.policy, POLICY("/x"));
    reload(&rig, caller, "x", true);
    authenticator_reload(rig.guard);
    authenticator_caller_unref(caller);
    authenticator_caller_unref(none);
    rig_close(&rig);
}

TEST(test_subjects_and_owners_are_rate_limited)
{
    struct rig rig = {0};
    struct authenticator_caller *caller = NULL;
    struct authenticator_refusal r = {0};
    struct rate_state s = {0};
    rig_prepare(&rig);
    rig.config.subject = (struct rate_limit){.number = 1, .period_ns = NS_PER_S, .burst = 3};
    rig.config.owner = (struct rate_limit){.number = 1, .period_ns = 10 * NS_PER_S, .burst = 1};
    rig_open(&rig);
    assert_int_equal(enter(&rig, "rs256", &caller, &r), 0);
    assert_true(authenticator_take_subject(rig.guard, caller, &s, &r));
    assert_true(s.limit == 3 && s.remaining == 2);
    assert_true(authenticator_take_owner(rig.guard, caller, bytes_str("me"), &s, &r));
    assert_true(s.limit == 1 && s.remaining == 0 && s.reset_s == 10); /* The stricter limit. */
    assert_false(authenticator_take_owner(rig.guard, caller, bytes_str("me"), &s, &r));
    assert_true(r.status == 429 && r.retry_after_s == 10 && r.challenge[0] == '\0');
    assert_true(authenticator_take_owner(rig.guard, caller, bytes_str("you"), &s, &r));
    /* The same owner name under another subject has a separate limit. */
    struct authenticator_caller *other = NULL;
    assert_int_equal(enter(&rig, "sub_utf8", &other, &r), 0);
    assert_true(authenticator_take_owner(rig.guard, other, bytes_str("me"), &s, &r));
    s = (struct rate_state){0};
    assert_true(authenticator_take_subject(rig.guard, caller, &s, &r));
    assert_true(authenticator_take_subject(rig.guard, caller, &s, &r));
    assert_false(authenticator_take_subject(rig.guard, caller, &s, &r));
    assert_true(r.status == 429 && r.retry_after_s == 1);
    assert_true(authenticator_take_subject(rig.guard, other, &s, &r));
    mono_ns += NS_PER_S;
    assert_true(authenticator_take_subject(rig.guard, caller, &s, &r));
    assert_int_equal(authenticator_counts(rig.guard).rate_limited, 2);
    /* An expensive request is charged as three requests. */
    struct rate_state subject = {0}, owner = {0};
    authenticator_charge(rig.guard, caller, bytes_str("you"), 2, &subject, &owner);
    assert_true(subject.limit == 3 && subject.remaining == 0 && subject.reset_s == 5);
    assert_true(owner.limit == 1 && owner.remaining == 0 && owner.reset_s == 29);
    mono_ns += 2 * NS_PER_S;
    assert_false(authenticator_take_subject(rig.guard, caller, &subject, &r));
    authenticator_caller_unref(caller);
    authenticator_caller_unref(other);
    rig_close(&rig);
}

TEST(test_callers_are_anonymous_without_a_key_set)
{
    struct rig rig = {0};
    struct authenticator_caller *caller = NULL;
    struct authenticator_refusal r = {0};
    struct rate_state s = {0};
    rig_prepare(&rig);
    rig.config.jwks = NULL;
    rig.config.policy = NULL;
    rig.config.owner = (struct rate_limit){.number = 1, .period_ns = 10 * NS_PER_S, .burst = 1};
    rig_open(&rig);
    authenticator_reload(rig.guard);
    assert_true(authenticator_is_ready(rig.guard));
    assert_int_equal(authenticator_authenticate(rig.guard, NULL, bytes_str(""), NULL, &caller, &r),
                     0);
    assert_string_equal(authenticator_caller_subject(caller), "");
    assert_true(authenticator_caller_end_s(caller) == INT64_MAX);
    assert_true(allows(&rig, caller, POLICY_ADMIN, ""));
    assert_true(authenticator_may_read(rig.guard, caller, bytes_str("x")));
    assert_true(authenticator_take_subject(rig.guard, caller, &s, &r));
    assert_int_equal(s.limit, 0);
    assert_true(authenticator_take_owner(rig.guard, caller, bytes_str("a"), &s, &r));
    assert_false(authenticator_take_owner(rig.guard, caller, bytes_str("a"), &s, &r));
    authenticator_caller_unref(caller);
    rig_close(&rig);
}

/* Authenticate with "Basic NAME:PASSWORD".  Return: as authenticator_authenticate(). */
static int enter_basic_with(struct rig *rig,
                            const char *peer,
                            const char *credentials,
                            struct auth_waiter *waiter,
                            struct authenticator_caller **caller,
                            struct authenticator_refusal *r)
{
    const gnutls_datum_t plain = {(uint8_t *)(uintptr_t)credentials, (unsigned)strlen(credentials)};
    gnutls_datum_t encoded;
    struct buf header = BUF_INIT;
    assert_int_equal(gnutls_base64_encode2(&plain, &encoded), 0);
    buf_printf(&header, "Basic %.*s", (int)encoded.size, (const char *)encoded.data);
    buf_add(&header, "", 1);
    gnutls_free(encoded.data);
    int result = authenticator_authenticate(rig->guard, (char *)header.data, bytes_str(peer),
                                            waiter, caller, r);
    buf_deinit(&header);
    return result;
}

static int enter_basic(struct rig *rig,
                       const char *peer,
                       const char *credentials,
                       struct authenticator_caller **caller,
                       struct authenticator_refusal *r)
{
    return enter_basic_with(rig, peer, credentials, &rig->waiter, caller, r);
}

static void reload_all(struct rig *rig)
{
    int before = n_reloads;
    authenticator_reload(rig->guard);
    while (n_reloads == before)
        (void)uv_run(&rig->loop, UV_RUN_ONCE);
}

#define PASSWORD "3b0a8f52c1d94e6f8b7a"

/* Clients without bearer token support send a password, or a token as the password. */
TEST(test_basic_authentication_accepts_passwords_and_tokens)
{
    struct rig rig = {0};
    struct authenticator_caller *caller = NULL;
    struct authenticator_refusal r;
    char passwords[80];
    rig_prepare(&rig);
    (void)snprintf(passwords, sizeof passwords, "%s-passwords", rig.policy);
    write_file(passwords, "fleet:" PASSWORD "\n");
    assert_int_equal(chmod(passwords, 0600), 0);
    write_file(rig.policy, "{\"version\":1,\"roles\":{\"r\":{\"allow\":[{\"verbs\":[\"acquire\"],"
                           "\"paths\":[\"/fleetlock\"]}]}},"
                           "\"bindings\":[{\"subject\":\"fleet\",\"roles\":[\"r\"]}]}");
    rig.config.passwords = passwords;
    rig.config.on_policy = on_policy;
    rig.config.failed = (struct rate_limit){.number = 1, .period_ns = 10 * NS_PER_S, .burst = 2};
    for (int with_tokens = 1; with_tokens >= 0; with_tokens--) {
        rig.config.jwks = with_tokens ? rig.keys : NULL;
        rig_open(&rig);
        assert_true(authenticator_is_ready(rig.guard));
        assert_int_equal(enter_basic(&rig, "a", "fleet:" PASSWORD, &caller, &r), 0);
        assert_string_equal(authenticator_caller_subject(caller), "fleet");
        assert_int_equal(authenticator_caller_end_s(caller), INT64_MAX);
        assert_true(allows(&rig, caller, POLICY_ACQUIRE, "fleetlock/a"));
        assert_false(allows(&rig, caller, POLICY_ACQUIRE, "deploy"));
        authenticator_caller_unref(caller);
        assert_int_equal(
            authenticator_authenticate(rig.guard, NULL, bytes_str("a"), NULL, &caller, &r), 1);
        /* The challenge never offers Basic. */
        assert_string_equal(r.challenge, "Bearer realm=\"holdfast\"");
        /* A throttled address cannot confirm a guessed password, but its earlier logins still
         * work. */
        for (int i = 0; i < 8; i++) {
            const char *peer = i < 4 ? "a" : "e";
            assert_int_equal(enter_basic(&rig, peer, "fleet:" PASSWORD "x", &caller, &r), 1);
            assert_int_equal(r.status, i % 4 < 2 ? 401 : 429);
        }
        assert_int_equal(enter_basic(&rig, "a", "fleet:" PASSWORD, &caller, &r), 0);
        authenticator_caller_unref(caller);
        assert_int_equal(enter_basic(&rig, "e", "fleet:" PASSWORD, &caller, &r), 1);
        assert_int_equal(r.status, 429);
        struct buf token = BUF_INIT;
        buf_printf(&token, "anybody:%s", (const char *)made_token("rs256").data);
        buf_add(&token, "", 1);
        int rv = enter_basic(&rig, "b", (char *)token.data, &caller, &r);
        assert_int_equal(rv, with_tokens ? 0 : 1);
        if (with_tokens) {
            assert_string_equal(authenticator_caller_subject(caller), "ci");
            authenticator_caller_unref(caller);
        }
        assert_int_equal(enter_from(&rig, "c", "rs256", &caller, &r), with_tokens ? 0 : 1);
        if (with_tokens)
            authenticator_caller_unref(caller);
        buf_deinit(&token);
        /* An invalid password file is ignored, and a valid one takes effect. */
        write_file(passwords, "fleet:short\n");
        reload_all(&rig);
        assert_int_equal(enter_basic(&rig, "d", "fleet:" PASSWORD, &caller, &r), 0);
        authenticator_caller_unref(caller);
        write_file(passwords, "fleet:new-" PASSWORD "\n");
        reload_all(&rig);
        assert_int_equal(enter_basic(&rig, "d", "fleet:" PASSWORD, &caller, &r), 1);
        assert_int_equal(enter_basic(&rig, "d", "fleet:new-" PASSWORD, &caller, &r), 0);
        authenticator_caller_unref(caller);
        write_file(passwords, "fleet:" PASSWORD "\n");
        authenticator_close(rig.guard, on_closed, &rig);
        while (!rig.closed)
            (void)uv_run(&rig.loop, UV_RUN_ONCE);
        rig.closed = false;
    }
    (void)uv_run(&rig.loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&rig.loop), 0);
    unlink(rig.keys);
    unlink(rig.policy);
    unlink(passwords);
}

/* The dot makes this password resemble an access token. */
#define SECRET      "correct horse.1"
#define SECRET_HASH "$2y$04$abcdefghijklmnopqrstuuT84gG1V.BIuiTd421QU99xQ4Jio3K2."

/* A request with a password. */
struct login {
    struct auth_waiter waiter;
    struct rig *rig;
    const char *peer;
    char credentials[2048];
    unsigned status; /* The HTTP status; 0 = waiting. */
    int position;    /* 1 for the first request of the rig that was woken, and so on. */
};

static void try_login(struct login *l, struct auth_waiter *waiter)
{
    struct authenticator_caller *caller = NULL;
    struct authenticator_refusal r;
    int rv = enter_basic_with(l->rig, l->peer, l->credentials, waiter, &caller, &r);
    l->status = rv == -EAGAIN ? 0 : rv == 0 ? 200 : r.status;
    authenticator_caller_unref(caller);
}

static void on_login_woken(struct auth_waiter *waiter)
{
    struct login *l = (struct login *)(void *)waiter;
    l->position = ++l->rig->n_woken;
    try_login(l, NULL);
    assert_int_not_equal(l->status, 0);
}

static unsigned begin_login(struct login *l, struct rig *rig, const char *peer, const char *text)
{
    *l = (struct login){.waiter = {.fn = on_login_woken}, .rig = rig, .peer = peer};
    (void)snprintf(l->credentials, sizeof l->credentials, "%s", text);
    try_login(l, &l->waiter);
    return l->status;
}

static unsigned await_login(struct login *l)
{
    while (l->status == 0)
        (void)uv_run(&l->rig->loop, UV_RUN_ONCE);
    return l->status;
}

static void open_with_hashes(struct rig *rig, char path[80])
{
    (void)snprintf(path, 80, "%s-passwords", rig->policy);
    write_file(path, "ann:" SECRET_HASH "\nfleet:" PASSWORD "\n");
    assert_int_equal(chmod(path, 0600), 0);
    rig->config.passwords = path;
    rig->config.on_policy = on_policy;
    rig_open(rig);
}

TEST(test_hashed_logins_are_cached_and_failures_throttled)
{
    struct rig rig = {0};
    struct login a, b;
    char path[80];
    rig_prepare(&rig);
    rig.config.failed = (struct rate_limit){.number = 1, .period_ns = 10 * NS_PER_S, .burst = 3};
    open_with_hashes(&rig, path);
    char *token = xasprintf("ann:%s", (const char *)made_token("rs256").data);
    assert_int_equal(begin_login(&a, &rig, "a", token), 200);
    free(token);
    assert_int_equal(begin_login(&a, &rig, "a", "ann:" SECRET), 0);
    assert_int_equal(await_login(&a), 200);
    reload_all(&rig);
    assert_int_equal(begin_login(&a, &rig, "b", "ann:" SECRET), 200); /* Still cached. */

    /* Each failure counts once, and a throttled address causes no further verification. */
    for (int i = 0; i < 3; i++) {
        assert_int_equal(begin_login(&b, &rig, "e", "ann:wrong"), 0);
        assert_int_equal(await_login(&b), i < 2 ? 401 : 429);
    }
    assert_int_equal(begin_login(&b, &rig, "e", "ann:wrong"), 429);

    write_file(path, "bob:" SECRET_HASH "\n");
    reload_all(&rig);
    (void)begin_login(&a, &rig, "a", "ann:" SECRET);
    assert_int_equal(await_login(&a), 401);

    /* Closing wakes the running and the queued verification. */
    assert_int_equal(begin_login(&a, &rig, "c", "bob:one"), 0);
    assert_int_equal(begin_login(&b, &rig, "c", "bob:two"), 0);
    rig_close(&rig);
    assert_int_equal(a.status, 429);
    assert_int_equal(b.status, 429);
    unlink(path);
}

TEST(test_failed_logins_starve_no_other_client)
{
    static struct login wrong[PASSWORD_QUEUE_PEER_JOBS_MAX + 1],
        right[2 * PASSWORD_QUEUE_PEER_JOBS_MAX];
    const size_t n_wrong = PASSWORD_QUEUE_PEER_JOBS_MAX, n_right = sizeof right / sizeof right[0];
    struct rig rig = {0};
    struct login plaintext;
    char path[80], text[32];
    rig_prepare(&rig);
    open_with_hashes(&rig, path);
    for (size_t i = 0; i <= n_wrong; i++) {
        (void)snprintf(text, sizeof text, "ann:wrong-%zu", i);
        assert_int_equal(begin_login(&wrong[i], &rig, "e", text), i < n_wrong ? 0 : 429);
    }
    assert_int_equal(begin_login(&plaintext, &rig, "e", "fleet:" PASSWORD), 200);
    for (size_t i = 0; i < n_right; i++) /* They share one verification. */
        assert_int_equal(begin_login(&right[i], &rig, "a", "ann:" SECRET), 0);
    assert_int_equal(await_login(&wrong[n_wrong - 1]), 401);
    for (size_t i = 0; i < n_right; i++) {
        assert_int_equal(right[i].status, 200);
        assert_true(right[i].position < wrong[2].position);
    }
    rig_close(&rig);
    unlink(path);
}

TEST(test_invalid_configuration_fails_at_startup)
{
    struct rig rig = {0};
    char *sentence = NULL;
    rig_prepare(&rig);
    write_file(rig.policy, "{}");
    assert_int_equal(authenticator_open(&rig.loop, &rig.config, &rig.guard, &sentence), -EINVAL);
    assert_non_null(strstr(sentence, rig.policy));
    free(sentence);
    write_file(rig.policy, POLICY("/"));
    write_file(rig.keys, "{}");
    assert_int_equal(authenticator_open(&rig.loop, &rig.config, &rig.guard, &sentence), -EINVAL);
    assert_non_null(strstr(sentence, rig.keys));
    free(sentence);
    rig.config.jwks = "http://issuer.example/keys";
    assert_int_equal(authenticator_open(&rig.loop, &rig.config, &rig.guard, &sentence), -EINVAL);
    assert_non_null(strstr(sentence, "https"));
    free(sentence);
    assert_int_equal(uv_loop_close(&rig.loop), 0);
    unlink(rig.keys);
    unlink(rig.policy);
}

static int load(void **state)
{
    jwks_fetch_init();
    return made_tokens_load(state);
}

TEST_GROUP_FIXTURES(load, made_tokens_free);
