/* Tests the detection of callers that try one name after another, as mkstemp(3) does. */

#include "fs/calls/command/mkstemp_guard.h"
#include "tests/unit/support/test.h"

#include <stdio.h>

static bool refuse(struct mkstemp_guard *s, uint32_t thread, unsigned name)
{
    char path[32];
    (void)snprintf(path, sizeof path, "d/%u", name);
    return mkstemp_guard_count(s, thread, path);
}

TEST(test_guard_triggers_at_the_name_limit)
{
    struct mkstemp_guard s = {0};
    for (unsigned round = 0; round < 3; round++)
        for (unsigned i = 1; i <= MKSTEMP_GUARD_NAMES_MAX; i++) {
            assert_int_equal(refuse(&s, 7, i), i == MKSTEMP_GUARD_NAMES_MAX);
            assert_false(refuse(&s, 8, 1)); /* Another thread retries a single name. */
        }
}

TEST(test_repeated_names_do_not_trigger_the_guard)
{
    struct mkstemp_guard s = {0};
    for (unsigned i = 0; i < 10 * MKSTEMP_GUARD_NAMES_MAX; i++)
        assert_false(refuse(&s, 7, i % (MKSTEMP_GUARD_NAMES_MAX - 1)));
}

TEST(test_slot_collision_resets_the_count)
{
    struct mkstemp_guard s = {0};
    for (unsigned i = 1; i < MKSTEMP_GUARD_NAMES_MAX; i++)
        assert_false(refuse(&s, 7, i));
    assert_false(refuse(&s, 7 + MKSTEMP_GUARD_THREADS, MKSTEMP_GUARD_NAMES_MAX));
    assert_false(refuse(&s, 7, MKSTEMP_GUARD_NAMES_MAX));
}
