#include "raftstore/base/durable_file.h"

#include "raftstore/base/buf.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

int durable_file_sync_parent(const char *path)
{
    char *copy = xstrdup(path);
    int fd = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    /* EINVAL means that the file system cannot sync directories. */
    int rv = fd < 0 || (fsync(fd) < 0 && errno != EINVAL) ? -errno : 0;
    if (fd >= 0)
        (void)close(fd);
    free(copy);
    return rv;
}

static int fill(int fd, struct bytes data, mode_t mode, const struct durable_file_owner *owner)
{
    struct stat st;
    errno = ENOSPC; /* A short write sets no errno. */
    if (write(fd, data.data, data.size) != (ssize_t)data.size || fstat(fd, &st) < 0)
        return -errno;
    /* The sandbox of the join server denies even a chown that changes nothing. */
    if (owner != NULL && (owner->uid != st.st_uid || owner->gid != st.st_gid) &&
        fchown(fd, owner->uid, owner->gid) < 0)
        return -errno;
    return fchmod(fd, mode & 0777) < 0 || fsync(fd) < 0 ? -errno : 0;
}

int durable_file_replace(const char *path,
                         struct bytes data,
                         mode_t mode,
                         const struct durable_file_owner *owner)
{
    struct durable_file_owner old;
    struct stat st;
    if (owner == NULL && stat(path, &st) == 0) {
        old = (struct durable_file_owner){st.st_uid, st.st_gid};
        owner = &old;
        mode = st.st_mode;
    }
    char *resolved = realpath(path, NULL);
    const char *target = resolved != NULL ? resolved : path;
    char *temporary = xasprintf("%s.XXXXXX", target);
    int fd = mkostemp(temporary, O_CLOEXEC);
    int rv = fd < 0 ? -errno : fill(fd, data, mode, owner);
    if (rv == 0 && rename(temporary, target) < 0)
        rv = -errno;
    if (fd >= 0)
        (void)close(fd); /* fsync() has reported any write error. */
    if (fd >= 0 && rv < 0)
        (void)unlink(temporary);
    if (rv == 0)
        rv = durable_file_sync_parent(target);
    free(temporary);
    free(resolved);
    return rv;
}
