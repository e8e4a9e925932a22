/* Range checks for the fields that commands and snapshot rows have in common. */
#include "raftstore/lock/layer_index.h"

bool owner_valid(struct bytes owner)
{
    return owner.size > 0 && owner.size <= LOCK_OWNER_BYTES_MAX;
}

bool mode_valid(enum lock_mode mode)
{
    return mode == LOCK_SHARED || mode == LOCK_EXCLUSIVE;
}

bool ttl_valid(uint64_t ttl_ms)
{
    return ttl_ms >= LOCK_TTL_MS_MIN && ttl_ms <= LOCK_TTL_MS_MAX;
}

bool limit_valid(
    uint32_t limit, enum lock_mode mode, enum lock_kind kind, uint64_t start, uint64_t end)
{
    return limit == 0 || (limit <= LOCK_SEMAPHORE_MAX && mode == LOCK_EXCLUSIVE &&
                          !kind_is_posix(kind) && start == 0 && end == LOCK_RANGE_END);
}
