/* An LRU cache of verified access tokens, which avoids a signature check for every request.
 *
 * The cache maps a token's SHA-256 to its claims and holds only valid tokens. The validity period
 * is checked at every use; the signature, issuer, audience and scope are rechecked only when the
 * keys change. Both the number of tokens and the total size of their roles are limited. Not
 * thread-safe. */
#ifndef HOLDFAST_TOOLS_GATEWAY_TOKEN_TOKEN_CACHE_H
#define HOLDFAST_TOOLS_GATEWAY_TOKEN_TOKEN_CACHE_H

#include "tools/gateway/token/jwt.h"

struct token_cache;

/* Reference-counted claims, shared by the cache and its callers. */
struct token {
    struct jwt_claims claims;
    unsigned n_refs;
};

/* Create a cache for `tokens_max` (at least 1) tokens with an average of up to 8 KiB of roles. */
struct token_cache *token_cache_new(size_t tokens_max);
void token_cache_free(struct token_cache *cache); /* Accepts NULL. */

/* Verify a token, using and filling the cache.
 * @generation: from jwks_source_generation(); a change clears the cache.
 * @rules: must be the same in every call, except for now_s.
 * @ret_token: on success, a new reference.
 * Return: as jwt_verify(). */
int token_cache_verify(struct token_cache *cache,
                       const struct jwks *keys,
                       uint64_t generation,
                       const struct jwt_rules *rules,
                       struct bytes text,
                       struct token **ret_token,
                       const char **ret_reason);

/* Look up a token in the cache without verifying a signature.
 * Return: as jwt_verify(); -ENOENT if the token is not cached. */
int token_cache_find(struct token_cache *cache,
                     uint64_t generation,
                     const struct jwt_rules *rules,
                     struct bytes text,
                     struct token **ret_token,
                     const char **ret_reason);

struct token *token_ref(struct token *token);
void token_unref(struct token *token); /* Accepts NULL. */

#endif
