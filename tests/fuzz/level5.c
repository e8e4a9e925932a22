#include "tests/fuzz/level5.h"

#include "raftstore/base/random.h"

#define SLOWDOWN 200u

struct lock_command level5_raise(uint64_t seed)
{
    struct random random = {seed};
    struct lock_command c = {.op = LOCK_OP_LEVEL, .level = LOCK_LEVEL_FAIRNESS};
    if (random_below(&random, 2) == 0)
        return c;
    c.limits = lock_limits_default();
    c.limits.holds_max = 1 + random_below(&random, 8);
    c.limits.holds_per_session_max = 1 + random_below(&random, 6);
    c.limits.directories_max = random_below(&random, 4);
    c.limits.files_max = 1 + random_below(&random, 4);
    c.limits.file_bytes_max = 1 + random_below(&random, 40);
    return c;
}

/* Large values test the bounds, so they stay as they are. */
static uint64_t slow_down(uint64_t value, uint64_t bound)
{
    return value < bound / SLOWDOWN ? value * SLOWDOWN : value;
}

struct lock_command level5_vary(const struct lock_command *original)
{
    static const char *const subjects[] = {"", "", "", "alice", "bob"};
    struct lock_command c = *original;
    struct random random = {c.session_id * 1000003 + c.seq};
    c.stamp_ns = slow_down(c.stamp_ns, LOCK_STAMP_MAX);
    c.ttl_ms = slow_down(c.ttl_ms, LOCK_TTL_MS_MAX);
    c.wait_ms = slow_down(c.wait_ms, LOCK_TTL_MS_MAX);
    c.lock_delay_ms = slow_down(c.lock_delay_ms, LOCK_TTL_MS_MAX);
    c.subject = bytes_str(subjects[random_below(&random, 5)]);
    if (c.uid != UINT32_MAX)
        c.uid = random_below(&random, 4) == 0 ? 1001 : 1000;
    if (c.op == LOCK_OP_ACQUIRE && random_below(&random, c.n_paths > 1 ? 2 : 10) == 0) {
        c.flags |= LOCK_F_ANY;
        c.kind = LOCK_KIND_API;
        c.agent = c.start = 0;
        c.end = LOCK_RANGE_END;
    }
    return c;
}
