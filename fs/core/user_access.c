#include "fs/core/user_access.h"

static bool is_in_group(const struct access_user *u, uint32_t gid)
{
    bool found = u->gid == gid;
    for (size_t i = 0; i < u->n_groups && !found; i++)
        found = u->groups[i] == gid;
    return found;
}

bool user_access_allowed(
    const struct access_user *u, uint32_t uid, uint32_t gid, uint32_t perm, unsigned mask)
{
    unsigned shift = u->uid == uid ? 6 : is_in_group(u, gid) ? 3 : 0;
    return u->uid == 0 || (perm >> shift & mask) == mask;
}
