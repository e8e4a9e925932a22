/* A user's credentials, with which the lock table or a mount checks access to a file that the
 * kernel has not checked.
 *
 * Credentials are the uid followed by the user's groups, each as 4 bytes in little-endian order.
 * Empty credentials are those of root. */
#ifndef HOLDFAST_BASE_CREDENTIALS_H
#define HOLDFAST_BASE_CREDENTIALS_H

#include "raftstore/base/bytes.h"

#define CREDENTIALS_GROUPS_MAX 1024u /* A mount omits further groups. */

/* The access that an operation needs.  The numbers are part of the wire protocol. */
#define NEEDS_LOCK  1u /* Read or write permission. */
#define NEEDS_WRITE 2u
#define NEEDS_READ  4u
#define NEEDS_OWNER 8u
/* The file that the command names by id is already open, so only another file is checked. */
#define NEEDS_IF_REPLACED 16u

static inline uint32_t credentials_id(struct bytes credentials, size_t index)
{
    const uint8_t *p = (const uint8_t *)credentials.data + 4 * index;
    return p[0] | (uint32_t)p[1] << 8 | (uint32_t)p[2] << 16 | (uint32_t)p[3] << 24;
}

static inline bool credentials_have_group(struct bytes credentials, uint32_t gid)
{
    bool is_member = false;
    for (size_t i = 1; i < credentials.size / 4 && !is_member; i++)
        is_member = credentials_id(credentials, i) == gid;
    return is_member;
}

/* Return whether the user has all permission bits of `mask` (R_OK, W_OK, X_OK), as the kernel decides. */
static inline bool credentials_have_bits(
    struct bytes credentials, uint32_t uid, uint32_t gid, uint32_t perm, uint32_t mask)
{
    if (credentials.size < 4)
        return credentials.size == 0;
    bool is_owner = credentials_id(credentials, 0) == uid;
    return (perm >> (is_owner                                   ? 6
                     : credentials_have_group(credentials, gid) ? 3
                                                                : 0) &
            mask) == mask;
}

/* Return whether a file's owner, group and mode give the user the access `needs`.  The owner has
 * all access, because a descriptor that creates a file is not bound by its mode. */
static inline bool credentials_allow(
    struct bytes credentials, uint32_t uid, uint32_t gid, uint32_t perm, uint32_t needs)
{
    if (credentials.size < 4)
        return credentials.size == 0;
    if (credentials_id(credentials, 0) == uid)
        return true;
    bool is_member = credentials_have_group(credentials, gid);
    uint32_t granted = (is_member ? perm >> 3 : perm) & (NEEDS_READ | NEEDS_WRITE);
    granted |= granted != 0 ? NEEDS_LOCK : 0;
    return (needs & ~(granted | NEEDS_IF_REPLACED)) == 0;
}

#endif
