/* Caches the token verification keys from a file or URL and refreshes them on a libuv loop.
 *
 * Call all functions on the loop thread. Only jwks_source_open() blocks; later fetches run in the
 * thread pool. Changes and failures are logged.
 *
 *   - The document is fetched every refresh_ms.  A valid set, even an empty one, replaces the
 *     cached set, so removed keys stop working.  An invalid response leaves the cached set in
 *     place.
 *   - Without usable keys, a URL is retried with backoff (jwks_retry.h) and a file after
 *     refetch_min_ms.
 *   - An unknown key id triggers a fetch (jwks_source_refetch()), at most once per refetch_min_ms
 *     and never during a backoff, so that forged ids cannot flood the server.
 *   - The cache fails closed: a set that was not refreshed for stale_max_ms is no longer used. */
#ifndef HOLDFAST_TOOLS_GATEWAY_TOKEN_JWKS_SOURCE_H
#define HOLDFAST_TOOLS_GATEWAY_TOKEN_JWKS_SOURCE_H

#include "raftstore/base/clock.h"
#include "tools/gateway/token/auth_waiter.h"
#include "tools/gateway/token/jwks.h"
#include "tools/gateway/token/jwks_fetch.h"

#include <stdint.h>
#include <uv.h>

struct jwks_source;

struct jwks_source_config {
    struct jwks_place place; /* Where the keys are fetched from. The strings are copied. */
    /* Enables OpenID discovery for this issuer; NULL = the URL serves keys. Copied. */
    const char *issuer;
    uint64_t refresh_ms; /* Interval between fetches; 0 = 5 min for a URL, 10 s for a file. */
    /* Minimum interval between fetches triggered by unknown keys; 0 = 10 s for a URL, 1 s for a
     * file. */
    uint64_t refetch_min_ms;
    uint64_t stale_max_ms; /* Age at which cached keys are no longer used; 0 = 24 h. */
    uint64_t timeout_ms;   /* Timeout for fetching one document; 0 = 10 s. */
    const struct clock *clock;
    /* Called from the loop after each attempt to refresh the keys; may be NULL. */
    void (*on_refresh)(void *arg);
    void *arg;
};

/* Create a source and fetch the keys once. Blocks for up to twice timeout_ms.
 *
 * A failed fetch from a URL is not an error: the source has no keys until the server responds.
 *
 * Return: 0; -EINVAL for an invalid location or an unreadable or invalid file. The caller owns
 * *ret_source or *ret_message. */
int jwks_source_open(uv_loop_t *loop,
                     const struct jwks_source_config *config,
                     struct jwks_source **ret_source,
                     char **ret_message);

/* Wake all waiters, abort a running fetch and free the source. The loop then calls `closed` once.
 */
void jwks_source_close(struct jwks_source *source, void (*closed)(void *arg), void *arg);

/* Return the current key set, valid until control returns to the loop.
 * Return: NULL if there is no usable key or the set is stale; the caller responds with 503. */
const struct jwks *jwks_source_keys(const struct jwks_source *source);

/* Append the reason why no keys are available, without secrets or a final period. */
void jwks_source_explain(const struct jwks_source *source, struct buf *out);

/* Return true if the last fetch failed, so that the cached set may be outdated. */
bool jwks_source_is_failing(const struct jwks_source *source);

/* Return the seconds until the next fetch, at least 1. */
uint64_t jwks_source_next_s(const struct jwks_source *source);

/* Return the time since the last successful fetch, or since the first attempt. */
uint64_t jwks_source_age_ns(const struct jwks_source *source);

/* Return a counter that increases whenever the usable keys change. */
uint64_t jwks_source_generation(const struct jwks_source *source);

/* For a token with an unknown key (JWT_NO_KEY), start or join a fetch if the rate limit allows.
 * Return: true if waiter->fn will be called once, for a final check of the token; false if the
 * token should be rejected now. */
bool jwks_source_refetch(struct jwks_source *source, struct auth_waiter *waiter);

/* Return true if jwks_source_refetch() would start or join a fetch. */
bool jwks_source_may_refetch(const struct jwks_source *source);

/* Fetch the keys now, regardless of intervals (SIGHUP). */
void jwks_source_reload(struct jwks_source *source);

#endif
