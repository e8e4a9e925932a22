#include "fs/locks/file/user_access.h"

#include "raftstore/base/credentials.h"

#include <endian.h>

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

static void add_id(struct buf *out, uint32_t id)
{
    uint32_t encoded = htole32(id);
    buf_add(out, &encoded, sizeof encoded);
}

void user_access_credentials(const struct access_user *u, struct buf *out)
{
    if (u->uid == 0)
        return;
    add_id(out, u->uid);
    add_id(out, u->gid);
    for (size_t i = 0; i < u->n_groups && i < CREDENTIALS_GROUPS_MAX; i++)
        add_id(out, u->groups[i]);
}
