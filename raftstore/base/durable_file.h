/* Replaces small files so that a crash leaves either the old or the new contents.
 *
 * The functions block, and return 0 or a negative errno. */
#ifndef HOLDFAST_BASE_DURABLE_FILE_H
#define HOLDFAST_BASE_DURABLE_FILE_H

#include "raftstore/base/bytes.h"

#include <sys/types.h>

struct durable_file_owner {
    uid_t uid;
    gid_t gid;
};

/* Create or replace a file atomically, and sync it and its directory.  A symbolic link is followed.
 *
 * @owner: if NULL, an existing file keeps its owner and mode, and `mode` applies to a new file. */
[[nodiscard]] int durable_file_replace(const char *path,
                                       struct bytes data,
                                       mode_t mode,
                                       const struct durable_file_owner *owner);

/* Sync the directory that contains `path`, after `path` was created, renamed or removed. */
[[nodiscard]] int durable_file_sync_parent(const char *path);

#endif
