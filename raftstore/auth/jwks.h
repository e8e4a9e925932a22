/* A set of public keys (JWKS, RFC 7517) that signatures of tokens are checked with.
 *
 * Pure: parses and computes; reads no file, no clock, no socket.  A set doesn't change once made;
 * it may be read by several threads.
 *
 * What a key may do is in jwk.h.  Keys of unknown kinds, for other uses ("use":"enc", "key_ops"
 * without "verify", "alg":"RSA-OAEP"), secrets ("oct"), and damaged or weak ones (RSA below 2048
 * bits, points off the curve) are left out, as RFC 7517 section 5 says; jwks_skipped() tells why.
 * A document that publishes a private key is refused as a whole: whoever read it can sign. */
#ifndef HOLDFAST_AUTH_JWKS_H
#define HOLDFAST_AUTH_JWKS_H

#include "raftstore/base/bytes.h"

#include <stdbool.h>
#include <stddef.h>

#define JWKS_BYTES_MAX (256 * 1024) /* A longer document is refused. */
#define JWKS_KEYS_MAX  64           /* As is one with more keys. */

struct jwks;

/* A key that is not used. */
struct jwks_skipped {
    char *name;         /* Its "kid", as the document has it; "number 3" (from 1) if it has none. */
    const char *reason; /* "an RSA key needs 2048 bits or more"; valid for ever. */
    bool encrypts;      /* It says so itself: many servers publish such a key beside the others. */
};

/* Parse a document: {"keys": [...]}; members that we don't know are ignored (RFC 7517 says so),
 * repeated ones refused.  A set without a usable key is a set: it lets nobody in.
 *
 * @ret_message: on failure, what is wrong, in words that stay valid for ever.
 * Return: 0, *ret_keys is the caller's; -EINVAL. */
int jwks_parse(struct bytes document, struct jwks **ret_keys, const char **ret_message);
void jwks_free(struct jwks *keys); /* NULL is fine. */

size_t jwks_n_usable(const struct jwks *keys);
size_t jwks_n_skipped(const struct jwks *keys);
const struct jwks_skipped *jwks_skipped(const struct jwks *keys,
                                        size_t i);           /* As long as the set. */
bool jwks_equal(const struct jwks *a, const struct jwks *b); /* The same usable keys, in order. */

enum jwks_result {
    JWKS_NO_ALGORITHM = 1, /* It is none that is ever taken: see jwk.h. */
    JWKS_NO_KEY = 2,       /* None of the keys that were tried; a newer set may have it. */
    JWKS_MISMATCH = 3,     /* The key of this id is there, and it did not sign this. */
};

/* Is this a signature by one of the keys?
 *
 * Tried are the keys of the algorithm that have this id or none at all.
 *
 * @alg:       "RS256", say.
 * @kid:       NULL = by any key.
 * @signature: as JWS has it.
 * Return: 0, or an enum jwks_result. */
int jwks_verify(const struct jwks *keys,
                const char *alg,
                const char *kid,
                struct bytes text,
                struct bytes signature);

#endif
