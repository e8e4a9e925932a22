/* Helpers of the lock table: path parsing and deadline arithmetic. */
#include "raftstore/lock/layer_index.h"

#define ID_DIGITS_MAX 19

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
    return lock_path_valid(path) || (!old_rejects_ids(t) && removed_path_id(path) != 0) ||
           (!old_rejects_tree_locks(t) && lock_name_is_tree(path));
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

struct bytes removed_path(uint64_t file_id, char *to)
{
    const size_t prefix = sizeof LOCK_REMOVED_PATH; /* Length including the trailing slash. */
    size_t size = prefix + 1;
    for (uint64_t rest = file_id; rest >= 10; rest /= 10)
        size++;
    memcpy(to, LOCK_REMOVED_PATH "/", prefix);
    for (size_t i = size; i > prefix; file_id /= 10)
        to[--i] = (char)('0' + file_id % 10);
    return bytes_of(to, size);
}

uint64_t removed_name_id(struct bytes name)
{
    const char *digits = name.data;
    uint64_t id = 0;
    if (name.size == 0 || name.size > ID_DIGITS_MAX || digits[0] == '0')
        return 0;
    for (size_t i = 0; i < name.size; i++) {
        if (digits[i] < '0' || digits[i] > '9')
            return 0;
        id = id * 10 + (uint64_t)(digits[i] - '0');
    }
    return id;
}

uint64_t removed_path_id(struct bytes path)
{
    const size_t prefix = sizeof LOCK_REMOVED_PATH; /* Length including the trailing slash. */
    if (path.size <= prefix || memcmp(path.data, LOCK_REMOVED_PATH "/", prefix) != 0)
        return 0;
    return removed_name_id(bytes_of((const char *)path.data + prefix, path.size - prefix));
}
