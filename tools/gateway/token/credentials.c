/* Authenticates access tokens and passwords, and limits failed logins. */
#include "tools/gateway/token/authenticator_internal.h"

#include "raftstore/base/json_set.h"
#include "raftstore/base/log.h"
#include "tools/gateway/token/jwt.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#define NOT_LOCAL_MAX 4096 /* Well above the number of passwords that a cluster can have. */

/* A name and a password that may be a cluster user's. */
struct login {
    struct bytes name, password;
    char digest[LOGIN_DIGEST_BYTES + 1];
};

/* Build the key "peer NUL name" in the scratch buffer. Valid until the buffer's next use. */
static struct bytes login_key(struct authenticator *a, struct bytes name, struct bytes peer)
{
    a->key.size = 0;
    buf_add(&a->key, peer.data, peer.size);
    buf_add(&a->key, "", 1);
    buf_add(&a->key, name.data, name.size);
    return buf_bytes(&a->key);
}

/* Count a wrong password against its name at that address, and against the whole address while the
 * name has half of its limit left. A client that loops with one name therefore throttles only that
 * name, whereas guessing at many names throttles the address. */
static void count_wrong_password(struct authenticator *a, struct bytes name, struct bytes peer)
{
    struct rate_state of_name;
    uint64_t now_ns = clock_mono_ns(a->config.clock);
    if (a->failed == NULL || peer.size == 0)
        return;
    (void)rate_take(a->failed, login_key(a, name, peer), now_ns, &of_name);
    if (of_name.remaining >= of_name.limit / 2)
        (void)rate_take(a->failed, peer, now_ns, NULL);
}

/* Return true if `password` has the form of a cluster user's, and compute its digest. */
static bool is_cluster_password(const struct authenticator *a,
                                struct bytes password,
                                char ret_digest[LOGIN_DIGEST_BYTES + 1])
{
    return a->config.users != NULL && login_digest(password, ret_digest);
}

/* Cache the result of a verification, or count the failure. Failures are counted here because the
 * client may disconnect before it gets a response. */
void authenticator_on_verified(void *arg, const struct password_attempt *attempt, struct bytes peer)
{
    struct authenticator *a = arg;
    struct bytes name = password_attempt_name(attempt);
    char digest[LOGIN_DIGEST_BYTES + 1];
    if (passwords_remember(a->passwords, attempt))
        return;
    if (!is_cluster_password(a, password_attempt_password(attempt), digest) ||
        cluster_users_paths(a->config.users, name, digest) == NULL) {
        count_wrong_password(a, name, peer);
        return;
    }
    if (json_object_size(a->not_local) >= NOT_LOCAL_MAX)
        (void)json_object_clear(a->not_local);
    json_set(a->not_local, digest, json_true());
}

/* ---- Callers --------------------------------------------------------------------------- */

/* Create an anonymous caller that never expires. */
static struct authenticator_caller *caller_new(void)
{
    struct authenticator_caller *caller = xcalloc(1, sizeof *caller);
    caller->n_refs = 1;
    caller->end_s = INT64_MAX;
    return caller;
}

static int64_t now_s(const struct authenticator *a)
{
    return (int64_t)(clock_wall_ns(a->config.clock) / NS_PER_S);
}

static struct authenticator_caller *caller_with_token(const struct authenticator *a,
                                                      struct token *token)
{
    struct authenticator_caller *caller = caller_new();
    caller->token = token;
    caller->end_s = token->claims.expires_s + a->config.leeway_s;
    return caller;
}

static struct authenticator_caller *caller_with_password(struct bytes name)
{
    struct authenticator_caller *caller = caller_new();
    caller->name = xasprintf("%.*s", (int)name.size, (const char *)name.data);
    return caller;
}

const char *authenticator_caller_subject(const struct authenticator_caller *caller)
{
    return caller->token != NULL  ? caller->token->claims.subject
           : caller->name != NULL ? caller->name
                                  : "";
}

bool authenticator_caller_is_cluster_user(const struct authenticator_caller *caller)
{
    return caller->digest[0] != '\0';
}

const json_t *authenticator_caller_paths(const struct authenticator *a,
                                         const struct authenticator_caller *caller)
{
    if (!authenticator_caller_is_cluster_user(caller))
        return NULL;
    return cluster_users_paths(a->config.users, bytes_str(caller->name), caller->digest);
}

int64_t authenticator_caller_end_s(const struct authenticator_caller *caller)
{
    return caller->end_s;
}

struct authenticator_caller *authenticator_caller_ref(struct authenticator_caller *caller)
{
    caller->n_refs++;
    return caller;
}

void authenticator_caller_unref(struct authenticator_caller *caller)
{
    if (caller == NULL || --caller->n_refs > 0)
        return;
    token_unref(caller->token);
    free(caller->name);
    free(caller);
}

/* ---- Authentication ---- */

int authenticator_challenge(struct authenticator_refusal *r,
                            unsigned status,
                            const char *error,
                            const char *detail)
{
    *r = (struct authenticator_refusal){.status = status, .detail = detail};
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

static int refuse_token(struct authenticator *a,
                        int result,
                        const char *reason,
                        struct authenticator_refusal *r)
{
    if (result == JWT_SCOPE) {
        a->counts.denied++;
        (void)authenticator_challenge(r, 403, "insufficient_scope", reason);
    } else {
        a->counts.unauthenticated++;
        (void)authenticator_challenge(r, 401, "invalid_token", reason);
    }
    LOG_DEBUG("token refused", "status=%u why=%s", r->status, log_quote(bytes_str(reason)));
    return 1;
}

static int
refuse_without_keys(struct authenticator *a, const char *detail, struct authenticator_refusal *r)
{
    a->counts.no_keys++;
    *r = (struct authenticator_refusal){
        .status = 503,
        .detail = detail,
        .retry_after_s = authenticator_retry_after_s(a),
    };
    return 1;
}

/* Return true, and fill in a 429 refusal, if the peer has had too many authentication failures. */
static bool
is_throttled(struct authenticator *a, struct bytes peer, struct authenticator_refusal *r)
{
    struct rate_state now;
    if (a->failed == NULL || peer.size == 0 ||
        rate_would_take(a->failed, peer, clock_mono_ns(a->config.clock), &now))
        return false;
    a->counts.throttled++;
    *r = (struct authenticator_refusal){
        .status = 429,
        .detail = "too many invalid tokens or passwords from this address",
        .retry_after_s = now.retry_after_s,
        .failed = now,
    };
    return true;
}

static struct jwt_rules token_rules(const struct authenticator *a)
{
    return (struct jwt_rules){
        .issuer = a->config.issuer,
        .audiences = a->config.audiences,
        .scope = a->config.scope,
        .roles_claim = a->config.roles_claim,
        .strict_typ = a->config.strict_typ,
        .leeway_s = a->config.leeway_s,
        .now_s = now_s(a),
    };
}

/* Verify a token. Return: 0; -EAGAIN if its key is unknown and a refetch may help; 1 if it is
 * rejected. */
static int check_token(struct authenticator *a,
                       struct bytes text,
                       struct bytes peer,
                       bool final,
                       struct token **ret_token,
                       struct authenticator_refusal *r)
{
    const struct jwks *keys = a->closing ? NULL : jwks_source_keys(a->keys);
    if (keys == NULL)
        return refuse_without_keys(a, "the keys for verifying tokens are unavailable", r);
    const struct jwt_rules rules = token_rules(a);
    uint64_t generation = jwks_source_generation(a->keys);
    const char *reason = NULL;
    int result = token_cache_find(a->tokens, generation, &rules, text, ret_token, &reason);
    if (result == -ENOENT) {
        if (is_throttled(a, peer, r))
            return 1;
        result = token_cache_verify(a->tokens, keys, generation, &rules, text, ret_token, &reason);
    }
    if (result == 0)
        return 0;
    if (result == JWT_NO_KEY && !final && jwks_source_may_refetch(a->keys))
        return -EAGAIN;
    struct rate_state failed = {0};
    if (a->failed != NULL && peer.size > 0)
        (void)rate_take(a->failed, peer, clock_mono_ns(a->config.clock), &failed);
    /* The token may be signed with a new key that could not be fetched. Respond with 503 instead of
     * 401, so that the client keeps the token. */
    if (result == JWT_NO_KEY && jwks_source_is_failing(a->keys))
        return refuse_without_keys(
            a, "no known key signed this token, and the keys cannot be refreshed", r);
    int rv = refuse_token(a, result, reason, r);
    r->failed = failed;
    return rv;
}

static bool is_password_throttled(struct authenticator *a,
                                  struct bytes name,
                                  struct bytes peer,
                                  struct authenticator_refusal *r)
{
    return is_throttled(a, peer, r) ||
           (peer.size > 0 && is_throttled(a, login_key(a, name, peer), r));
}

/* Reject a wrong name or password.
 * @is_counted: authenticator_on_verified() has already counted this failure against the peer. */
static int refuse_password(struct authenticator *a,
                           struct bytes name,
                           struct bytes peer,
                           bool is_counted,
                           struct authenticator_refusal *r)
{
    struct rate_state failed = {0};
    uint64_t now_ns = clock_mono_ns(a->config.clock);
    if (is_password_throttled(a, name, peer, r))
        return 1;
    if (!is_counted)
        count_wrong_password(a, name, peer);
    if (a->failed != NULL && peer.size > 0)
        rate_charge(a->failed, login_key(a, name, peer), 0, now_ns, &failed);
    int rv = refuse_token(a, -EACCES, "the name or the password is wrong", r);
    r->failed = failed;
    return rv;
}

/* Like is_password_throttled(), but a user who recently logged in from that address is
 * exempt, so that an attacker at the same address cannot lock the user out. */
static bool is_login_throttled(struct authenticator *a,
                               struct bytes name,
                               struct bytes peer,
                               struct authenticator_refusal *r)
{
    uint64_t now_ns = clock_mono_ns(a->config.clock);
    return rate_would_take(a->logins, login_key(a, name, peer), now_ns, NULL) &&
           is_password_throttled(a, name, peer, r);
}

/* Complete a login whose password is correct. Return: 0, or 1 if the login is rejected.
 *
 * An address with too many failed logins is rejected even now, so that the response does not reveal
 * a correct guess. */
static int accept_password(struct authenticator *a,
                           struct bytes name,
                           struct bytes peer,
                           struct authenticator_caller **ret_caller,
                           struct authenticator_refusal *r)
{
    if (is_login_throttled(a, name, peer, r))
        return 1;
    (void)rate_take(a->logins, login_key(a, name, peer), clock_mono_ns(a->config.clock), NULL);
    *ret_caller = caller_with_password(name);
    return 0;
}

/* Return true if an HTTP Basic password may be an access token: a JWT always contains dots. */
static bool may_be_token(const struct authenticator *a, struct bytes password)
{
    return a->config.jwks != NULL && password.size > 0 &&
           memchr(password.data, '.', password.size) != NULL;
}

/* Return true if a password must be verified against the file's hashes. An access token is exempt,
 * because it would cost a hash on every request. "eyJ" encodes the start of its JSON header. */
static bool needs_hash(const struct authenticator *a, struct bytes password)
{
    return a->passwords != NULL && passwords_may_verify(a->passwords, password) &&
           !(may_be_token(a, password) && password.size > 3 &&
             memcmp(password.data, "eyJ", 3) == 0);
}

/* Queue the verification of a password, unless `waiter` is NULL.
 * Return: -EAGAIN, or 1 if the login is rejected without verification. */
static int verify_password(struct authenticator *a,
                           struct bytes name,
                           struct bytes password,
                           struct bytes peer,
                           struct auth_waiter *waiter,
                           struct authenticator_refusal *r)
{
    if (is_login_throttled(a, name, peer, r))
        return 1;
    if (!a->closing &&
        (waiter == NULL ||
         password_queue_add(a->verifications, password_attempt_new(a->passwords, name, password),
                            peer, waiter)))
        return -EAGAIN;
    a->counts.throttled++;
    *r = (struct authenticator_refusal){
        .status = 429,
        .detail = "too many passwords are waiting for verification; retry later",
        .retry_after_s = 1,
    };
    return 1;
}

static int refuse_without_users(struct authenticator_refusal *r)
{
    *r = (struct authenticator_refusal){
        .status = 503,
        .detail = "cannot check the login, because the gateway cannot read the cluster's users "
                  "now: retry, on another gateway if possible",
        .lacks_users = true,
    };
    return 1;
}

/* Authenticate a password that has the form of a cluster user's, and that is not a cached or
 * plaintext local password.  The local hashes come first, because a local password can have this
 * form too, and then grants the local rights.
 *
 * The limit on failed logins never rejects a cluster user, whose 128 random bits cannot be guessed.
 * Return: as authenticate(). */
static int check_cluster_login(struct authenticator *a,
                               const struct login *login,
                               struct bytes peer,
                               bool final,
                               struct auth_waiter *waiter,
                               struct authenticator_caller **ret_caller,
                               struct authenticator_refusal *r)
{
    bool is_known = cluster_users_paths(a->config.users, login->name, login->digest) != NULL;
    bool may_be_local = needs_hash(a, login->password) &&
                        (!is_known || (json_object_get(a->not_local, login->digest) == NULL &&
                                       passwords_has_hash(a->passwords, login->name)));
    bool is_hash_refused = false;
    if (waiter == NULL && !final && (may_be_local || !is_known))
        return -EAGAIN;
    if (waiter != NULL && may_be_local && !waiter->is_hashed) {
        waiter->is_hashed =
            verify_password(a, login->name, login->password, peer, waiter, r) == -EAGAIN;
        if (waiter->is_hashed)
            return -EAGAIN;
        is_hash_refused = true;
    }
    if (is_known) {
        *ret_caller = caller_with_password(login->name);
        memcpy((*ret_caller)->digest, login->digest, sizeof login->digest);
        return 0;
    }
    if (waiter != NULL && waiter->read == AUTH_READ_NONE &&
        cluster_users_await(a->config.users, waiter))
        return -EAGAIN;
    if (waiter == NULL || waiter->read != AUTH_READ_SUCCEEDED)
        return refuse_without_users(r);
    return is_hash_refused ? 1 : refuse_password(a, login->name, peer, may_be_local, r);
}

/* Authenticate a request.
 * @final: the request has already waited, or cannot wait.  Only a cluster login waits again.
 * @waiter: woken after -EAGAIN; NULL = start no work. */
static int authenticate(struct authenticator *a,
                        const char *authorization,
                        struct bytes peer,
                        bool final,
                        struct auth_waiter *waiter,
                        struct authenticator_caller **ret_caller,
                        struct authenticator_refusal *r)
{
    struct bytes name, text;
    struct buf sent = BUF_INIT;
    struct token *token = NULL;
    struct login login;
    int rv;
    if (!a->enabled) {
        *ret_caller = caller_new();
        return 0;
    }
    bool has_password = passwords_parse_basic(authorization, &sent, &name, &text);
    if (has_password && a->passwords != NULL && passwords_match(a->passwords, name, text)) {
        rv = accept_password(a, name, peer, ret_caller, r);
    } else if (has_password && is_cluster_password(a, text, login.digest)) {
        login.name = name;
        login.password = text;
        rv = check_cluster_login(a, &login, peer, final, waiter, ret_caller, r);
    } else if (has_password && needs_hash(a, text) && (!final || a->closing)) {
        rv = verify_password(a, name, text, peer, waiter, r);
    } else if (has_password ? may_be_token(a, text)
                            : a->config.jwks != NULL && find_token(authorization, &text)) {
        rv = check_token(a, text, peer, final, &token, r);
        if (rv == 0)
            *ret_caller = caller_with_token(a, token);
        if (rv == -EAGAIN && waiter != NULL) {
            bool waits = jwks_source_refetch(a->keys, waiter);
            assert(waits); /* check_token() has just seen that a refetch is allowed. */
        }
    } else if (has_password && (a->passwords != NULL || a->config.jwks == NULL)) {
        rv = refuse_password(a, name, peer, needs_hash(a, text), r);
    } else {
        a->counts.unauthenticated++;
        rv = authenticator_challenge(
            r, 401, NULL,
            a->config.jwks != NULL ? "an access token is needed: Authorization: Bearer"
                                   : "a name and a password are needed: Authorization: Basic");
    }
    passwords_forget(&sent);
    return rv;
}

int authenticator_check_headers(struct authenticator *auth,
                                const char *authorization,
                                struct bytes peer,
                                struct authenticator_caller **ret_caller,
                                struct authenticator_refusal *ret_refusal)
{
    return authenticate(auth, authorization, peer, false, NULL, ret_caller, ret_refusal);
}

int authenticator_authenticate(struct authenticator *auth,
                               const char *authorization,
                               struct bytes peer,
                               struct auth_waiter *waiter,
                               struct authenticator_caller **ret_caller,
                               struct authenticator_refusal *ret_refusal)
{
    if (waiter != NULL) {
        waiter->is_hashed = false;
        waiter->read = AUTH_READ_NONE;
    }
    return authenticate(auth, authorization, peer, waiter == NULL, waiter, ret_caller, ret_refusal);
}

int authenticator_resume(struct authenticator *auth,
                         const char *authorization,
                         struct bytes peer,
                         struct auth_waiter *waiter,
                         struct authenticator_caller **ret_caller,
                         struct authenticator_refusal *ret_refusal)
{
    return authenticate(auth, authorization, peer, true, waiter, ret_caller, ret_refusal);
}

struct bytes authenticator_claimed_user(const struct authenticator *auth, const char *authorization)
{
    struct bytes name, password, found = bytes_of(NULL, 0);
    struct buf sent = BUF_INIT;
    bool has_name = passwords_parse_basic(authorization, &sent, &name, &password);
    if (has_name && auth->passwords != NULL)
        found = passwords_find_name(auth->passwords, name);
    if (has_name && found.size == 0 && auth->config.users != NULL)
        found = cluster_users_find_name(auth->config.users, name);
    passwords_forget(&sent);
    return found;
}

static bool is_valid_token(struct authenticator *a, struct bytes text)
{
    const struct jwks *keys = a->keys != NULL ? jwks_source_keys(a->keys) : NULL;
    const struct jwt_rules rules = token_rules(a);
    struct token *token = NULL;
    const char *reason;
    bool is_valid =
        keys != NULL && token_cache_verify(a->tokens, keys, jwks_source_generation(a->keys), &rules,
                                           text, &token, &reason) == 0;
    token_unref(token);
    return is_valid;
}

bool authenticator_still_accepts(struct authenticator *auth, const char *authorization)
{
    struct bytes name, text;
    struct buf sent = BUF_INIT;
    bool is_valid;
    if (!auth->enabled)
        return true;
    if (passwords_parse_basic(authorization, &sent, &name, &text))
        is_valid = (auth->passwords != NULL && passwords_match(auth->passwords, name, text)) ||
                   is_valid_token(auth, text);
    else
        is_valid = find_token(authorization, &text) && is_valid_token(auth, text);
    passwords_forget(&sent);
    return is_valid;
}

bool authenticator_login_ended(const struct authenticator *auth,
                               const struct authenticator_caller *caller,
                               struct authenticator_refusal *ret_refusal)
{
    if (!authenticator_caller_is_cluster_user(caller) ||
        authenticator_caller_paths(auth, caller) != NULL)
        return false;
    if (ret_refusal != NULL && auth->config.users->copy == NULL)
        (void)refuse_without_users(ret_refusal);
    else if (ret_refusal != NULL)
        (void)authenticator_challenge(ret_refusal, 401, "invalid_token",
                                      "the user was removed, or its password was replaced");
    return true;
}
