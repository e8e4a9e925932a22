#include "fs/state/inode/path.h"

#include "raftstore/base/buf.h"
#include "raftstore/base/lock_name.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* Validate a lock name.  `trees` also accepts the name of a tree lock.
 * Return: 0, or a negative errno. */
static int check(const char *path, bool trees)
{
    if (trees && lock_name_is_tree(bytes_str(path)))
        return 0;
    switch (lock_name_check(bytes_str(path))) {
    case LOCK_NAME_FINE:
        return 0;
    case LOCK_NAME_COMPONENT_RESERVED:
        return -EPERM;
    case LOCK_NAME_TOO_LONG:
    case LOCK_NAME_TOO_DEEP:
    case LOCK_NAME_COMPONENT_TOO_LONG:
        return -ENAMETOOLONG;
    default:
        return -EINVAL;
    }
}

static int join(const char *parent, const char *name, bool trees, char **ret_path)
{
    int r = strchr(name, '/') == NULL ? check(name, trees) : -EINVAL;
    if (r < 0)
        return r;
    size_t before = strlen(parent), size = strlen(name) + 1;
    char *path = xmalloc(before + 1 + size), *at = path;
    if (before > 0) {
        memcpy(path, parent, before);
        path[before] = '/';
        at += before + 1;
    }
    memcpy(at, name, size);
    r = check(path, trees);
    if (r < 0) {
        free(path);
        return r;
    }
    *ret_path = path;
    return 0;
}

int path_join(const char *parent, const char *name, char **ret_path)
{
    return join(parent, name, /* trees= */ false, ret_path);
}

int path_join_any(const char *parent, const char *name, char **ret_path)
{
    return join(parent, name, /* trees= */ true, ret_path);
}

bool path_names_lock(const char *name)
{
    static const char *const suffixes[] = {".lock", ".lck"};
    size_t size = strlen(name);
    for (size_t i = 0; i < sizeof suffixes / sizeof suffixes[0]; i++) {
        size_t n = strlen(suffixes[i]);
        if (size > n && memcmp(name + size - n, suffixes[i], n) == 0)
            return true;
    }
    return false;
}

const char *path_name(const char *path)
{
    const char *slash = strrchr(path, '/');
    return slash != NULL ? slash + 1 : path;
}
