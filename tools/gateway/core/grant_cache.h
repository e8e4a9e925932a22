/* What was granted through this gateway of late: a release without a token needs no read then to
 * find the hold that it means.
 *
 * A hint, no more: it is right unless the hold ended, or was renewed, by another way since.  So the
 * cluster is told to release it only if it is this owner's and untouched, and if it is not, the
 * token is asked for as without a hint.  Of two that fall on one place the later one stays. */
#ifndef HOLDFAST_TOOLS_GATEWAY_CORE_GRANT_CACHE_H
#define HOLDFAST_TOOLS_GATEWAY_CORE_GRANT_CACHE_H

#include "raftstore/base/bytes.h"

#include <stdint.h>

#define GRANTS_PLACES 8192u

struct grants {
    struct grant {
        uint64_t key; /* Of path and owner. */
        uint64_t token;
    } places[GRANTS_PLACES];
};

/* The token that this owner was granted there and has not touched since; 0 = not known.  It is
 * forgotten: whoever asks releases or renews the hold. */
uint64_t grants_take(struct grants *g, struct bytes path, struct bytes owner);

/* An acquire was answered with this token; the same one once more: the hold was renewed by it. */
void grants_add(struct grants *g, struct bytes path, struct bytes owner, uint64_t token);

#endif
