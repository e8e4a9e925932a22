#include "raftstore/auth/authenticator.h"

#include "raftstore/auth/jwt.h"
#include "raftstore/auth/passwords.h"
#include "raftstore/auth/token_cache.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/log.h"
#include "raftstore/base/url.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#define TOKENS_MAX   4096  /* Cached tokens, a few kilobytes each. */
#define SUBJECTS_MAX 16384 /* Rate limit buckets for subjects. */
#define OWNERS_MAX   65536 /* Buckets for lock owners. */
#define FAILED_MAX   65536 /* Buckets for failed logins, by address. */
#define ENTERED_MAX  16384 /* Buckets for successful logins. */
#define RETRY_MAX_S  30
#define PASSWORD_S   3600 /* Lifetime of a stream authenticated by password. */

static const struct rate_limit once_a_week = {
    .number = 1, .period_ns = 7 * 86400 * NS_PER_S, .burst = 1};

/* The subject comes from the token or the password file; otherwise it is empty. */
struct guard_caller {
    unsigned n_refs;
    struct token *token; /* Holds a reference; NULL = no token. */
    char *name;          /* User name of a password login; owned; or NULL. */
    int64_t end_s;
};

struct guard {
    uv_loop_t *loop;
    struct guard_config config;
    bool asks;                /* Tokens or passwords are configured. */
    struct jwks_source *keys; /* NULL without tokens. */
    struct token_cache *tokens;
    struct passwords *passwords; /* NULL = none. */
    struct policy *policy;
    struct rate_table *subjects; /* NULL = no limit. */
    struct rate_table *owners;   /* NULL = no limit. */
    struct rate_table *failed;   /* NULL = no limit. */
    struct rate_table *entered;  /* Recent logins by address and name; see accept_password(). */
    struct guard_counts counts;
    struct buf key; /* Scratch buffer for rate limit keys. */
    uv_work_t work; /* Reloads the policy and the passwords. */
    bool works;
    bool again; /* Another reload was requested meanwhile. */
    bool closing;
    bool keys_closed;
    struct policy *read; /* Set by the worker: the new policy, or NULL. */
    char *sentence;      /* Set by the worker: why the policy failed to load. */
    struct passwords *passwords_read;
    char *passwords_sentence;
    void (*closed)(void *arg);
    void *closed_arg;
};

/* ---- Lifecycle ---- */

static void free_guard(struct guard *g)
{
    token_cache_free(g->tokens);
    passwords_free(g->passwords);
    policy_free(g->policy);
    rate_table_free(g->subjects);
    rate_table_free(g->owners);
    rate_table_free(g->failed);
    rate_table_free(g->entered);
    buf_deinit(&g->key);
    free(g);
}

static int open_policy(struct guard *g, char **ret_message)
{
    char *why = NULL;
    if (policy_load(g->config.policy, &g->policy, &why) == 0) {
        policy_log_doubts(g->policy, g->config.policy);
        return 0;
    }
    struct buf sentence = BUF_INIT;
    buf_printf(&sentence, "policy %s: %s", g->config.policy, why);
    buf_add(&sentence, "", 1);
    free(why);
    *ret_message = (char *)sentence.data;
    return -EINVAL;
}

static int open_keys(struct guard *g, char **ret_message)
{
    struct jwks_source_config config = {
        .place = {g->config.jwks, g->config.jwks_ca, g->config.jwks_token_file},
        .issuer = g->config.issuer,
        .refresh_ms = g->config.jwks_refresh_ms,
        .clock = g->config.clock,
    };
    char *why = NULL;
    if (jwks_source_open(g->loop, &config, &g->keys, &why) == 0)
        return 0;
    char *shown = url_without_secrets(g->config.jwks);
    *ret_message = xasprintf("keys %s: %s", shown, why);
    free(shown);
    free(why);
    return -EINVAL;
}

static int open_passwords(struct guard *g, char **ret_message)
{
    char *why = NULL;
    if (g->config.passwords == NULL ||
        passwords_load(g->config.passwords, &g->passwords, &why) == 0)
        return 0;
    *ret_message = xasprintf("passwords %s: %s", g->config.passwords, why);
    free(why);
    return -EINVAL;
}

int guard_open(uv_loop_t *loop,
               const struct guard_config *config,
               struct guard **ret_guard,
               char **ret_message)
{
    struct guard *g = xcalloc(1, sizeof *g);
    g->loop = loop;
    g->config = *config;
    g->asks = config->jwks != NULL || config->passwords != NULL;
    g->tokens = token_cache_new(TOKENS_MAX);
    if (config->subject.number > 0)
        g->subjects = rate_table_new(&config->subject, SUBJECTS_MAX);
    if (config->owner.number > 0)
        g->owners = rate_table_new(&config->owner, OWNERS_MAX);
    if (config->failed.number > 0 && g->asks)
        g->failed = rate_table_new(&config->failed, FAILED_MAX);
    if (config->passwords != NULL)
        g->entered = rate_table_new(&once_a_week, ENTERED_MAX);
    int result = g->asks ? open_policy(g, ret_message) : 0;
    if (result == 0)
        result = open_passwords(g, ret_message);
    if (result == 0 && config->jwks != NULL)
        result = open_keys(g, ret_message);
    if (result < 0) {
        free_guard(g);
        return result;
    }
    *ret_guard = g;
    return 0;
}

static void finish_close(struct guard *g)
{
    if (!g->keys_closed || g->works)
        return;
    void (*closed)(void *) = g->closed;
    void *arg = g->closed_arg;
    free_guard(g);
    closed(arg);
}

static void on_keys_closed(void *arg)
{
    struct guard *g = arg;
    g->keys = NULL;
    g->keys_closed = true;
    finish_close(g);
}

void guard_close(struct guard *guard, void (*closed)(void *arg), void *arg)
{
    guard->closing = true;
    guard->closed = closed;
    guard->closed_arg = arg;
    if (guard->keys != NULL)
        jwks_source_close(guard->keys, on_keys_closed, guard);
    else
        on_keys_closed(guard);
}

/* ---- Reloading the policy and passwords ---- */

static void on_work(uv_work_t *work)
{
    struct guard *g = work->data;
    (void)policy_load(g->config.policy, &g->read, &g->sentence); /* Failure leaves g->read NULL. */
    if (g->config.passwords != NULL)
        (void)passwords_load(g->config.passwords, &g->passwords_read, &g->passwords_sentence);
}

static void take_passwords(struct guard *g)
{
    if (g->passwords_read != NULL) {
        passwords_free(g->passwords);
        g->passwords = g->passwords_read;
        g->passwords_read = NULL;
    } else if (g->passwords_sentence != NULL) {
        LOG_ERROR("the passwords stay as they were", "file=%s why=%s",
                  log_quote(bytes_str(g->config.passwords)),
                  log_quote(bytes_str(g->passwords_sentence)));
    }
    free(g->passwords_sentence);
    g->passwords_sentence = NULL;
}

static void begin_reload(struct guard *g);

static void on_worked(uv_work_t *work, int status)
{
    struct guard *g = work->data;
    const char *file = log_quote(bytes_str(g->config.policy));
    (void)status; /* The work is never canceled. */
    g->works = false;
    take_passwords(g);
    if (g->read != NULL) {
        policy_free(g->policy);
        g->policy = g->read;
        g->read = NULL;
        LOG_INFO("the policy was read again", "file=%s", file);
        policy_log_doubts(g->policy, g->config.policy);
    } else {
        LOG_ERROR("the policy stays as it was", "file=%s why=%s", file,
                  log_quote(bytes_str(g->sentence)));
    }
    if (g->config.on_policy != NULL && !g->closing)
        g->config.on_policy(g->config.arg, g->sentence);
    free(g->sentence);
    g->sentence = NULL;
    if (g->closing)
        finish_close(g);
    else if (g->again)
        begin_reload(g);
}

static void begin_reload(struct guard *g)
{
    g->again = g->works;
    if (g->works)
        return;
    g->works = true;
    g->work.data = g;
    int result = uv_queue_work(g->loop, &g->work, on_work, on_worked);
    assert(result == 0); /* Fails only for a NULL callback. */
}

void guard_reload(struct guard *guard)
{
    if (!guard->asks || guard->closing)
        return;
    if (guard->keys != NULL)
        jwks_source_reload(guard->keys);
    begin_reload(guard);
}

bool guard_is_ready(const struct guard *guard)
{
    return guard->config.jwks == NULL ||
           (guard->keys != NULL && jwks_source_keys(guard->keys) != NULL);
}

void guard_explain(const struct guard *guard, struct buf *out)
{
    if (guard->keys != NULL)
        jwks_source_explain(guard->keys, out);
}

/* The delay is capped because another gateway behind the same address may have keys. */
uint64_t guard_retry_after_s(const struct guard *guard)
{
    uint64_t s = guard->keys != NULL ? jwks_source_next_s(guard->keys) : 1;
    return s < RETRY_MAX_S ? s : RETRY_MAX_S;
}

struct guard_keys guard_keys(const struct guard *guard)
{
    if (guard->keys == NULL)
        return (struct guard_keys){0};
    const struct jwks *keys = jwks_source_keys(guard->keys);
    return (struct guard_keys){
        .n_usable = keys != NULL ? jwks_n_usable(keys) : 0,
        .age_ns = jwks_source_age_ns(guard->keys),
    };
}

/* ---- Callers --------------------------------------------------------------------------- */

/* Create an anonymous caller that never expires. */
static struct guard_caller *caller_new(void)
{
    struct guard_caller *caller = xcalloc(1, sizeof *caller);
    caller->n_refs = 1;
    caller->end_s = INT64_MAX;
    return caller;
}

static int64_t now_s(const struct guard *g)
{
    return (int64_t)(clock_wall_ns(g->config.clock) / NS_PER_S);
}

static struct guard_caller *caller_with_token(const struct guard *g, struct token *token)
{
    struct guard_caller *caller = caller_new();
    caller->token = token;
    caller->end_s = token->claims.expires_s + g->config.leeway_s;
    return caller;
}

static struct guard_caller *caller_with_password(const struct guard *g, struct bytes name)
{
    struct guard_caller *caller = caller_new();
    caller->name = xasprintf("%.*s", (int)name.size, (const char *)name.data);
    caller->end_s = now_s(g) + PASSWORD_S;
    return caller;
}

const char *guard_caller_subject(const struct guard_caller *caller)
{
    return caller->token != NULL  ? caller->token->claims.subject
           : caller->name != NULL ? caller->name
                                  : "";
}

int64_t guard_caller_end_s(const struct guard_caller *caller)
{
    return caller->end_s;
}

struct guard_caller *guard_caller_ref(struct guard_caller *caller)
{
    caller->n_refs++;
    return caller;
}

void guard_caller_unref(struct guard_caller *caller)
{
    if (caller == NULL || --caller->n_refs > 0)
        return;
    token_unref(caller->token);
    free(caller->name);
    free(caller);
}

/* ---- Authentication and authorization ---- */

/* Fill in a refusal with a Bearer challenge (RFC 6750, section 3). `error` is NULL if no token was
 * sent. */
static int
challenge(struct guard_refusal *r, unsigned status, const char *error, const char *detail)
{
    *r = (struct guard_refusal){.status = status, .detail = detail};
    (void)snprintf(r->challenge, sizeof r->challenge,
                   error != NULL
                       ? "Bearer realm=\"holdfast\", error=\"%s\", error_description=\"%s\""
                       : "Bearer realm=\"holdfast\"",
                   error, detail);
    return 1;
}

/* Extract the token from "Bearer TOKEN". Return: false for any other header. */
static bool find_token(const char *authorization, struct bytes *ret)
{
    static const char scheme[] = "Bearer ";
    if (authorization == NULL || strncasecmp(authorization, scheme, sizeof scheme - 1) != 0)
        return false;
    const char *text = authorization + sizeof scheme - 1;
    text += strspn(text, " ");
    size_t size = strlen(text);
    while (size > 0 && (text[size - 1] == ' ' || text[size - 1] == '\t'))
        size--;
    *ret = bytes_of(text, size);
    return true;
}

static int refuse_token(struct guard *g, int result, const char *reason, struct guard_refusal *r)
{
    if (result == JWT_SCOPE) {
        g->counts.denied++;
        (void)challenge(r, 403, "insufficient_scope", reason);
    } else {
        g->counts.unauthenticated++;
        (void)challenge(r, 401, "invalid_token", reason);
    }
    LOG_DEBUG("token refused", "status=%u why=%s", r->status, log_quote(bytes_str(reason)));
    return 1;
}

static int refuse_without_keys(struct guard *g, const char *detail, struct guard_refusal *r)
{
    g->counts.no_keys++;
    *r = (struct guard_refusal){
        .status = 503,
        .detail = detail,
        .retry_after_s = guard_retry_after_s(g),
    };
    return 1;
}

/* Return true, and fill in a 429 refusal, if the peer has had too many authentication failures. */
static bool is_throttled(struct guard *g, struct bytes peer, struct guard_refusal *r)
{
    struct rate_state now;
    if (g->failed == NULL || peer.size == 0 ||
        rate_would_take(g->failed, peer, clock_mono_ns(g->config.clock), &now))
        return false;
    g->counts.throttled++;
    *r = (struct guard_refusal){
        .status = 429,
        .detail = "too many tokens or passwords from this address had to be refused",
        .retry_after_s = now.retry_after_s,
        .failed = now,
    };
    return true;
}

/* Verify a token. Return: 0; -EAGAIN if its key is unknown and a refetch may help; 1 if it is
 * rejected. */
static int check_token(struct guard *g,
                       struct bytes text,
                       struct bytes peer,
                       bool final,
                       struct token **ret_token,
                       struct guard_refusal *r)
{
    const struct jwks *keys = g->closing ? NULL : jwks_source_keys(g->keys);
    if (keys == NULL)
        return refuse_without_keys(g, "the keys to check tokens with can't be had at present", r);
    const struct jwt_rules rules = {
        .issuer = g->config.issuer,
        .audiences = g->config.audiences,
        .scope = g->config.scope,
        .roles_claim = g->config.roles_claim,
        .strict_typ = g->config.strict_typ,
        .leeway_s = g->config.leeway_s,
        .now_s = now_s(g),
    };
    uint64_t generation = jwks_source_generation(g->keys);
    const char *reason = NULL;
    int result = token_cache_find(g->tokens, generation, &rules, text, ret_token, &reason);
    if (result == -ENOENT) {
        if (is_throttled(g, peer, r))
            return 1;
        result = token_cache_verify(g->tokens, keys, generation, &rules, text, ret_token, &reason);
    }
    if (result == 0)
        return 0;
    if (result == JWT_NO_KEY && !final && jwks_source_may_refetch(g->keys))
        return -EAGAIN;
    struct rate_state failed = {0};
    if (g->failed != NULL && peer.size > 0)
        (void)rate_take(g->failed, peer, clock_mono_ns(g->config.clock), &failed);
    /* The token may have a valid new key. Respond 503 so that the client keeps the token. */
    if (result == JWT_NO_KEY && jwks_source_is_failing(g->keys))
        return refuse_without_keys(
            g, "no key that is known signed this token, and newer ones can't be had at present", r);
    int rv = refuse_token(g, result, reason, r);
    r->failed = failed;
    return rv;
}

/* Reject a wrong name or password, and count the failure against the peer. */
static int refuse_password(struct guard *g, struct bytes peer, struct guard_refusal *r)
{
    struct rate_state failed = {0};
    if (is_throttled(g, peer, r))
        return 1;
    if (g->failed != NULL && peer.size > 0)
        (void)rate_take(g->failed, peer, clock_mono_ns(g->config.clock), &failed);
    int rv = refuse_token(g, -EACCES, "the name or the password is wrong", r);
    r->failed = failed;
    return rv;
}

/* Accept a correct password. A throttled address is still refused, so that guessing reveals
 * nothing, unless this user logged in from it recently. That keeps an attacker at the same address
 * from locking the user out. */
static int accept_password(struct guard *g,
                           struct bytes name,
                           struct bytes peer,
                           struct guard_caller **ret_caller,
                           struct guard_refusal *r)
{
    uint64_t now_ns = clock_mono_ns(g->config.clock);
    g->key.size = 0;
    buf_add(&g->key, peer.data, peer.size);
    buf_add(&g->key, "", 1);
    buf_add(&g->key, name.data, name.size);
    const struct bytes key = bytes_of(g->key.data, g->key.size);
    if (rate_would_take(g->entered, key, now_ns, NULL) && is_throttled(g, peer, r))
        return 1;
    (void)rate_take(g->entered, key, now_ns, NULL);
    *ret_caller = caller_with_password(g, name);
    return 0;
}

/* Return true if a Basic password looks like a JWT, which always contains dots. */
static bool may_be_token(const struct guard *g, struct bytes password)
{
    return g->config.jwks != NULL && password.size > 0 &&
           memchr(password.data, '.', password.size) != NULL;
}

static int authenticate(struct guard *g,
                        const char *authorization,
                        struct bytes peer,
                        bool final,
                        struct guard_caller **ret_caller,
                        struct guard_refusal *r)
{
    struct bytes name, text;
    struct buf sent = BUF_INIT;
    struct token *token = NULL;
    int rv;
    if (!g->asks) {
        *ret_caller = caller_new();
        return 0;
    }
    bool has_password = passwords_sent(authorization, &sent, &name, &text);
    if (has_password && g->passwords != NULL && passwords_match(g->passwords, name, text)) {
        rv = accept_password(g, name, peer, ret_caller, r);
    } else if (has_password ? may_be_token(g, text)
                            : g->config.jwks != NULL && find_token(authorization, &text)) {
        rv = check_token(g, text, peer, final, &token, r);
        if (rv == 0)
            *ret_caller = caller_with_token(g, token);
    } else if (has_password && g->passwords != NULL) {
        rv = refuse_password(g, peer, r);
    } else {
        g->counts.unauthenticated++;
        rv = challenge(r, 401, NULL,
                       g->config.jwks != NULL
                           ? "an access token is needed: Authorization: Bearer"
                           : "a name and a password are needed: Authorization: Basic");
    }
    passwords_forget(&sent);
    return rv;
}

int guard_look(struct guard *guard,
               const char *authorization,
               struct bytes peer,
               struct guard_caller **ret_caller,
               struct guard_refusal *ret_refusal)
{
    return authenticate(guard, authorization, peer, false, ret_caller, ret_refusal);
}

int guard_authenticate(struct guard *guard,
                       const char *authorization,
                       struct bytes peer,
                       struct jwks_waiter *waiter,
                       struct guard_caller **ret_caller,
                       struct guard_refusal *ret_refusal)
{
    int rv = authenticate(guard, authorization, peer, waiter == NULL, ret_caller, ret_refusal);
    if (rv == -EAGAIN) {
        bool waits = jwks_source_refetch(guard->keys, waiter);
        assert(waits); /* check_token() has just seen that a refetch is allowed. */
    }
    return rv;
}

static bool decide(const struct guard *g,
                   const struct guard_caller *caller,
                   enum policy_verb verb,
                   struct bytes path,
                   struct buf *explanation)
{
    if (!g->asks)
        return true;
    struct policy_subject subject = {
        .kind = POLICY_TOKEN,
        .name = guard_caller_subject(caller),
    };
    if (caller->token != NULL) {
        subject.roles = (const char *const *)caller->token->claims.roles.names;
        subject.n_roles = caller->token->claims.roles.n;
    }
    return policy_allows(g->policy, &subject, verb, path, explanation);
}

bool guard_allows(struct guard *guard,
                  const struct guard_caller *caller,
                  enum policy_verb verb,
                  struct bytes path,
                  struct guard_refusal *ret_refusal)
{
    if (decide(guard, caller, verb, path, NULL))
        return true;
    struct buf why = BUF_INIT;
    (void)decide(guard, caller, verb, path, &why); /* Repeat to get the explanation. */
    LOG_INFO("denied", "subject=%s verb=%s path=%s why=%s",
             log_quote(bytes_str(guard_caller_subject(caller))), policy_verb_name(verb),
             log_quote(path), log_quote(bytes_of(why.data, why.size)));
    guard->counts.denied++;
    (void)challenge(ret_refusal, 403, "insufficient_scope", "the policy does not allow this");
    (void)snprintf(ret_refusal->reason, sizeof ret_refusal->reason, "%.*s", (int)why.size,
                   why.size > 0 ? (const char *)why.data : "");
    buf_deinit(&why);
    return false;
}

bool guard_permits(const struct guard *guard,
                   const struct guard_caller *caller,
                   enum policy_verb verb,
                   struct bytes path)
{
    return decide(guard, caller, verb, path, NULL);
}

bool guard_sees(const struct guard *guard, const struct guard_caller *caller, struct bytes path)
{
    return guard_permits(guard, caller, POLICY_READ, path);
}

static bool take(struct guard *g,
                 struct rate_table *table,
                 struct bytes key,
                 struct rate_state *state,
                 struct guard_refusal *ret_refusal)
{
    struct rate_state now;
    bool granted = rate_take(table, key, clock_mono_ns(g->config.clock), &now);
    *state = state->limit == 0 ? now : *rate_tighter(state, &now);
    if (granted)
        return true;
    g->counts.rate_limited++;
    *ret_refusal = (struct guard_refusal){
        .status = 429,
        .detail = table == g->owners ? "too many requests of this owner_id"
                                     : "too many requests of this subject",
        .retry_after_s = now.retry_after_s,
    };
    return false;
}

bool guard_take_subject(struct guard *guard,
                        const struct guard_caller *caller,
                        struct rate_state *state,
                        struct guard_refusal *ret_refusal)
{
    return guard->subjects == NULL ||
           take(guard, guard->subjects, bytes_str(guard_caller_subject(caller)), state,
                ret_refusal);
}

/* Build the key "subject NUL owner_id" in the scratch buffer. Valid until the buffer's next use. */
static struct bytes
owner_key(struct guard *guard, const struct guard_caller *caller, struct bytes owner_id)
{
    const char *subject = guard_caller_subject(caller);
    guard->key.size = 0;
    buf_add(&guard->key, subject, strlen(subject) + 1);
    buf_add(&guard->key, owner_id.data, owner_id.size);
    return bytes_of(guard->key.data, guard->key.size);
}

bool guard_take_owner(struct guard *guard,
                      const struct guard_caller *caller,
                      struct bytes owner_id,
                      struct rate_state *state,
                      struct guard_refusal *ret_refusal)
{
    return guard->owners == NULL ||
           take(guard, guard->owners, owner_key(guard, caller, owner_id), state, ret_refusal);
}

void guard_charge(struct guard *guard,
                  const struct guard_caller *caller,
                  struct bytes owner_id,
                  unsigned times,
                  struct rate_state *subject,
                  struct rate_state *owner)
{
    uint64_t now_ns = clock_mono_ns(guard->config.clock);
    if (guard->subjects != NULL)
        rate_charge(guard->subjects, bytes_str(guard_caller_subject(caller)), times, now_ns,
                    subject);
    if (guard->owners != NULL)
        rate_charge(guard->owners, owner_key(guard, caller, owner_id), times, now_ns, owner);
}

struct guard_counts guard_counts(const struct guard *guard)
{
    return guard->counts;
}
