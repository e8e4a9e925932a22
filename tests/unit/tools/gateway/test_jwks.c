/* Tests key sets and base64url, and JWS verification with the examples of RFC 7515 and RFC 8037. */

#include "tests/unit/support/test.h"
#include "tools/gateway/codec/base64url.h"
#include "tools/gateway/token/jwks.h"
#include "tools/gateway/token/jws.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

/* RFC 7515, A.2; A.3; RFC 8037, A.2. */
#define N                                                                                          \
    "ofgWCuLjybRlzo0tZWJjNiuSfb4p4fAkd_wWJcyQoTbji9k0l8W26mPddxHmfHQp-Vaw-4qPCJrcS2mJPMEzP1Pt0Bm"  \
    "4d4QlL-yRT-SFd2lZS-pCgNMsD1W_YpRPEwOWvG6b32690r2jZ47soMZo9wGzjb_7OMg0LOL-bSf63kpaSHSXndS5z5"  \
    "rexMdbBYUsLA9e-KXBdQOS-UTo7WTBEMa2R2CapHg665xsmtdVMTBQY4uDZlxvb3qCo5ZwKh9kG4LT6_I5IhlJH7aGh"  \
    "yxXFvUK-DWNmoudF8NAco9_h9iaGNj8q2ethFkMLs91kzk2PAcDTW9gb54h4FRWyuXpoQ"
#define RSA_KEY "\"kty\":\"RSA\",\"n\":\"" N "\",\"e\":\"AQAB\""
#define EC_X    "f83OJ3D2xF1Bg8vub9tLe1gHMzV76e8Tus9uPHvRVEU"
#define EC_Y    "x_FEzRu9m36HLN_tue659LNpXW6pCyStikYjKIWI5a0"
#define EC_KEY  "\"kty\":\"EC\",\"crv\":\"P-256\",\"x\":\"" EC_X "\",\"y\":\"" EC_Y "\""
#define OKP_KEY                                                                                    \
    "\"kty\":\"OKP\",\"crv\":\"Ed25519\",\"x\":\"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo\""
#define JOE                                                                                        \
    "eyJpc3MiOiJqb2UiLA0KICJleHAiOjEzMDA4MTkzODAsDQogImh0dHA6Ly9leGFtcGxlLmNvbS9pc19yb290Ijp0cnVl" \
    "fQ"
#define RS256_TOKEN                                                                                \
    "eyJhbGciOiJSUzI1NiJ9." JOE "."                                                                \
    "cC4hiUPoj9Eetdgtv3hF80EGrhuB__dzERat0XF9g2VtQgr9PJbu3XOiZj5RZmh7AAuHIm4Bh-0Qc_lF5YKt_O8W2Fp"  \
    "5jujGbds9uJdbF9CUAr7t1dnZcAcQjbKBYNX4BAynRFdiuB--f_nZLgrnbyTyWzO75vRK5h6xBArLIARNPvkSjtQBMH"  \
    "lb1L07Qe7K0GarZRmB_eSN9383LcOLn6_dO--xi12jzDwusC-eOkHWEsqtFZESc6BfI7noOPqvhJ1phCnvWh6IeYI2w"  \
    "9QOYEUipUTI8np6LbgGY9Fs98rqVt5AXLIhWkWywlVmtVrBp0igcN_IoypGlUPQGe77Rw"
#define ES256_TOKEN                                                                                \
    "eyJhbGciOiJFUzI1NiJ9." JOE "."                                                                \
    "DtEhU3ljbEg8L38VWAfUAqOyKAM6-Xx-F4GawxaepmXFCgfTjDxw5djxLa8ISlSApmWQxfKTUJqPP3-Kg6NU1Q"
#define EDDSA_TOKEN                                                                                \
    "eyJhbGciOiJFZERTQSJ9.RXhhbXBsZSBvZiBFZDI1NTE5IHNpZ25pbmc."                                    \
    "hgyY0il_MGCjP0JzlnLWG1PPOt7-09PGcvMg3AIbQR6dWbhijcNR4ki4iylGjg5BhVsPt9g7sVvpAr_MuM0KAg"
#define HS256_TOKEN                                                                                \
    "eyJ0eXAiOiJKV1QiLA0KICJhbGciOiJIUzI1NiJ9." JOE "."                                            \
    "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk"
#define NONE_TOKEN "eyJhbGciOiJub25lIn0." JOE "."

static struct jwks *parse(const char *text)
{
    struct jwks *keys = NULL;
    const char *sentence = NULL;
    if (jwks_parse(bytes_str(text), &keys, &sentence) < 0)
        fail_msg("%s: %s", text, sentence);
    return keys;
}

/* Parse a set with one key.  @want_reason: part of the reason why it is skipped; NULL: it is
 * used. */
static void check_key(const char *text, const char *want_reason)
{
    struct jwks *keys = parse(text);
    size_t n_skipped = want_reason != NULL;
    if (jwks_n_usable(keys) != 1 - n_skipped || jwks_n_skipped(keys) != n_skipped)
        fail_msg("%s: %zu usable, %zu skipped", text, jwks_n_usable(keys), jwks_n_skipped(keys));
    if (want_reason != NULL && strstr(jwks_skipped(keys, 0)->reason, want_reason) == NULL)
        fail_msg("%s: '%s' is not about '%s'", text, jwks_skipped(keys, 0)->reason, want_reason);
    jwks_free(keys);
}

TEST(test_base64url_round_trips_and_rejects_invalid_input)
{
    /* RFC 4648, section 10, without padding; RFC 7515, appendix C. */
    static const char *const pairs[][2] = {
        {"", ""},
        {"f", "Zg"},
        {"fo", "Zm8"},
        {"foo", "Zm9v"},
        {"foob", "Zm9vYg"},
        {"fooba", "Zm9vYmE"},
        {"foobar", "Zm9vYmFy"},
        {"\x03\xec\xff\xe0\xc1", "A-z_4ME"},
    };
    static const char *const wrong[] = {"A",    "Zg==",  "Zg=",  "Zh",   "Zm9=",  "Zm9",
                                        "Z m8", "Zm8\n", "A+z_", "A/z_", "AAAAA", "Zm\xc3\xb6"};
    for (size_t i = 0; i < sizeof pairs / sizeof pairs[0]; i++) {
        struct buf out = BUF_INIT;
        buf_add(&out, "x", 1);
        assert_int_equal(base64url_decode(bytes_str(pairs[i][1]), &out), 0);
        assert_int_equal(out.size, 1 + strlen(pairs[i][0]));
        assert_memory_equal(out.data + 1, pairs[i][0], out.size - 1);
        out.size = 0;
        base64url_encode(bytes_str(pairs[i][0]), &out);
        assert_true(bytes_equal(buf_bytes(&out), bytes_str(pairs[i][1])));
        buf_deinit(&out);
    }
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        struct buf out = BUF_INIT;
        if (base64url_decode(bytes_str(wrong[i]), &out) != -EINVAL || out.size != 0)
            fail_msg("%s is taken", wrong[i]);
        buf_deinit(&out);
    }
}

static int verify(const struct jwks *keys, const char *text, const char *want_payload)
{
    struct buf payload = BUF_INIT;
    char *typ = NULL;
    const char *reason = NULL;
    int result = jws_verify(keys, bytes_str(text), &payload, &typ, &reason);
    if (result == 0 && want_payload != NULL)
        assert_true(bytes_equal(buf_bytes(&payload), bytes_str(want_payload)));
    if (result != 0)
        assert_true(payload.size == 0 && typ == NULL && reason != NULL);
    buf_deinit(&payload);
    free(typ);
    return result;
}

TEST(test_only_rfc_examples_with_public_key_signatures_verify)
{
    static const char joe[] =
        "{\"iss\":\"joe\",\r\n \"exp\":1300819380,\r\n \"http://example.com/is_root\":true}";
    struct jwks *keys = parse("{\"keys\":[{" RSA_KEY "},{" EC_KEY "},{" OKP_KEY "}]}");
    struct jwks *rsa = parse("{\"keys\":[{" RSA_KEY "}]}");
    assert_int_equal(verify(keys, RS256_TOKEN, joe), 0);
    assert_int_equal(verify(keys, ES256_TOKEN, joe), 0);
    assert_int_equal(verify(keys, EDDSA_TOKEN, "Example of Ed25519 signing"), 0);
    assert_int_equal(verify(keys, HS256_TOKEN, NULL), JWS_INVALID);
    assert_int_equal(verify(keys, NONE_TOKEN, NULL), JWS_INVALID);
    assert_int_equal(verify(rsa, ES256_TOKEN, NULL), JWS_NO_KEY);
    jwks_free(keys);
    jwks_free(rsa);
}

#define ONE(members) "{\"keys\":[{" members "}]}"

TEST(test_only_usable_keys_are_accepted)
{
    static const struct {
        const char *document;
        const char *reason; /* NULL: the key is used. */
    } cases[] = {
        {ONE(RSA_KEY), NULL},
        {ONE(RSA_KEY ",\"alg\":\"RS256\",\"use\":\"sig\",\"x5t\":\"xx\""), NULL},
        {ONE(RSA_KEY ",\"key_ops\":[\"sign\",\"verify\"]"), NULL},
        {ONE(RSA_KEY ",\"key_ops\":[\"encrypt\"]"), "key_ops"},
        {ONE(RSA_KEY ",\"key_ops\":\"verify\""), "key_ops"},
        {ONE(RSA_KEY ",\"use\":\"enc\""), "use"},
        {ONE(RSA_KEY ",\"use\":1"), "use"},
        {ONE(RSA_KEY ",\"alg\":\"PS256\""), NULL},
        {ONE(RSA_KEY ",\"alg\":\"HS256\""), "alg"},
        {ONE(RSA_KEY ",\"kid\":5"), "kid"},
        {ONE(EC_KEY ",\"alg\":\"RS256\""), "alg"},
        {ONE(EC_KEY ",\"alg\":\"ES256\""), NULL},
        {ONE(OKP_KEY ",\"alg\":\"EdDSA\""), NULL},
        {ONE(OKP_KEY ",\"alg\":\"Ed25519\""), NULL},
        {ONE(OKP_KEY ",\"alg\":\"Ed448\""), "alg"},
        {ONE(RSA_KEY ",\"alg\":\"RSA-OAEP\""), "alg"},
        {ONE("\"kty\":\"oct\",\"k\":\"c2VjcmV0\""), "secret"},
        {ONE("\"kty\":\"oct\",\"alg\":\"HS256\",\"k\":\"c2VjcmV0\""), "secret"},
        {ONE("\"kty\":\"AKP\",\"alg\":\"ML-DSA-44\""), "kty"},
        {ONE("\"kid\":\"a\""), "kty"},
        /* Corrupt and weak keys. */
        {ONE("\"kty\":\"RSA\",\"n\":\"" N "\",\"e\":\"AQ\""), "RSA"},   /* e = 1 */
        {ONE("\"kty\":\"RSA\",\"n\":\"" N "\",\"e\":\"AQAA\""), "RSA"}, /* Even. */
        {ONE("\"kty\":\"RSA\",\"n\":\"" N "\",\"e\":\"AAAB\""), "RSA"},
        {ONE("\"kty\":\"RSA\",\"n\":\"" N "\""), "exponent"},
        {ONE("\"kty\":\"RSA\",\"n\":\"ofgX\",\"e\":\"AQAB\""), "2048 bits"}, /* 24 bits. */
        /* Padding and a leading zero. */
        {ONE("\"kty\":\"RSA\",\"n\":\"" N "==\",\"e\":\"AAEAAQ\""), NULL},
        {ONE("\"kty\":\"RSA\",\"n\":\"" N "===\",\"e\":\"AQAB\""), "base64url"},
        {ONE("\"kty\":\"RSA\",\"n\":\"" N "\",\"e\":\"AAAA\""), "exponent"},
        /* Off the curve. */
        {ONE("\"kty\":\"EC\",\"crv\":\"P-256\",\"x\":\"" EC_X "\",\"y\":\"" EC_X "\""), "point"},
        {ONE("\"kty\":\"EC\",\"crv\":\"P-256\",\"x\":\"" EC_X "\",\"y\":\"AAAA\""), "coordinates"},
        {ONE("\"kty\":\"EC\",\"crv\":\"P-384\",\"x\":\"" EC_X "\",\"y\":\"" EC_Y "\""), "point"},
        {ONE("\"kty\":\"OKP\",\"crv\":\"X25519\",\"x\":\"" EC_X "\""), "crv"},
        {ONE("\"kty\":\"OKP\",\"crv\":\"Ed25519\",\"x\":\"AAAA\""), "coordinates"},
        {ONE("\"kty\":\"EC\",\"crv\":\"secp256k1\",\"x\":\"" EC_X "\",\"y\":\"" EC_Y "\""), "crv"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        check_key(cases[i].document, cases[i].reason);
}

TEST(test_skipped_keys_are_reported)
{
    struct jwks *keys = parse("{\"other\":1,\"keys\":[{\"kid\":\"a\",\"kty\":\"oct\"},{" RSA_KEY
                              "},{\"kid\":5},{\"kid\":\"\",\"use\":\"enc\"}]}");
    assert_int_equal(jwks_n_usable(keys), 1);
    assert_int_equal(jwks_n_skipped(keys), 3);
    assert_string_equal(jwks_skipped(keys, 0)->name, "a");
    assert_string_equal(jwks_skipped(keys, 1)->name, "number 3");
    assert_string_equal(jwks_skipped(keys, 2)->name, "");
    assert_true(!jwks_skipped(keys, 1)->encrypts && jwks_skipped(keys, 2)->encrypts);
    jwks_free(keys);
    keys = parse("{\"keys\":[]}");
    assert_int_equal(jwks_n_usable(keys) + jwks_n_skipped(keys), 0);
    jwks_free(keys);
}

static void check_refused(const char *text, size_t size, const char *want)
{
    struct jwks *keys = NULL;
    const char *sentence = NULL;
    assert_int_equal(jwks_parse(bytes_of(text, size), &keys, &sentence), -EINVAL);
    assert_null(keys);
    if (strstr(sentence, want) == NULL)
        fail_msg("'%s' is not about '%s'", sentence, want);
}

TEST(test_invalid_key_sets_are_rejected)
{
    static const char *const wrong[][2] = {
        {"", "JSON"},
        {"[]", "JSON"},
        {"{\"keys\":[]} x", "JSON"},
        {"{\"keys\":[],\"keys\":[]}", "JSON"},
        {"{}", "keys"},
        {"{\"keys\":{}}", "keys"},
        {"{\"keys\":[5]}", "object"},
        {ONE(RSA_KEY ",\"n\":\"AQAB\""), "JSON"}, /* Duplicate member. */
        {ONE(RSA_KEY ",\"d\":\"Eq5x\""), "private"},
        {ONE(EC_KEY ",\"d\":\"jpsQ\""), "private"},
        {"{\"keys\":[{" OKP_KEY "},{\"kty\":\"RSA\",\"qi\":\"AA\"}]}", "private"},
    };
    struct buf many = BUF_INIT;
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++)
        check_refused(wrong[i][0], strlen(wrong[i][0]), wrong[i][1]);
    buf_printf(&many, "{\"keys\":[{}");
    for (int i = 0; i < JWKS_KEYS_MAX; i++)
        buf_printf(&many, ",{}");
    buf_printf(&many, "]}");
    check_refused((const char *)many.data, many.size, "64");
    many.size = 0;
    buf_printf(&many, "{\"keys\":[],\"a\":\"%*s\"}", JWKS_BYTES_MAX, "");
    check_refused((const char *)many.data, many.size, "256 KiB");
    buf_deinit(&many);
}

TEST(test_key_sets_are_compared)
{
    struct jwks *a = parse("{\"keys\":[{" RSA_KEY "},{" EC_KEY ",\"kid\":\"e\"}]}");
    struct jwks *b = parse("{\"keys\":[{" EC_KEY ",\"kid\":\"e\"},{" RSA_KEY "}]}");
    struct jwks *c = parse("{\"keys\":[{" RSA_KEY "},{" EC_KEY ",\"kid\":\"f\"}]}");
    struct jwks *d = parse("{\"x\":1,\"keys\":[{" RSA_KEY "},{},{" EC_KEY ",\"kid\":\"e\"}]}");
    struct jwks *e = parse("{\"keys\":[{" RSA_KEY "}]}");
    assert_true(jwks_equal(a, a) && jwks_equal(a, d));
    assert_false(jwks_equal(a, b) || jwks_equal(a, c) || jwks_equal(a, e) || jwks_equal(e, a));
    jwks_free(a);
    jwks_free(b);
    jwks_free(c);
    jwks_free(d);
    jwks_free(e);
}
