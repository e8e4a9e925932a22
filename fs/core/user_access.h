/* Checks a user's access against the owner, group and mode of a file, as the kernel does. */
#ifndef HOLDFAST_FS_CORE_USER_ACCESS_H
#define HOLDFAST_FS_CORE_USER_ACCESS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct relay_user {
    uid_t uid;
    gid_t gid;
    uint32_t pid;  /* 0 = outside our name space. */
    gid_t *groups; /* Owned: supplementary ones. */
    size_t n_groups;
    bool is_owner; /* May do what the mount may: root, who mounted, or, without TLS, everybody. */
};

#define RELAY_READ    4u
#define RELAY_WRITE   2u
#define RELAY_EXECUTE 1u

/* As the kernel decides it (default_permissions): all of `mask`? */
bool relay_user_may(
    const struct relay_user *u, uint32_t uid, uint32_t gid, uint32_t perm, unsigned mask);

#endif
