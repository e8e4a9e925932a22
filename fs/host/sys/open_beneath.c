#include "fs/host/sys/open_beneath.h"

#include "raftstore/base/buf.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/* Check that `fd` is a directory, and get the ID of its mount.  The device number would not reveal
 * a bind mount.  AT_STATX_DONT_SYNC avoids a request to a FUSE daemon or a network server.
 *
 * Return: 0 or a negative errno. */
static int mount_of_directory(int fd, uint64_t *ret_mount_id)
{
    struct statx st;
    if (statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_TYPE | STATX_MNT_ID, &st) < 0)
        return -errno;
    /* The C library emulates a rejected statx(2) without this field, and qemu-user leaves it 0. */
    if ((st.stx_mask & STATX_MNT_ID) == 0 || st.stx_mnt_id == 0)
        return -ENOSYS;
    *ret_mount_id = st.stx_mnt_id;
    if (S_ISLNK(st.stx_mode))
        return -ELOOP;
    return S_ISDIR(st.stx_mode) ? 0 : -ENOTDIR;
}

/* Open one path component.  The check uses the new descriptor, so a concurrent rename or mount
 * cannot bypass it.  O_DIRECTORY is omitted because it would trigger an automount.
 *
 * Return: a descriptor or a negative errno. */
static int open_component(int parent, const char *name, uint64_t mount_id)
{
    uint64_t found_id = 0;
    if (strcmp(name, "..") == 0)
        return -EXDEV;
    int fd = openat(parent, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    int r = mount_of_directory(fd, &found_id);
    if (r == 0 && found_id == mount_id)
        return fd;
    (void)close(fd);
    return r < 0 ? r : -EXDEV;
}

int open_beneath_by_walk(int root, const char *path)
{
    uint64_t mount_id = 0;
    int r = path[0] == '/' ? -EXDEV : mount_of_directory(root, &mount_id);
    if (r < 0)
        return r;
    int fd = fcntl(root, F_DUPFD_CLOEXEC, 0);
    if (fd < 0)
        return -errno;
    char *copy = xstrdup(path), *rest = NULL;
    for (const char *name = strtok_r(copy, "/", &rest); name != NULL && fd >= 0;
         name = strtok_r(NULL, "/", &rest)) {
        int parent = fd;
        fd = open_component(parent, name, mount_id);
        (void)close(parent);
    }
    free(copy);
    return fd;
}

int open_beneath(int root, const char *path)
{
    struct open_how how = {
        .flags = O_PATH | O_DIRECTORY | O_CLOEXEC,
        .resolve = RESOLVE_NO_XDEV | RESOLVE_NO_MAGICLINKS | RESOLVE_NO_SYMLINKS | RESOLVE_BENEATH,
    };
    int fd = (int)syscall(SYS_openat2, root, path[0] != '\0' ? path : ".", &how, sizeof how);
    if (fd >= 0)
        return fd;
    return errno == ENOSYS || errno == EPERM ? open_beneath_by_walk(root, path) : -errno;
}
