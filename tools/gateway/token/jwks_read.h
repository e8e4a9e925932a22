/* Loads a key set from a file or URL, following OpenID Connect discovery if needed.
 *
 * Blocking and thread-safe: call it from a worker thread or before the loop runs. */
#ifndef HOLDFAST_TOOLS_GATEWAY_TOKEN_JWKS_READ_H
#define HOLDFAST_TOOLS_GATEWAY_TOKEN_JWKS_READ_H

#include "tools/gateway/token/jwks.h"
#include "tools/gateway/token/jwks_fetch.h"

/* Fetch and parse a key set.
 * @issuer: if set, the URL may serve this issuer's OpenID configuration instead of keys.
 * @timeout_ms: for each of up to two documents.
 * @cancel: as in jwks_fetch().
 * Return: a set that the caller owns; NULL with *ret_failure set. */
struct jwks *jwks_read(const struct jwks_place *place,
                       const char *issuer,
                       uint64_t timeout_ms,
                       const atomic_bool *cancel,
                       struct jwks_failure *ret_failure);

#endif
