#include "tools/gateway/token/jwk.h"

#include "raftstore/auth/json.h"
#include "raftstore/base/buf.h"
#include "tools/gateway/codec/base64url.h"

#include <gnutls/crypto.h>
#include <stdlib.h>

#define RSA_BITS_MIN 2048
#define RSA_BITS_MAX 8192

/* The accepted algorithms (RFC 7518, 3.1; RFC 8037, 3.1; RFC 9864, 2.2). GnuTLS verifies RSASSA-PSS
 * with ordinary RSA keys and requires a salt as long as the digest, as RFC 7518, 3.5 does. */
static const struct algorithm {
    const char *name;
    enum jwk_kind kind;
    gnutls_sign_algorithm_t sign;
    /* Hash function; GNUTLS_DIG_UNKNOWN if the algorithm signs the unhashed text. */
    gnutls_digest_algorithm_t digest;
} algorithms[] = {
    {"RS256", JWK_RSA, GNUTLS_SIGN_RSA_SHA256, GNUTLS_DIG_SHA256},
    {"RS384", JWK_RSA, GNUTLS_SIGN_RSA_SHA384, GNUTLS_DIG_SHA384},
    {"RS512", JWK_RSA, GNUTLS_SIGN_RSA_SHA512, GNUTLS_DIG_SHA512},
    {"PS256", JWK_RSA, GNUTLS_SIGN_RSA_PSS_SHA256, GNUTLS_DIG_SHA256},
    {"PS384", JWK_RSA, GNUTLS_SIGN_RSA_PSS_SHA384, GNUTLS_DIG_SHA384},
    {"PS512", JWK_RSA, GNUTLS_SIGN_RSA_PSS_SHA512, GNUTLS_DIG_SHA512},
    {"ES256", JWK_P256, GNUTLS_SIGN_ECDSA_SHA256, GNUTLS_DIG_SHA256},
    {"ES384", JWK_P384, GNUTLS_SIGN_ECDSA_SHA384, GNUTLS_DIG_SHA384},
    {"ES512", JWK_P521, GNUTLS_SIGN_ECDSA_SHA512, GNUTLS_DIG_SHA512},
    {"Ed25519", JWK_ED25519, GNUTLS_SIGN_EDDSA_ED25519, GNUTLS_DIG_UNKNOWN},
    {"Ed448", JWK_ED448, GNUTLS_SIGN_EDDSA_ED448, GNUTLS_DIG_UNKNOWN},
    {"EdDSA", JWK_ED25519, GNUTLS_SIGN_EDDSA_ED25519, GNUTLS_DIG_UNKNOWN},
    {"EdDSA", JWK_ED448, GNUTLS_SIGN_EDDSA_ED448, GNUTLS_DIG_UNKNOWN},
};
#define N_ALGORITHMS (sizeof algorithms / sizeof algorithms[0])

static const struct curve {
    const char *kty;
    const char *crv;
    enum jwk_kind kind;
    gnutls_ecc_curve_t curve;
    size_t n_bytes; /* Size of a coordinate; a signature is twice as long. */
} curves[] = {
    {"EC", "P-256", JWK_P256, GNUTLS_ECC_CURVE_SECP256R1, 32},
    {"EC", "P-384", JWK_P384, GNUTLS_ECC_CURVE_SECP384R1, 48},
    {"EC", "P-521", JWK_P521, GNUTLS_ECC_CURVE_SECP521R1, 66},
    {"OKP", "Ed25519", JWK_ED25519, GNUTLS_ECC_CURVE_ED25519, 32},
    {"OKP", "Ed448", JWK_ED448, GNUTLS_ECC_CURVE_ED448, 57},
};

/* Return the algorithm with this name and key type, or NULL. */
static const struct algorithm *find_algorithm(const char *name, enum jwk_kind kind)
{
    for (const struct algorithm *a = algorithms; a < algorithms + N_ALGORITHMS; a++)
        if (a->kind == kind && strcmp(a->name, name) == 0)
            return a;
    return NULL;
}

/* ---- Reading --------------------------------------------------------------------------- */

static bool text_is(const char *text, const char *want)
{
    return text != NULL && strcmp(text, want) == 0;
}

/* Decode a base64url field. Return: false if it is missing or invalid. */
static bool get_octets(const json_t *object, const char *name, struct buf *out)
{
    const json_t *value = json_object_get(object, name);
    struct bytes text = bytes_of(json_string_value(value), json_string_length(value));
    const char *p = text.data;
    for (int i = 0; i < 2 && text.size > 0 && p[text.size - 1] == '='; i++)
        text.size--;
    return text.size > 0 && base64url_decode(text, out) == 0;
}

/* Decode a big-endian integer field and strip leading zeros. Return: false if it is missing or
 * invalid. */
static bool
get_number(const json_t *object, const char *name, size_t n_bytes_max, struct buf *number)
{
    if (!get_octets(object, name, number))
        return false;
    size_t n_zeros = 0;
    while (n_zeros < number->size && number->data[n_zeros] == 0)
        n_zeros++;
    number->size -= n_zeros;
    memmove(number->data, number->data + n_zeros, number->size);
    return number->size > 0 && number->size <= n_bytes_max;
}

static gnutls_datum_t datum_of(const struct buf *b)
{
    return (gnutls_datum_t){b->data, (unsigned)b->size};
}

static const char *import_rsa(struct jwk *key, const struct buf *n, const struct buf *e)
{
    if ((n->data[n->size - 1] & 1) == 0 || (e->data[e->size - 1] & 1) == 0 ||
        (e->size == 1 && e->data[0] < 3))
        return "the key's modulus n or exponent e is invalid for RSA";
    gnutls_datum_t modulus = datum_of(n);
    gnutls_datum_t exponent = datum_of(e);
    unsigned bits = 0;
    if (gnutls_pubkey_import_rsa_raw(key->pubkey, &modulus, &exponent) < 0 ||
        gnutls_pubkey_get_pk_algorithm(key->pubkey, &bits) != GNUTLS_PK_RSA)
        return "the key is not a valid RSA key";
    if (bits < RSA_BITS_MIN)
        return "an RSA key needs 2048 bits or more";
    key->kind = JWK_RSA;
    key->n_signature_bytes = n->size;
    return NULL;
}

/* Read an RSA public key (RFC 7518, 6.3.1). Return: NULL, or an error message. */
static const char *read_rsa(const json_t *object, struct jwk *key)
{
    struct buf n = BUF_INIT;
    struct buf e = BUF_INIT;
    const char *wrong;
    if (!get_number(object, "n", RSA_BITS_MAX / 8, &n))
        wrong = "the key's modulus n is missing, not base64url, or longer than 8192 bits";
    else if (!get_number(object, "e", 8, &e))
        wrong = "the key's exponent e is missing, not base64url, or longer than 64 bits";
    else
        wrong = import_rsa(key, &n, &e);
    buf_deinit(&n);
    buf_deinit(&e);
    return wrong;
}

/* Read an elliptic curve key (RFC 7518, 6.2.1). Edwards keys have a fixed-size x and no y (RFC
 * 8037, 2). */
static const char *read_point(const json_t *object, const struct curve *curve, struct jwk *key)
{
    struct buf x = BUF_INIT;
    struct buf y = BUF_INIT;
    bool edwards = strcmp(curve->kty, "OKP") == 0;
    const char *wrong = NULL;
    if (edwards ? !get_octets(object, "x", &x) || x.size != curve->n_bytes
                : !get_number(object, "x", curve->n_bytes, &x) ||
                      !get_number(object, "y", curve->n_bytes, &y)) {
        wrong = "the key's coordinates are missing, not base64url, or not as long as the curve "
                "requires";
    } else {
        gnutls_datum_t dx = datum_of(&x);
        gnutls_datum_t dy = datum_of(&y);
        if (gnutls_pubkey_import_ecc_raw(key->pubkey, curve->curve, &dx, edwards ? NULL : &dy) <
                0 ||
            (!edwards && gnutls_pubkey_verify_params(key->pubkey) < 0))
            wrong = "the key's coordinates are not a point on the curve";
    }
    key->kind = curve->kind;
    key->n_signature_bytes = 2 * curve->n_bytes;
    buf_deinit(&x);
    buf_deinit(&y);
    return wrong;
}

/* Return NULL if "use" and "key_ops" allow verifying signatures, otherwise an error message. */
static const char *check_use(const json_t *object)
{
    const char *use = NULL;
    if (!json_get_text(object, "use", &use) || (use != NULL && strcmp(use, "sig") != 0))
        return "the key is not a key for signatures: its use field is not sig";
    const json_t *ops = json_object_get(object, "key_ops");
    if (ops == NULL)
        return NULL;
    size_t i;
    const json_t *op;
    json_array_foreach(ops, i, op)
        if (text_is(json_string_value(op), "verify"))
            return NULL;
    return "the key's key_ops field does not include verify";
}

static const char *
read_material(const json_t *object, const char *kty, const char *crv, struct jwk *key)
{
    if (text_is(kty, "RSA"))
        return read_rsa(object, key);
    for (size_t i = 0; i < sizeof curves / sizeof curves[0]; i++)
        if (text_is(kty, curves[i].kty) && text_is(crv, curves[i].crv))
            return read_point(object, &curves[i], key);
    return text_is(kty, "oct")
               ? "the key is a shared secret, and tokens with an HMAC are not supported"
               : "the key's type (kty) and curve (crv) are not supported";
}

static const char *read_key(const json_t *object, struct jwk *key)
{
    const char *kty = NULL;
    const char *crv = NULL;
    const char *alg = NULL;
    const char *kid = NULL;
    if (!json_get_text(object, "kty", &kty) || !json_get_text(object, "crv", &crv) ||
        !json_get_text(object, "alg", &alg) || !json_get_text(object, "kid", &kid))
        return "the key's kty, crv, alg or kid is not a string";
    const char *wrong = check_use(object);
    if (wrong == NULL)
        wrong = read_material(object, kty, crv, key);
    if (wrong != NULL)
        return wrong;
    const struct algorithm *only = alg != NULL ? find_algorithm(alg, key->kind) : NULL;
    if (alg != NULL && only == NULL)
        return "the key's alg is not supported, or does not match the key type";
    key->only = only != NULL ? only->sign : GNUTLS_SIGN_UNKNOWN;
    size_t id_size = sizeof key->id;
    if (gnutls_pubkey_get_key_id(key->pubkey, 0, key->id, &id_size) < 0)
        return "cannot compute the key's fingerprint";
    key->kid = kid != NULL ? xstrdup(kid) : NULL;
    return NULL;
}

const char *jwk_read(const json_t *object, struct jwk *ret)
{
    struct jwk key = {0};
    if (gnutls_pubkey_init(&key.pubkey) < 0)
        abort(); /* Out of memory. */
    const char *wrong = read_key(object, &key);
    if (wrong == NULL)
        *ret = key;
    else
        gnutls_pubkey_deinit(key.pubkey);
    return wrong;
}

void jwk_deinit(struct jwk *key)
{
    gnutls_pubkey_deinit(key->pubkey);
    free(key->kid);
}

bool jwk_equal(const struct jwk *a, const struct jwk *b)
{
    bool same_kid = a->kid == NULL ? b->kid == NULL : text_is(b->kid, a->kid);
    return same_kid && a->kind == b->kind && a->only == b->only &&
           memcmp(a->id, b->id, sizeof a->id) == 0;
}

/* ---- Checking signatures --------------------------------------------------------------- */

bool jwk_signed_init(struct jwk_signed *s,
                     const char *alg,
                     struct bytes text,
                     struct bytes signature)
{
    const struct algorithm *a = algorithms;
    while (a < algorithms + N_ALGORITHMS && strcmp(a->name, alg) != 0)
        a++;
    if (a == algorithms + N_ALGORITHMS)
        return false;
    *s = (struct jwk_signed){.alg = alg, .text = text, .signature = signature};
    if (a->digest != GNUTLS_DIG_UNKNOWN) {
        s->n_digest_bytes = gnutls_hash_get_len(a->digest);
        if (gnutls_hash_fast(a->digest, text.data, text.size, s->digest) < 0)
            abort(); /* GnuTLS lacks SHA-2. */
    }
    return true;
}

/* Convert a raw ECDSA signature (r, s) to the DER form that GnuTLS expects. */
static gnutls_datum_t encode_rs(struct bytes signature)
{
    uint8_t *rs = (uint8_t *)(uintptr_t)signature.data;
    unsigned n = (unsigned)signature.size / 2;
    gnutls_datum_t r = {rs, n};
    gnutls_datum_t s = {rs + n, n};
    gnutls_datum_t der = {0};
    /* On failure `der` stays empty and verification fails. */
    (void)gnutls_encode_rs_value(&der, &r, &s);
    return der;
}

static const struct algorithm *algorithm_of(const struct jwk *key, const char *alg)
{
    const struct algorithm *a = find_algorithm(alg, key->kind);
    return a != NULL && (key->only == GNUTLS_SIGN_UNKNOWN || key->only == a->sign) ? a : NULL;
}

bool jwk_checks(const struct jwk *key, const char *alg)
{
    return algorithm_of(key, alg) != NULL;
}

bool jwk_verify(const struct jwk *key, const struct jwk_signed *s)
{
    const struct algorithm *a = algorithm_of(key, s->alg);
    if (a == NULL || s->signature.size != key->n_signature_bytes || s->text.size > UINT32_MAX)
        return false;
    gnutls_datum_t signature = {(uint8_t *)(uintptr_t)s->signature.data,
                                (unsigned)s->signature.size};
    if (s->n_digest_bytes == 0) {
        gnutls_datum_t text = {(uint8_t *)(uintptr_t)s->text.data, (unsigned)s->text.size};
        return gnutls_pubkey_verify_data2(key->pubkey, a->sign, 0, &text, &signature) >= 0;
    }
    gnutls_datum_t digest = {(uint8_t *)(uintptr_t)s->digest, s->n_digest_bytes};
    if (key->kind == JWK_RSA)
        return gnutls_pubkey_verify_hash2(key->pubkey, a->sign, 0, &digest, &signature) >= 0;
    gnutls_datum_t der = encode_rs(s->signature);
    int result = gnutls_pubkey_verify_hash2(key->pubkey, a->sign, 0, &digest, &der);
    gnutls_free(der.data);
    return result >= 0;
}
