/* Recognizes file paths such as /locks/deploy. A policy matches lock names, which do not include
 * the mount point, so a rule for such a path does not cover the lock that users see there. */
#include "raftstore/auth/policy_internal.h"

#include <limits.h>
#include <mntent.h>
#include <stdio.h>

/* Counts on every host, because nodes and gateways often have no mount of their own. */
#define MOUNT_POINT_DEFAULT "/locks"

void policy_mounts_read(struct buf *out)
{
    char strings[2 * PATH_MAX];
    struct mntent entry;
    buf_add(out, MOUNT_POINT_DEFAULT, sizeof MOUNT_POINT_DEFAULT);
    FILE *table = setmntent("/proc/self/mounts", "re");
    if (table == NULL)
        return;
    while (getmntent_r(table, &entry, strings, (int)sizeof strings) != NULL)
        if (strcmp(entry.mnt_type, "fuse.holdfast") == 0)
            buf_add(out, entry.mnt_dir, strlen(entry.mnt_dir) + 1);
    (void)endmntent(table);
}

size_t policy_mounts_match(struct bytes mounts, const char *path)
{
    size_t longest = 0;
    for (size_t at = 0, size; at < mounts.size; at += size + 1) {
        const char *mount = (const char *)mounts.data + at;
        size = strlen(mount);
        if (size > longest && strncmp(path, mount, size) == 0 &&
            (path[size] == '\0' || path[size] == '/'))
            longest = size;
    }
    return longest;
}

size_t policy_mount_point_size(const char *path)
{
    struct buf mounts = BUF_INIT;
    policy_mounts_read(&mounts);
    size_t size = policy_mounts_match(buf_bytes(&mounts), path);
    buf_deinit(&mounts);
    return size;
}
