/* Checks a user's access against the owner, group and mode of a file, as the kernel does. */
#ifndef HOLDFAST_FS_LOCKS_FILE_USER_ACCESS_H
#define HOLDFAST_FS_LOCKS_FILE_USER_ACCESS_H

#include "raftstore/base/buf.h"

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct access_user {
    uid_t uid;
    gid_t gid;
    uint32_t pid;  /* 0 if outside the daemon's PID namespace. */
    gid_t *groups; /* Supplementary groups; owned. */
    size_t n_groups;
    /* The user may do everything that the mount may do in the cluster. True for root, for the user
     * who mounted, and for every user if the nodes are reachable over plaintext TCP anyway. */
    bool is_owner;
};

#define USER_ACCESS_READ    4u
#define USER_ACCESS_WRITE   2u
#define USER_ACCESS_EXECUTE 1u

/* Return whether a file's owner, group and mode grant the user all access in `mask`, by the
 * kernel's rules for default_permissions. */
bool user_access_allowed(
    const struct access_user *u, uint32_t uid, uint32_t gid, uint32_t perm, unsigned mask);

/* Append the user's credentials (raftstore/base/credentials.h) to `out`. */
void user_access_credentials(const struct access_user *u, struct buf *out);

#endif
