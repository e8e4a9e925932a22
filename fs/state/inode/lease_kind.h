/* Applies the rules of name_kind.h to a lease of this mount. */
#ifndef HOLDFAST_FS_STATE_INODE_LEASE_KIND_H
#define HOLDFAST_FS_STATE_INODE_LEASE_KIND_H

#include "fs/state/inode/name_kind.h"
#include "fs/state/lease/lease_table.h"

static inline enum name_kind lease_kind(const struct lease *lease)
{
    if (lease->use != LEASE_UNPINNED)
        return NAME_PINNED;
    return lease->stores_text ? NAME_LOCK_FILE : NAME_LEASE;
}

/* Return true if a call on a live lease turns it into a file under its present name. */
static inline bool
lease_becomes_file(const struct options *o, const struct lease *lease, enum name_call call)
{
    return name_kind_after(o, lease_kind(lease), call, lease->at->path) == NAME_FILE;
}

#endif
