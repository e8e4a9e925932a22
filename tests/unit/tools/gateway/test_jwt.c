/* Tests JWT validation and the token cache, with tokens that make_tokens.py generates with
 * independent software. */

#include "raftstore/base/buf.h"
#include "tests/unit/support/test.h"
#include "tests/unit/tools/gateway/made_tokens.h"
#include "tools/gateway/token/jwt.h"
#include "tools/gateway/token/token_cache.h"

#include <stdio.h>
#include <stdlib.h>

#define NOW MADE_NOW_S

static struct jwks *keys;    /* All keys. */
static struct jwks *rotated; /* Without r2. */

static const char *const audiences[] = {"elsewhere", "holdfast", NULL};

static const struct jwt_rules rules = {
    .issuer = "https://issuer.example",
    .audiences = audiences,
    .scope = "locks",
    .roles_claim = "realm_access.roles",
    .leeway_s = 30,
    .now_s = NOW,
};

static struct jwks *parse_keys(const char *name)
{
    char *text = made_keys(name);
    struct jwks *ret = NULL;
    const char *sentence = NULL;
    if (jwks_parse(bytes_str(text), &ret, &sentence) < 0)
        fail_msg("%s", sentence);
    free(text);
    return ret;
}

static int make(void **state)
{
    int result = made_tokens_load(state);
    keys = parse_keys("jwks");
    rotated = parse_keys("rotated");
    return result;
}

static int unmake(void **state)
{
    jwks_free(keys);
    jwks_free(rotated);
    return made_tokens_free(state);
}

/* The expected result for each token under the rules above. */
static const struct {
    const char *name;
    int result;
    const char *reason; /* Part of the error message; NULL: no error. */
} cases[] = {
    {"rs256", 0, NULL},
    {"es256", 0, NULL},
    {"eddsa", 0, NULL},
    {"no_kid", 0, NULL},
    {"no_kid_unknown", JWT_NO_KEY, "key"},
    {"crowd", JWT_NO_KEY, "key"}, /* See test_key_is_found_when_token_or_key_has_no_id(). */
    {"aud_array", 0, NULL},
    {"typ_jwt", 0, NULL},
    {"typ_none", 0, NULL},
    {"typ_long", 0, NULL},
    {"typ_jose", 0, NULL},
    {"typ_other", JWT_INVALID, "type"},
    {"typ_number", JWT_INVALID, "type"},
    {"exp_fraction", 0, NULL},
    /* Algorithms. */
    {"rs256_free", 0, NULL},
    {"rs384_free", 0, NULL},
    {"rs512_free", 0, NULL},
    {"ps256_free", 0, NULL},
    {"ps384_free", 0, NULL},
    {"ps512_free", 0, NULL},
    {"es384", 0, NULL},
    {"es512", 0, NULL},
    {"ed25519", 0, NULL},
    {"ed448", 0, NULL},
    {"eddsa_448", 0, NULL},
    {"eddsa_new", 0, NULL},
    {"ed25519_by_448", JWT_NO_KEY, "key"},
    {"es256_by_384", JWT_NO_KEY, "key"},
    {"es256k", JWT_INVALID, "algorithm"},
    {"none", JWT_INVALID, "algorithm"},
    {"none_None", JWT_INVALID, "algorithm"},
    {"none_NONE", JWT_INVALID, "algorithm"},
    {"none_nOnE", JWT_INVALID, "algorithm"},
    {"none_empty", JWT_INVALID, "algorithm"},
    {"none_signed", JWT_INVALID, "algorithm"},
    {"hs_pem", JWT_INVALID, "algorithm"},
    {"hs_jwk", JWT_INVALID, "algorithm"},
    {"hs_empty", JWT_INVALID, "algorithm"},
    {"hs_as_eddsa", JWT_INVALID, "signature"},
    {"ps256_bound", JWT_NO_KEY, "key"}, /* The key's own "alg" is RS256. */
    {"rs512_bound", JWT_NO_KEY, "key"},
    {"alg_missing", JWT_INVALID, "algorithm"},
    {"alg_number", JWT_INVALID, "algorithm"},
    {"alg_array", JWT_INVALID, "algorithm"},
    {"rs_by_ec", JWT_NO_KEY, "key"},
    {"es_by_rsa", JWT_NO_KEY, "key"},
    /* Keys embedded in the token are ignored. */
    {"thief", JWT_INVALID, "signature"},
    {"jwk", JWT_NO_KEY, "key"},
    {"jwk_kid", 0, NULL},
    {"jku", JWT_NO_KEY, "key"},
    {"x5u", 0, NULL},
    {"x5c", 0, NULL},
    {"x5t", 0, NULL},
    {"crit", JWT_INVALID, "critical"},
    {"crit_empty", JWT_INVALID, "critical"},
    {"b64", JWT_INVALID, "unencoded"},
    {"zip", JWT_INVALID, "compressed"},
    {"cty", JWT_INVALID, "nested"},
    {"cty_claims", 0, NULL},
    {"cty_number", JWT_INVALID, "nested"},
    {"nested", JWT_INVALID, "payload"},
    {"kid_unknown", JWT_NO_KEY, "key"},
    {"kid_number", JWT_INVALID, "key id"},
    {"kid_path", JWT_NO_KEY, "key"},
    {"rotated_out", 0, NULL}, /* Its key is still there: see test_rotated_out_key_is_rejected(). */
    /* Signatures. */
    {"sig_none", JWT_INVALID, "signature"},
    {"sig_short", JWT_INVALID, "signature"},
    {"sig_padded", JWT_INVALID, "base64url"},
    {"sig_long", JWT_INVALID, "signature"},
    {"sig_of_other", JWT_INVALID, "signature"},
    {"es_zero", JWT_INVALID, "signature"},
    {"es_der", JWT_INVALID, "signature"},
    {"es_order", JWT_INVALID, "signature"},
    {"eddsa_zero", JWT_INVALID, "signature"},
    /* Form. */
    {"empty", JWT_INVALID, "compact"},
    {"dots", JWT_INVALID, "header"},
    {"one", JWT_INVALID, "compact"},
    {"two", JWT_INVALID, "compact"},
    {"four", JWT_INVALID, "encrypted"},
    {"jwe", JWT_INVALID, "encrypted"},
    {"space", JWT_INVALID, "header"},
    {"newline", JWT_INVALID, "base64url"},
    {"plus", JWT_INVALID, "base64url"},
    {"head_array", JWT_INVALID, "header"},
    {"head_twice", JWT_INVALID, "header"},
    {"head_tail", JWT_INVALID, "header"},
    {"head_latin1", JWT_INVALID, "header"},
    {"head_deep", JWT_INVALID, "header"},
    {"payload_twice", JWT_INVALID, "payload"},
    {"payload_array", JWT_INVALID, "payload"},
    {"payload_text", JWT_INVALID, "payload"},
    {"payload_cut", JWT_INVALID, "payload"},
    {"payload_empty", JWT_INVALID, "payload"},
    {"payload_nul", JWT_INVALID, "payload"},
    {"payload_nan", JWT_INVALID, "payload"},
    {"huge", JWT_INVALID, "20 KiB"},
    {"large", 0, NULL},
    /* Claims. */
    {"integer", 0, NULL},
    {"integer_over", JWT_INVALID, "payload"}, /* Not representable as a double. */
    {"exp_none", JWT_INVALID, "expiry"},
    {"exp_text", JWT_INVALID, "expiry"},
    {"exp_true", JWT_INVALID, "expiry"},
    {"exp_1e300", JWT_INVALID, "expiry"},
    {"exp_int64", JWT_INVALID, "expiry"},
    {"exp_negative", JWT_INVALID, "expired"},
    {"exp_now", 0, NULL},
    {"exp_last", 0, NULL},
    {"exp_over", JWT_INVALID, "expired"},
    {"nbf_first", 0, NULL},
    {"nbf_over", JWT_INVALID, "yet"},
    {"nbf_text", JWT_INVALID, "nbf"},
    {"nbf_low", 0, NULL},
    {"iat_first", 0, NULL},
    {"iat_over", JWT_INVALID, "future"},
    {"iat_text", JWT_INVALID, "iat"},
    {"iss_none", JWT_INVALID, "issuer"},
    {"iss_other", JWT_INVALID, "slash"},
    {"iss_array", JWT_INVALID, "issuer"},
    {"aud_none", JWT_INVALID, "audience"},
    {"aud_other", JWT_INVALID, "audience"},
    {"aud_empty", JWT_INVALID, "audience"},
    {"aud_mixed", JWT_INVALID, "audience"},
    {"aud_object", JWT_INVALID, "audience"},
    {"sub_none", 0, NULL}, /* See test_claims_are_extracted(). */
    {"sub_nobody", JWT_INVALID, "subject"},
    {"sub_empty", JWT_INVALID, "subject"},
    {"sub_number", JWT_INVALID, "subject"},
    {"sub_long", 0, NULL},
    {"sub_over", JWT_INVALID, "1024 bytes"},
    {"sub_line", JWT_INVALID, "subject"},
    {"sub_utf8", 0, NULL},
    {"scope_none", JWT_SCOPE, "scope"},
    {"scope_other", JWT_SCOPE, "scope"},
    {"scope_array", 0, NULL},
    {"scope_words", 0, NULL},
    {"scope_null", 0, NULL},
    {"scope_number", JWT_INVALID, "scopes"},
    {"scope_spaces", 0, NULL},
    {"scp", 0, NULL},
    {"scp_text", 0, NULL},
    {"scp_mixed", JWT_INVALID, "scopes"},
    {"roles_none", 0, NULL},
    {"roles_text", 0, NULL},
    {"roles_number", JWT_INVALID, "roles"},
    {"roles_mixed", JWT_INVALID, "roles"},
    {"roles_null", JWT_INVALID, "roles"},
    {"roles_object", 0, NULL},
    {"roles_parent", JWT_INVALID, "roles"},
    {"roles_empty", JWT_INVALID, "roles"},
    {"roles_away", JWT_INVALID, "groups"},
    {"roles_away_inside", JWT_INVALID, "groups"},
    {"roles_source", JWT_INVALID, "groups"},
    {"roles_others_away", 0, NULL},
    {"roles_many", 0, NULL},
    {"roles_url", 0, NULL},
};
#define N_CASES (sizeof cases / sizeof cases[0])

/* Return whether `reason` is valid as the error_description in authenticator_refusal.challenge. */
static bool is_for_headers(const char *reason)
{
    if (strlen(reason) > 180)
        return false;
    for (; *reason != '\0'; reason++)
        if (*reason < 0x20 || *reason > 0x7E || *reason == '"' || *reason == '\\')
            return false;
    return true;
}

TEST(test_each_sample_token_has_the_expected_result)
{
    assert_int_equal(made_n_tokens(), N_CASES);
    for (size_t i = 0; i < N_CASES; i++) {
        struct jwt_claims claims = {0};
        const char *reason = NULL;
        int result = jwt_verify(keys, &rules, made_token(cases[i].name), &claims, &reason);
        if (result != cases[i].result)
            fail_msg("%s: %d (%s), not %d", cases[i].name, result, reason, cases[i].result);
        if (result != 0 && (strstr(reason, cases[i].reason) == NULL || !is_for_headers(reason)))
            fail_msg("%s: '%s' is not about '%s'", cases[i].name, reason, cases[i].reason);
        if (result != 0)
            assert_null(claims.subject);
        jwt_claims_deinit(&claims);
    }
}

TEST(test_claims_are_extracted)
{
    struct jwt_claims c = {0};
    const char *reason = NULL;
    assert_int_equal(jwt_verify(keys, &rules, made_token("es256"), &c, &reason), 0);
    assert_string_equal(c.subject, "ci");
    assert_int_equal(c.expires_s, NOW + 300);
    assert_int_equal(c.starts_s, NOW - 5);
    assert_int_equal(c.roles.n, 2);
    assert_string_equal(c.roles.names[0], "reader");
    assert_string_equal(c.roles.names[1], "deployer");
    jwt_claims_deinit(&c);
    assert_int_equal(jwt_verify(keys, &rules, made_token("sub_none"), &c, &reason), 0);
    assert_string_equal(c.subject, "client:runner");
    jwt_claims_deinit(&c);
}

/* Format the result as "subject: role,role". */
static void join(char *out, size_t size, const char *subject, char *const *roles, size_t n)
{
    size_t at = (size_t)snprintf(out, size, "%s:", subject);
    for (size_t i = 0; i < n && at < size; i++)
        at += (size_t)snprintf(out + at, size - at, "%s%s", i > 0 ? "," : " ", roles[i]);
}

/* The roles that a claim's path finds in a token, joined by commas. */
static void check_roles(const char *name, const char *path, const char *want)
{
    struct jwt_rules r = rules;
    struct jwt_claims c = {0};
    const char *reason = NULL;
    char got[256] = "";
    r.roles_claim = path;
    assert_int_equal(jwt_verify(keys, &r, made_token(name), &c, &reason), 0);
    for (size_t i = 0; i < c.roles.n; i++)
        (void)snprintf(got + strlen(got), sizeof got - strlen(got), "%s%s", i > 0 ? "," : "",
                       c.roles.names[i]);
    assert_string_equal(got, want);
    jwt_claims_deinit(&c);
}

TEST(test_roles_are_found_by_claim_path)
{
    check_roles("rs256", "realm_access.roles", "reader,deployer");
    check_roles("rs256", "/realm_access/roles", "reader,deployer");
    check_roles("rs256", "realm_access.role", "");
    check_roles("rs256", "realm_access.roles.more", "");
    check_roles("rs256", NULL, "");
    check_roles("rs256", "scope", "openid,locks");
    check_roles("roles_text", "realm_access.roles", "a b"); /* One role, not two. */
    check_roles("scope_array", "scope", "locks");
    check_roles("roles_object", "realm_access.roles", "ops,dev");
    check_roles("roles_url", "https://x.example/roles", "far");
    check_roles("roles_url", "/https:~1~1x.example~1roles", "far");
    check_roles("roles_url", "/a.b/c~1d", "deep");
    check_roles("roles_none", "realm_access.roles", "");
}

/* Verify a row's token under the row's rules.  The output is "subject: role,role", or the reason
 * for the rejection. */
static void judge(const json_t *row, char *out, size_t size)
{
    const char *const audience[] = {json_string_value(json_object_get(row, "audience")), NULL};
    const char *reason = NULL;
    struct jwt_claims c = {0};
    struct jwt_rules r = {
        .issuer = json_string_value(json_object_get(row, "issuer")),
        .audiences = audience,
        .scope = json_string_value(json_object_get(row, "scope")),
        .roles_claim = json_string_value(json_object_get(row, "roles_claim")),
        .leeway_s = 30,
        .now_s = NOW,
    };
    const char *token = json_string_value(json_object_get(row, "token"));
    if (jwt_verify(keys, &r, bytes_str(token), &c, &reason) == 0)
        join(out, size, c.subject, c.roles.names, c.roles.n);
    else
        (void)snprintf(out, size, "%s", reason);
    jwt_claims_deinit(&c);
}

TEST(test_tokens_of_identity_providers)
{
    size_t i;
    const json_t *row;
    static char got[16384], want[16384];
    assert_true(json_array_size(made_providers()) > 0);
    json_array_foreach(made_providers(), i, row) {
        judge(row, got, sizeof got);
        const char *refused = json_string_value(json_object_get(row, "refused"));
        const json_t *roles = json_object_get(row, "roles");
        char *names[256] = {0};
        for (size_t k = 0; k < json_array_size(roles) && k < 256; k++)
            names[k] = (char *)(uintptr_t)json_string_value(json_array_get(roles, k));
        if (refused == NULL)
            join(want, sizeof want, json_string_value(json_object_get(row, "subject")), names,
                 json_array_size(roles));
        if (refused != NULL ? strstr(got, refused) == NULL : strcmp(got, want) != 0)
            fail_msg("%s: '%s', not '%s'", json_string_value(json_object_get(row, "name")), got,
                     refused != NULL ? refused : want);
    }
}

static int verify(const struct jwks *set, const struct jwt_rules *r, struct bytes text)
{
    struct jwt_claims c = {0};
    const char *reason = NULL;
    int result = jwt_verify(set, r, text, &c, &reason);
    jwt_claims_deinit(&c);
    return result;
}

TEST(test_validation_rules_are_configurable)
{
    struct jwt_rules r = rules;
    r.strict_typ = true;
    assert_int_equal(verify(keys, &r, made_token("rs256")), 0);
    assert_int_equal(verify(keys, &r, made_token("typ_long")), 0);
    assert_int_equal(verify(keys, &r, made_token("typ_jwt")), JWT_INVALID);
    assert_int_equal(verify(keys, &r, made_token("typ_none")), JWT_INVALID);
    r = rules;
    r.scope = NULL;
    assert_int_equal(verify(keys, &r, made_token("scope_none")), 0);
    assert_int_equal(verify(keys, &r, made_token("scope_number")), 0);
    r.scope = "openid";
    assert_int_equal(verify(keys, &r, made_token("rs256")), 0);
    r.scope = "openid locks";
    assert_int_equal(verify(keys, &r, made_token("rs256")), JWT_SCOPE);
    r = rules;
    r.leeway_s = 0;
    assert_int_equal(verify(keys, &r, made_token("exp_now")), JWT_INVALID);
    assert_int_equal(verify(keys, &r, made_token("nbf_first")), JWT_INVALID);
    r.now_s = NOW + 299;
    assert_int_equal(verify(keys, &r, made_token("rs256")), 0);
    r.now_s = NOW + 300;
    assert_int_equal(verify(keys, &r, made_token("rs256")), JWT_INVALID);
}

TEST(test_key_is_found_when_token_or_key_has_no_id)
{
    struct jwks *crowd = parse_keys("crowd");
    struct jwks *nameless = parse_keys("nameless");
    assert_int_equal(verify(crowd, &rules, made_token("crowd")), 0);
    assert_int_equal(verify(crowd, &rules, made_token("es256")), JWT_NO_KEY);
    assert_int_equal(verify(nameless, &rules, made_token("rs256")), 0);
    assert_int_equal(verify(nameless, &rules, made_token("thief")), JWT_NO_KEY);
    jwks_free(crowd);
    jwks_free(nameless);
}

TEST(test_rotated_out_key_is_rejected)
{
    assert_int_equal(verify(keys, &rules, made_token("rotated_out")), 0);
    assert_int_equal(verify(rotated, &rules, made_token("rotated_out")), JWT_NO_KEY);
    assert_int_equal(verify(rotated, &rules, made_token("rs256")), 0);
}

/* Try a change of each character, and each truncation. */
TEST(test_any_modified_token_is_rejected)
{
    static const char *const names[] = {"rs256", "es256", "eddsa", "ps256_free"};
    static const char alphabet[] = "AQgwABx_-.";
    for (size_t n = 0; n < 4; n++) {
        struct bytes good = made_token(names[n]);
        char *copy = xmemdup(good.data, good.size);
        for (size_t i = 0; i < good.size; i++) {
            char old = copy[i];
            for (size_t k = i % 3; k < sizeof alphabet - 1; k += 3) {
                copy[i] = alphabet[k];
                if (alphabet[k] != old && verify(keys, &rules, bytes_of(copy, good.size)) == 0)
                    fail_msg("%s: %c at %zu is taken for %c", names[n], alphabet[k], i, old);
            }
            copy[i] = old;
            assert_int_not_equal(verify(keys, &rules, bytes_of(copy, i)), 0);
        }
        assert_int_equal(verify(keys, &rules, bytes_of(copy, good.size)), 0);
        free(copy);
    }
}

static int ask(struct token_cache *cache,
               const struct jwks *set,
               uint64_t generation,
               const struct jwt_rules *r,
               const char *name)
{
    struct token *t = NULL;
    const char *reason = NULL;
    int result = token_cache_verify(cache, set, generation, r, made_token(name), &t, &reason);
    if (result == 0)
        assert_string_equal(t->claims.subject, "ci");
    else
        assert_non_null(reason);
    token_unref(t);
    return result;
}

TEST(test_valid_tokens_are_cached)
{
    struct token_cache *cache = token_cache_new(2);
    struct jwt_rules r = rules;
    struct jwks *none = NULL;
    const char *sentence = NULL;
    assert_int_equal(jwks_parse(bytes_str("{\"keys\":[]}"), &none, &sentence), 0);
    assert_int_equal(ask(cache, keys, 1, &r, "rs256"), 0);
    assert_int_equal(ask(cache, keys, 1, &r, "thief"), JWT_INVALID);
    assert_int_equal(ask(cache, keys, 1, &r, "scope_none"), JWT_SCOPE);
    /* With an empty key set, only cached tokens are accepted. */
    assert_int_equal(ask(cache, none, 1, &r, "rs256"), 0);
    assert_int_equal(ask(cache, none, 1, &r, "es256"), JWT_NO_KEY);
    assert_int_equal(ask(cache, none, 1, &r, "huge"), JWT_INVALID);
    assert_int_equal(ask(cache, none, 1, &r, "empty"), JWT_INVALID);
    /* The least recently used entry is evicted. */
    assert_int_equal(ask(cache, keys, 1, &r, "es256"), 0);
    assert_int_equal(ask(cache, none, 1, &r, "rs256"), 0);
    assert_int_equal(ask(cache, keys, 1, &r, "eddsa"), 0);
    assert_int_equal(ask(cache, none, 1, &r, "rs256"), 0);
    assert_int_equal(ask(cache, none, 1, &r, "es256"), JWT_NO_KEY);
    /* A token with many roles evicts other entries. */
    assert_int_equal(ask(cache, keys, 1, &r, "roles_many"), 0);
    assert_int_equal(ask(cache, none, 1, &r, "rs256"), JWT_NO_KEY);
    assert_int_equal(ask(cache, none, 1, &r, "eddsa"), JWT_NO_KEY);
    assert_int_equal(ask(cache, none, 1, &r, "roles_many"), 0);
    assert_int_equal(ask(cache, keys, 1, &r, "rs256"), 0);
    assert_int_equal(ask(cache, none, 1, &r, "roles_many"), JWT_NO_KEY);
    assert_int_equal(ask(cache, keys, 1, &r, "eddsa"), 0);
    /* Cached tokens still expire. */
    r.now_s = NOW + 300 + 30;
    assert_int_equal(ask(cache, keys, 1, &r, "rs256"), JWT_INVALID);
    r.now_s = NOW;
    assert_int_equal(ask(cache, none, 1, &r, "rs256"), JWT_NO_KEY);
    /* A new key set invalidates the cache. */
    assert_int_equal(ask(cache, none, 1, &r, "eddsa"), 0);
    assert_int_equal(ask(cache, none, 2, &r, "eddsa"), JWT_NO_KEY);
    token_cache_free(cache);
    jwks_free(none);
}

TEST_GROUP_FIXTURES(make, unmake);
