/* Persistent flags of a node, stored as empty marker files in its data directory. Older versions
 * ignore these files, so they do not prevent a downgrade. */
#include "raftstore/node/node_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* fsync a directory. Return: 0, or a negative errno. */
[[nodiscard]] static int sync_directory(const char *path)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    int rv = fsync(fd) < 0 ? -errno : 0;
    (void)close(fd); /* Nothing was written, so a close error is harmless. */
    return rv;
}

bool node_mark_is_set(const struct node *n, const char *name)
{
    char *path = xasprintf("%s/%s", n->data, name);
    bool set = access(path, F_OK) == 0;
    free(path);
    return set;
}

int node_mark_set(const struct node *n, const char *name, bool on)
{
    char *path = xasprintf("%s/%s", n->data, name);
    int fd = on ? open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600) : unlink(path);
    int rv = fd < 0 && (on || errno != ENOENT) ? -errno : 0;
    if (on && fd >= 0)
        (void)close(fd); /* The marker has no content. */
    free(path);
    return rv == 0 ? sync_directory(n->data) : rv;
}
