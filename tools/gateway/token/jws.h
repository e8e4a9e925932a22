/* Verifies a JSON Web Signature in compact form (RFC 7515) against a key set.
 *
 * Always rejected: input that is not three strict base64url parts or exceeds JWS_BYTES_MAX; a
 * header that is not a JSON object or has duplicate keys; algorithms not in jwk.h, notably "none"
 * and HMAC; extensions ("crit", "b64", "zip"); and nested tokens ("cty"). Other header fields are
 * ignored, including those that supply a key ("jwk", "jku", "x5c", "x5u"). Pure. */
#ifndef HOLDFAST_TOOLS_GATEWAY_TOKEN_JWS_H
#define HOLDFAST_TOOLS_GATEWAY_TOKEN_JWS_H

#include "raftstore/base/buf.h"
#include "raftstore/base/bytes.h"
#include "tools/gateway/token/jwks.h"

/* Maximum size of a token. Providers issue tokens of up to 12 kB (Entra ID with 200 groups), and
 * the gateway accepts 24 kB of headers. */
#define JWS_BYTES_MAX 20480
#define JWS_TOO_LONG                                                                               \
    "the token is longer than 20 KiB: configure the provider to include fewer groups or roles"

enum jws_result {
    JWS_INVALID = 1, /* Malformed, unsupported, or a bad signature. */
    JWS_NO_KEY = 2,  /* Well-formed, but the set has no key of this id and algorithm. */
};

/* Verify a JWS.
 * @text: at most JWS_BYTES_MAX bytes, without white space.
 * @ret_payload: on success, the payload is appended. It need not be JSON.
 * @ret_typ: on success, the "typ" header (the caller frees it) or NULL.
 * @ret_reason: on failure, a static error message that is safe to show to a client.
 * Return: 0, or an enum jws_result, in which case only *ret_reason is set. */
int jws_verify(const struct jwks *keys,
               struct bytes text,
               struct buf *ret_payload,
               char **ret_typ,
               const char **ret_reason);

#endif
