/* Computes the backoff after a key server fails to provide usable keys. Pure. */
#ifndef HOLDFAST_TOOLS_GATEWAY_TOKEN_JWKS_RETRY_H
#define HOLDFAST_TOOLS_GATEWAY_TOKEN_JWKS_RETRY_H

#include "raftstore/base/random.h"

#define JWKS_BACKOFF_MAX_MS 60000
/* Maximum backoff while no keys are cached; shorter because every token then fails. */
#define JWKS_BACKOFF_EMPTY_MS 20000
/* Longest Retry-After that is honored; well below the one-day lifetime of cached keys. */
#define JWKS_RETRY_AFTER_MAX_S 3600
#define JWKS_JITTER_MAX_MS     60000

/* Return the delay in milliseconds before the next fetch.
 *
 * The delay doubles with each failure, from first_ms to a maximum. Retry-After is honored up to
 * JWKS_RETRY_AFTER_MAX_S. Up to 50% jitter is added, never subtracted, to spread out gateways that
 * failed together.
 *
 * @n_failures: consecutive failures, at least 1.
 * @has_keys: cached keys are still usable.
 * @retry_after_s: the server's Retry-After; 0 = none. */
uint64_t jwks_retry_ms(uint64_t first_ms,
                       unsigned n_failures,
                       bool has_keys,
                       uint64_t retry_after_s,
                       struct random *random);

#endif
