/* Resolve the file and directory ids in a request to current paths.
 *
 * A mount names a directory entry by the id of its parent and its last component, and an open file
 * by the file's id.  The rest of the path may be stale.  lock_step() resolves each command in the
 * step that applies it; a node also resolves requests to check access rules and to serve queries.
 * Nothing here changes the table. */
#ifndef HOLDFAST_LOCK_RESOLVE_H
#define HOLDFAST_LOCK_RESOLVE_H

#include "raftstore/base/lock_name.h"
#include "raftstore/lock/lock.h"

/* Memory for a rewritten command.  It needs no initialization. */
struct lock_resolved {
    struct lock_command command;
    char paths[LOCK_POOL_MAX][LOCK_PATH_BYTES_MAX];
};

/* Resolve the paths and tokens of a command.
 *
 * @ret_command: `c` itself, or a copy in `storage`.  Set on failure too.
 * Return: LOCK_OK, or the result of the command: LOCK_NO_PARENT if a directory is gone,
 * LOCK_NOT_FOUND if the file is, LOCK_CONFLICT or LOCK_LIMIT if a client without identities asks
 * for a hard link that it could not follow, LOCK_INVALID. */
enum lock_code lock_resolve(const struct lock_table *t,
                            const struct lock_command *c,
                            struct lock_resolved *storage,
                            const struct lock_command **ret_command);

/* The target of a query.  The members mean the same as in struct lock_command. */
struct lock_target {
    struct bytes path;
    uint64_t parent_id;
    uint64_t file_id;
    struct bytes owner;
    bool or_name; /* Look up the path if the file is gone, as with LOCK_F_OR_NAME. */
};

/* Find the current path of a target.  For a removed file this is the path of its lock, which
 * lock_path_is_removed() recognizes.
 *
 * @buffer: LOCK_PATH_BYTES_MAX bytes, into which the path may point.
 * Return: LOCK_OK, LOCK_NO_PARENT, LOCK_NOT_FOUND or LOCK_INVALID. */
enum lock_code lock_locate(const struct lock_table *t,
                           const struct lock_target *target,
                           char *buffer,
                           struct bytes *ret_path);

#endif
