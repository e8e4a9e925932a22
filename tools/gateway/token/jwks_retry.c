#include "tools/gateway/token/jwks_retry.h"

uint64_t jwks_retry_ms(uint64_t first_ms,
                       unsigned n_failures,
                       bool has_keys,
                       uint64_t retry_after_s,
                       struct random *random)
{
    uint64_t ms = first_ms;
    uint64_t max_ms = has_keys ? JWKS_BACKOFF_MAX_MS : JWKS_BACKOFF_EMPTY_MS;
    for (unsigned i = 1; i < n_failures && ms < max_ms; i++)
        ms = ms * 2 < max_ms ? ms * 2 : max_ms;
    if (retry_after_s > JWKS_RETRY_AFTER_MAX_S)
        retry_after_s = JWKS_RETRY_AFTER_MAX_S;
    if (retry_after_s * 1000 > ms)
        ms = retry_after_s * 1000;
    uint64_t jitter_ms = ms / 2 < JWKS_JITTER_MAX_MS ? ms / 2 : JWKS_JITTER_MAX_MS;
    return ms + random_below(random, jitter_ms + 1);
}
