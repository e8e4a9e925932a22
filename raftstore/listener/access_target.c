/* Determine the path that the access policy checks when a request names its target by file or
 * directory id. */
#include "raftstore/listener/access.h"
#include "raftstore/lock/resolve.h"

#include <string.h>

/* Return the file id from the lock path of a removed file. The id is the last component. */
static uint64_t removed_file_id(struct bytes path)
{
    const char *end = (const char *)path.data + path.size;
    uint64_t id = 0;
    for (const char *p = (const char *)memrchr(path.data, '/', path.size) + 1; p < end; p++)
        id = id * 10 + (uint64_t)(*p - '0');
    return id;
}

struct bytes access_rule_path(const struct lock_table *table, struct bytes path, struct bytes hint)
{
    struct lock_file_view file;
    struct bytes last_path;
    if (!lock_path_is_removed(path))
        return path;
    if (lock_find_removed(table, removed_file_id(path), &file, &last_path))
        return last_path;
    return hint.size > 0 ? hint : path;
}

void access_denial_resolved(struct access_denial *denial, const struct bytes *given, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        if (bytes_equal(denial->path, given[i])) {
            denial->path = given[i];
            return;
        }
    }
    denial->is_resolved = true;
    if (denial->path.size > 0)
        memmove(denial->path_storage, denial->path.data, denial->path.size);
    denial->path.data = denial->path_storage;
}
