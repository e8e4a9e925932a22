#include "fs/host/config/wait_spec.h"

#include "raftstore/base/duration.h"
#include "raftstore/base/lock_name.h"
#include "raftstore/base/protocol.h"

#include <string.h>
#include <sys/param.h>

/* If `*at` starts with `key`, consume that and the value after it. */
static bool take(const char **at, const char *key, struct bytes *ret_value)
{
    size_t n = strlen(key);
    if (strncmp(*at, key, n) != 0)
        return false;
    *ret_value = bytes_of(*at + n, strcspn(*at + n, ",/"));
    *at += n + ret_value->size;
    return true;
}

bool wait_spec_parse(const char *path, struct wait_spec *ret)
{
    struct bytes value;
    uint64_t ms = WAIT_FOREVER_MS, limit = 0;
    if (!take(&path, LOCK_WAIT_PREFIX, &value) ||
        (!bytes_equal(value, bytes_str("forever")) && duration_parse(value, true, &ms) < 0))
        return false;
    bool is_shared = take(&path, ",shared", &value);
    if (is_shared && value.size > 0)
        return false;
    bool has_limit = !is_shared && take(&path, ",limit=", &value);
    if (has_limit && (number_parse(value, &limit) < 0 || limit == 0 || limit > LOCK_SEMAPHORE_MAX))
        return false;
    *ret = (struct wait_spec){MIN(ms, WAIT_FOREVER_MS), (uint32_t)limit, is_shared};
    return *path == '\0' || *path == '/';
}
