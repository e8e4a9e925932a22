#include "fs/compat/flock/lease_adoption.h"

#include "fs/compat/core/features.h"

#include <assert.h>

bool lock_owner_may_adopt(const struct handle *h, enum lock_owner_kind kind)
{
    const struct lock_owner *l;
    if (handle_lease(h) == NULL || h->lease->use != LEASE_UNPINNED)
        return false;
    bool needs_adoption = cluster_lacks_files(h->fs) || h->lease->n_adopters != 0;
    if (!needs_adoption || !lease_check(h->lease))
        return false;
    FOREACH_LINKED_OWNER(l, h) {
        if (l->adopted != NULL && l->kind == kind)
            return false;
    }
    return true;
}

void lock_owner_adopt(struct lock_owner *l, struct lease *lease)
{
    assert(l->adopted == NULL);
    l->adopted = lease;
    lease->n_adopters++;
    lease_ref(lease);
}
