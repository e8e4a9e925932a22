#include "fs/compat/core/features.h"

#include "fs/core/fs.h"
#include "raftstore/base/protocol.h"

bool cluster_lacks_files(const struct fs *fs)
{
    return client_level(fs->client) < LOCK_LEVEL_FILES && fs->had_session;
}

bool cluster_lacks_tree_locks(const struct fs *fs)
{
    return client_level(fs->client) < LOCK_LEVEL_TREES && fs->had_session;
}

bool cluster_lacks_ids(const struct fs *fs)
{
    return client_level(fs->client) < LOCK_LEVEL_IDENTITY;
}

bool cluster_known_to_lack_ids(const struct fs *fs)
{
    return cluster_lacks_ids(fs) && fs->had_session;
}

bool cluster_lacks_sticky_check(const struct fs *fs)
{
    return client_level(fs->client) < LOCK_LEVEL_LIVENESS;
}

bool cluster_lacks_overtaking(const struct fs *fs)
{
    return client_level(fs->client) < LOCK_LEVEL_FAIRNESS;
}

bool cluster_lacks_holder_names(const struct fs *fs)
{
    return client_level(fs->client) < LOCK_LEVEL_NAMES;
}

bool cluster_lacks_name_rules(const struct fs *fs)
{
    return client_level(fs->client) < LOCK_LEVEL_LIVENESS;
}

bool cluster_lacks_preconditions(const struct fs *fs)
{
    return client_level(fs->client) < LOCK_LEVEL_PRECONDITIONS;
}

bool cluster_lacks_fence_lists(const struct fs *fs)
{
    return client_level(fs->client) < LOCK_LEVEL_LIVENESS;
}

bool cluster_lacks_pins(const struct fs *fs)
{
    return client_level(fs->client) < LOCK_LEVEL_PINS;
}
