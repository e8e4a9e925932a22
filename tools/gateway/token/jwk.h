/* Parses a public JSON Web Key (RFC 7517) and verifies signatures with it.
 *
 * The key, never the token, determines the allowed algorithms: RS256 to RS512 and PS256 to PS512
 * for RSA, and the curve's one algorithm otherwise. A key with an "alg" field allows only that
 * algorithm. HMAC is not supported. Pure. */
#ifndef HOLDFAST_TOOLS_GATEWAY_TOKEN_JWK_H
#define HOLDFAST_TOOLS_GATEWAY_TOKEN_JWK_H

#include "raftstore/base/bytes.h"

#include <gnutls/abstract.h>
#include <jansson.h>
#include <stddef.h>
#include <stdint.h>

#define JWK_ALGORITHMS                                                                             \
    "RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384, ES512, Ed25519, Ed448"

enum jwk_kind { JWK_RSA, JWK_P256, JWK_P384, JWK_P521, JWK_ED25519, JWK_ED448 };

struct jwk {
    enum jwk_kind kind;
    gnutls_sign_algorithm_t only; /* The only allowed algorithm; GNUTLS_SIGN_UNKNOWN = any. */
    char *kid;                    /* Key id ("kid"); owned; NULL = none. */
    gnutls_pubkey_t pubkey;       /* Owned. */
    size_t n_signature_bytes;     /* Exact length of a valid signature. */
    uint8_t id[20];               /* SHA-1 of the public key, used to compare key sets. */
};

/* Parse a key. Tolerates harmless violations of RFC 7518: padded base64url, integers with leading
 * zeros, and coordinates without them.
 * @ret: set on success; free it with jwk_deinit().
 * Return: NULL, or a static message that says why the key is unusable. */
const char *jwk_read(const json_t *object, struct jwk *ret);
void jwk_deinit(struct jwk *key);
bool jwk_equal(const struct jwk *a, const struct jwk *b);

/* A signed text, prepared for verification against several keys. */
struct jwk_signed {
    const char *alg; /* Name of the signature algorithm. Borrowed, like `text`. */
    struct bytes text;
    struct bytes signature;  /* The signature in JWS format; for ECDSA, r followed by s. */
    uint8_t digest[64];      /* Digest of `text`, computed once for all keys. */
    unsigned n_digest_bytes; /* Length of `digest`; 0 if the algorithm signs the unhashed text. */
};

/* Prepare a signed text for jwk_verify().
 * @alg: the "alg" header.
 * Return: false unless `alg` is in JWK_ALGORITHMS or is "EdDSA" (Ed25519 or Ed448). */
bool jwk_signed_init(struct jwk_signed *s,
                     const char *alg,
                     struct bytes text,
                     struct bytes signature);

bool jwk_checks(const struct jwk *key, const char *alg); /* True if the key allows the algorithm. */

/* Return true if the key allows the algorithm and the signature is valid. */
bool jwk_verify(const struct jwk *key, const struct jwk_signed *s);

#endif
