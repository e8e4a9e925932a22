/* A JSON Web Key Set (RFC 7517): the public keys that verify token signatures.
 *
 * Pure. A set is immutable and may be shared between threads.
 *
 * As RFC 7517 section 5 recommends, unusable keys are skipped: unknown types, encryption keys,
 * symmetric keys, and invalid or weak keys (RSA below 2048 bits, points off the curve).
 * jwks_skipped() gives the reasons. A document that contains a private key is rejected entirely,
 * because any reader of it can forge tokens. */
#ifndef HOLDFAST_TOOLS_GATEWAY_TOKEN_JWKS_H
#define HOLDFAST_TOOLS_GATEWAY_TOKEN_JWKS_H

#include "raftstore/base/bytes.h"

#include <stddef.h>

#define JWKS_BYTES_MAX (256 * 1024) /* Maximum document size. */
#define JWKS_KEYS_MAX  64           /* Maximum keys per document. */

struct jwks;

/* A key of the key set that cannot verify signatures and is therefore skipped. */
struct jwks_skipped {
    char *name;         /* The "kid", or a position such as "number 3". */
    const char *reason; /* Why the key is skipped; a static string. */
    bool encrypts;      /* Declared as an encryption key, which many servers publish. */
};

/* Parse a {"keys": [...]} document. Unknown fields are ignored and duplicate fields rejected. A set
 * without usable keys is valid, but verifies no token.
 * @ret_message: a static error message on failure.
 * Return: 0, and the caller owns *ret_keys; -EINVAL. */
int jwks_parse(struct bytes document, struct jwks **ret_keys, const char **ret_message);
void jwks_free(struct jwks *keys); /* Accepts NULL. */

size_t jwks_n_usable(const struct jwks *keys);
/* Return the "kid" of the i-th usable key, or NULL if it has none. It points into `keys`. */
const char *jwks_kid(const struct jwks *keys, size_t i);
size_t jwks_n_skipped(const struct jwks *keys);
const struct jwks_skipped *jwks_skipped(const struct jwks *keys,
                                        /* Return the i-th skipped key. The result points into
                                         * `keys`. */
                                        size_t i);
/* Return true if both sets have the same usable keys in the same order. */
bool jwks_equal(const struct jwks *a, const struct jwks *b);

enum jwks_result {
    JWKS_NO_ALGORITHM = 1, /* Unsupported algorithm; see jwk.h. */
    JWKS_NO_KEY = 2,       /* No key matches; a newer set may have one. */
    JWKS_MISMATCH = 3,     /* The key with this id exists, but the signature is invalid. */
};

/* Verify a signature with every key that allows the algorithm and has either this id or no id.
 * @alg: for example "RS256".
 * @kid: NULL = any key.
 * @signature: in JWS format.
 * Return: 0, or an enum jwks_result. */
int jwks_verify(const struct jwks *keys,
                const char *alg,
                const char *kid,
                struct bytes text,
                struct bytes signature);

#endif
