#include "tools/gateway/core/grant_cache.h"

#include <stddef.h>

/* Hash the path and the owner.  NUL is a safe separator because no path contains it. */
static uint64_t key_of(struct bytes path, struct bytes owner)
{
    uint64_t key = bytes_hash(BYTES_HASH_BEGIN, path);
    return bytes_hash(bytes_hash(key, bytes_of("", 1)), owner);
}

/* Return the cache slot for a key.  The high bits are folded in because FNV mixes its low bits
 * poorly. */
static struct grant *slot_of(struct grant_cache *g, uint64_t key)
{
    return &g->places[(key ^ key >> 32) % GRANT_CACHE_SLOTS];
}

uint64_t grant_cache_take(struct grant_cache *g, struct bytes path, struct bytes owner)
{
    uint64_t key = key_of(path, owner);
    struct grant *slot = slot_of(g, key);
    uint64_t token = slot->key == key ? slot->token : 0;
    if (token != 0)
        *slot = (struct grant){0};
    return token;
}

void grant_cache_add(struct grant_cache *g, struct bytes path, struct bytes owner, uint64_t token)
{
    uint64_t key = key_of(path, owner);
    struct grant *slot = slot_of(g, key);
    bool renewed = slot->key == key && slot->token == token;
    *slot = renewed ? (struct grant){0} : (struct grant){key, token};
}
