/* File and directory identity in the lock table, from LOCK_LEVEL_IDENTITY on.
 *
 * A lock is stored at a node of the tree.  This module keeps a file's lock at the right node:
 *
 * - A file's lock is kept at one of the file's names, its home.  Requests through any other name
 *   or through the file's id are sent there (resolve.c).
 * - Holds and waiters that follow the file move when that name is renamed or removed
 *   (file_lock.c).  All others belong to the name and stay.
 * - The lock of a file without names is kept in a hidden directory (removed.c).
 * - A hold that gets a new name gets a new fencing token (fencing.c).
 *
 * Only raftstore/lock includes this header. */
#ifndef HOLDFAST_LOCK_IDENTITY_H
#define HOLDFAST_LOCK_IDENTITY_H

#include "raftstore/lock/table.h"

/* Return true if the command names its target by file and directory ids. Older mounts, gateways and
 * the CLI use the path alone. */
static inline bool command_has_identity(const struct lock_command *c)
{
    return c->parent_id != 0;
}

#endif
