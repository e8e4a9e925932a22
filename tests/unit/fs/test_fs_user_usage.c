/* The limits on what a mount's daemon keeps for each user. */
#include "fs/host/sys/user_usage.h"
#include "raftstore/base/buf.h"
#include "tests/unit/support/test.h"

#include <stdlib.h>

static void
check_count(enum user_object object, unsigned limit, enum user_object other, uint64_t memory_bytes)
{
    struct user_usages all = {.memory_bytes = memory_bytes};
    struct user_charge *charges = xcalloc(limit, sizeof charges[0]);
    for (unsigned i = 0; i < limit; i++) {
        assert_true(user_usage_admits(&all, 1, object));
        user_charge_begin(&charges[i], &all, 1, object);
    }
    assert_false(user_usage_admits(&all, 1, object));
    assert_true(user_usage_admits(&all, 2, object));
    assert_true(user_usage_admits(&all, 1, other));
    for (unsigned i = 0; i < limit; i++) {
        user_charge_end(&charges[i]);
        assert_true(user_usage_admits(&all, 1, object));
    }
    assert_null(all.by_uid);
    free(charges);
}

TEST(test_open_files_and_leases_have_separate_limits)
{
    check_count(USER_OBJECT_OPEN, USER_OPEN_MAX, USER_OBJECT_LEASE, 0);
    check_count(USER_OBJECT_LEASE, USER_LEASES_MAX, USER_OBJECT_OPEN, 1 << 30);
}

TEST(test_limits_shrink_with_the_memory)
{
    struct user_usages all = {.memory_bytes = 256 << 20};
    struct user_charge c = {};
    check_count(USER_OBJECT_OPEN, USER_OPEN_MAX / 4, USER_OBJECT_LEASE, all.memory_bytes);
    check_count(USER_OBJECT_LEASE, USER_LEASES_MAX / 4, USER_OBJECT_OPEN, all.memory_bytes);
    user_charge_begin(&c, &all, 1, USER_OBJECT_BUFFER);
    assert_true(user_charge_fits(&c, USER_BYTES_MAX / 4));
    assert_false(user_charge_fits(&c, USER_BYTES_MAX / 4 + 1));
    user_charge_end(&c);
}

TEST(test_full_user_may_still_use_small_buffers_and_shrink_large_ones)
{
    struct user_usages all = {};
    struct user_charge large = {}, small = {};
    user_charge_begin(&large, &all, 1, USER_OBJECT_BUFFER);
    user_charge_begin(&small, &all, 1, USER_OBJECT_OPEN);
    assert_true(user_charge_fits(&large, USER_BYTES_MAX));
    assert_false(user_charge_fits(&large, USER_BYTES_MAX + 1));
    user_charge_set(&large, 2 * USER_BYTES_MAX); /* A restart restores any amount. */
    assert_true(user_charge_fits(&large, 2 * USER_BYTES_MAX - 1));
    assert_true(user_charge_fits(&small, USER_FREE_BYTES));
    assert_false(user_charge_fits(&small, USER_FREE_BYTES + 1));
    user_charge_begin(&large, &all, 2, USER_OBJECT_BUFFER);
    assert_int_equal(large.user->bytes, 2 * USER_BYTES_MAX);
    assert_true(user_charge_fits(&small, USER_BYTES_MAX));
    user_charge_end(&large);
    user_charge_end(&small);
    assert_null(all.by_uid);
}
