/* Cache of the fencing tokens recently granted through this gateway.  It saves a query when a
 * release request has no token.
 *
 * An entry is only a hint: it is stale if the hold has since ended or been renewed by another
 * route.  The release therefore succeeds only if the owner matches and the hold was not renewed or
 * reacquired (LOCK_F_UNTOUCHED); otherwise the gateway queries the token.  On a hash collision the
 * newer entry replaces the older one. */
#ifndef HOLDFAST_TOOLS_GATEWAY_CORE_GRANT_CACHE_H
#define HOLDFAST_TOOLS_GATEWAY_CORE_GRANT_CACHE_H

#include "raftstore/base/bytes.h"

#include <stdint.h>

#define GRANT_CACHE_SLOTS 8192u

struct grant_cache {
    struct grant {
        uint64_t key; /* Hash of the path and the owner. */
        uint64_t token;
    } places[GRANT_CACHE_SLOTS];
};

/* Remove and return the cached fencing token for this path and owner, or return 0 if there is none.
 * The entry is removed because the caller is about to release or renew the hold. */
uint64_t grant_cache_take(struct grant_cache *g, struct bytes path, struct bytes owner);

/* Cache the fencing token that an acquire returned.  If the same token is already cached, the
 * acquire renewed the hold.  The entry is then removed, because a cached token can release only a
 * hold that was never renewed. */
void grant_cache_add(struct grant_cache *g, struct bytes path, struct bytes owner, uint64_t token);

#endif
