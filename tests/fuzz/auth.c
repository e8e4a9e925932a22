/* Fuzz target for access tokens, key sets and policies.
 *
 * Tokens are verified against the real keys of the corpus (see `seeds`).  An accepted token must be
 * one that was signed with them.
 *
 * Input: one byte that selects the parser, then the text. */
#include "tests/fuzz/fuzz.h"

#include <stdlib.h>

#include "raftstore/auth/json.h"
#include "raftstore/auth/policy.h"
#include "raftstore/auth/policy_rights.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/lock_name.h"
#include "tools/gateway/codec/base64url.h"
#include "tools/gateway/token/jwks.h"
#include "tools/gateway/token/jws.h"
#include "tools/gateway/token/jwt.h"

static void try_base64url(struct bytes text)
{
    struct buf bytes = BUF_INIT, again = BUF_INIT;
    if (base64url_decode(text, &bytes) == 0) {
        base64url_encode(buf_bytes(&bytes), &again);
        fuzz_require(bytes_equal(buf_bytes(&again), text), "two texts for the same bytes");
    }
    buf_deinit(&bytes);
    buf_deinit(&again);
}

static void try_jwks(struct bytes text)
{
    struct jwks *keys = NULL;
    const char *sentence = NULL;
    if (jwks_parse(text, &keys, &sentence) == 0) {
        fuzz_require(jwks_n_usable(keys) <= JWKS_KEYS_MAX, "too many keys");
        fuzz_require(jwks_equal(keys, keys), "a set is not itself");
        jwks_free(keys);
    } else {
        fuzz_require(sentence != NULL, "refused without a sentence");
    }
}

/* Input: a key set, a newline and a token. */
static void try_token(struct bytes text)
{
    struct jwks *keys = NULL;
    const char *reason = NULL, *line = memchr(text.data, '\n', text.size);
    struct buf payload = BUF_INIT;
    struct jwt_claims claims = {0};
    char *typ = NULL;
    static const char *const audiences[] = {"holdfast", NULL};
    struct jwt_rules rules = {.issuer = "https://issuer.example",
                              .audiences = audiences,
                              .roles_claim = "realm_access.roles",
                              /* The time that tests/unit/make_tokens.py uses. */
                              .now_s = 1800000000,
                              .leeway_s = 30};
    if (line == NULL)
        return;
    size_t n = (size_t)(line - (const char *)text.data);
    struct bytes token = bytes_of(line + 1, text.size - n - 1);
    if (jwks_parse(bytes_of(text.data, n), &keys, &reason) != 0)
        return;
    int rv = jws_verify(keys, token, &payload, &typ, &reason);
    fuzz_require(rv == 0 || reason != NULL, "refused without a reason");
    fuzz_require(rv == 0 || payload.size == 0, "refused, and passed on");
    reason = NULL;
    int rv2 = jwt_verify(keys, &rules, token, &claims, &reason);
    fuzz_require(rv2 == 0 || reason != NULL, "refused without a reason");
    fuzz_require(rv2 != 0 || rv == 0, "a token without a signature");
    if (rv2 == 0) {
        fuzz_require(claims.subject != NULL && claims.subject[0] != '\0' &&
                         strlen(claims.subject) <= JWT_SUBJECT_BYTES_MAX,
                     "no subject");
        (void)jwt_check_time(&claims, &rules, &reason);
        jwt_claims_deinit(&claims);
    }
    buf_deinit(&payload);
    free(typ);
    jwks_free(keys);
}

/* Input: the path of the roles claim, a newline and the claims of an unsigned token. */
static void try_claims(struct bytes text)
{
    const char *line = memchr(text.data, '\n', text.size);
    if (line == NULL)
        return;
    size_t n = (size_t)(line - (const char *)text.data);
    struct buf path = BUF_INIT;
    buf_add(&path, text.data, n);
    buf_add(&path, "", 1);
    json_t *claims = json_parse_object(bytes_of(line + 1, text.size - n - 1), NULL);
    struct jwt_names roles = {0};
    bool has = false;
    if (claims != NULL && jwt_read_roles(claims, (const char *)path.data, &roles) == NULL) {
        size_t n_bytes = roles.n * sizeof *roles.names;
        for (size_t i = 0; i < roles.n; i++)
            n_bytes += strlen(roles.names[i]) + 1;
        fuzz_require(n_bytes == roles.n_bytes, "a role is lost");
    }
    if (claims != NULL && jwt_read_scope(claims, "locks", &has) != NULL)
        fuzz_require(!has, "a scope from where none can be read");
    jwt_names_deinit(&roles);
    json_decref(claims);
    buf_deinit(&path);
}

/* Input: a path, a newline and a policy. */
static void try_policy(struct bytes text)
{
    static const char *const roles[] = {"ops", "dev"};
    const struct policy_subject subjects[] = {
        {POLICY_TOKEN, "alice", roles, 2},
        {POLICY_TOKEN, "", NULL, 0},
        {POLICY_CERTIFICATE, "mount/db1", NULL, 0},
    };
    const char *line = memchr(text.data, '\n', text.size);
    struct policy *policy = NULL;
    char *sentence = NULL;
    if (line == NULL)
        return;
    size_t n = (size_t)(line - (const char *)text.data);
    struct bytes path = bytes_of(text.data, n);
    if (policy_parse(bytes_of(line + 1, text.size - n - 1), &policy, &sentence) == 0) {
        for (unsigned i = 0; i < 3; i++) {
            for (unsigned verb = 0; verb < POLICY_N_VERBS; verb++) {
                struct buf why = BUF_INIT;
                bool with = policy_allows(policy, &subjects[i], (enum policy_verb)verb, path, &why);
                bool without =
                    policy_allows(policy, &subjects[i], (enum policy_verb)verb, path, NULL);
                fuzz_require(with == without, "asked twice, answered twice");
                fuzz_require(why.size > 0, "no explanation");
                buf_deinit(&why);
                struct policy_rights *rights = policy_resolve(policy, &subjects[i]);
                if (lock_name_check(path) == LOCK_NAME_FINE)
                    fuzz_require(policy_rights_allow(rights, (enum policy_verb)verb, path) == with,
                                 "precomputed rights disagree with policy_allows()");
                policy_rights_free(rights);
            }
        }
        policy_free(policy);
    } else {
        fuzz_require(sentence != NULL, "refused without a sentence");
    }
    free(sentence);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct feed f = feed_of(data, size);
    static void (*const tries[])(struct bytes text) = {try_base64url, try_jwks, try_token,
                                                       try_policy, try_claims};
    static const size_t limits[] = {JWS_BYTES_MAX, JWKS_BYTES_MAX, JWS_BYTES_MAX, POLICY_BYTES_MAX,
                                    JWS_BYTES_MAX};
    unsigned what = feed_below(&f, 5);
    struct bytes text = fuzz_stretch(feed_rest(&f), limits[what]);
    if (text.size > 0)
        tries[what](text);
    return 0;
}
