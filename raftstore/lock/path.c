/* Helpers of the lock table: path parsing, deadline arithmetic and result code names. */
#include "raftstore/lock/identity.h"
#include "raftstore/lock/table.h"

bool path_next(struct bytes *rest, struct bytes *ret_name)
{
    if (rest->size == 0)
        return false;
    const char *p = rest->data;
    const char *slash = memchr(p, '/', rest->size);
    size_t size = slash != NULL ? (size_t)(slash - p) : rest->size;
    *ret_name = bytes_of(p, size);
    size_t taken = slash != NULL ? size + 1 : size;
    *rest = bytes_of(p + taken, rest->size - taken);
    return true;
}

bool lock_path_valid(struct bytes path)
{
    return lock_name_check(path) == LOCK_NAME_FINE;
}

bool path_valid(const struct lock_table *t, struct bytes path)
{
    return lock_path_valid(path) || (table_has_identity(t) && removed_path_id(path) != 0) ||
           (t->level >= LOCK_LEVEL_TREES && lock_name_is_tree(path));
}

bool path_is_below(struct bytes path, struct bytes ancestor)
{
    return path.size > ancestor.size && ((const char *)path.data)[ancestor.size] == '/' &&
           memcmp(path.data, ancestor.data, ancestor.size) == 0;
}

uint64_t time_after_ms(uint64_t from_ns, uint64_t ms)
{
    uint64_t last = LOCK_DEADLINE_NEVER - 1;
    if (from_ns >= last || ms > (last - from_ns) / LOCK_NS_PER_MS)
        return last;
    return from_ns + ms * LOCK_NS_PER_MS;
}
