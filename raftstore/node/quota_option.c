#include "raftstore/node/quota_option.h"

#include "raftstore/base/duration.h"
#include "raftstore/base/option_table.h"
#include "raftstore/base/protocol.h"

#include <inttypes.h>
#include <string.h>

int quota_option_parse(const char *text, struct lock_limits *quotas)
{
    uint64_t *const values[LOCK_RESOURCES] = {
        [LOCK_RESOURCE_HOLDS] = &quotas->holds_max,
        [LOCK_RESOURCE_SESSION_HOLDS] = &quotas->holds_per_session_max,
        [LOCK_RESOURCE_FILES] = &quotas->files_max,
        [LOCK_RESOURCE_FILE_BYTES] = &quotas->file_bytes_max,
        [LOCK_RESOURCE_DIRECTORIES] = &quotas->directories_max,
        [LOCK_RESOURCE_SESSIONS] = &quotas->user_sessions_max,
    };
    if (quotas->holds_max == 0)
        *quotas = lock_limits_default();
    size_t name_size = strcspn(text, "=");
    unsigned i = 0;
    while (i < LOCK_RESOURCES &&
           !bytes_equal(bytes_of(text, name_size), bytes_str(lock_resource_name(i))))
        i++;
    if (i == LOCK_RESOURCES || text[name_size] != '=')
        return option_refuse("--quota %s: expected NAME=N, where NAME is holds, session_holds, "
                             "sessions, files, file_bytes or directories",
                             text);
    uint64_t value;
    if (number_parse(bytes_str(text + name_size + 1), &value) < 0 || value == 0 ||
        value > LOCK_QUOTA_MAX)
        return option_refuse("--quota %s: the value must be a number from 1 to %" PRIu64, text,
                             LOCK_QUOTA_MAX);
    *values[i] = value;
    return -1;
}
