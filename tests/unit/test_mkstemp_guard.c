/* Tests the detection of callers that try one name after another, as mkstemp(3) does. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fs/core/mkstemp_guard.h"

#include <stdio.h>

static bool refuse(struct mkstemp_guard *s, uint32_t thread, unsigned name)
{
    char path[32];
    (void)snprintf(path, sizeof path, "d/%u", name);
    return mkstemp_guard_count(s, thread, path);
}

static void test_ends(void **state)
{
    struct mkstemp_guard s = {0};
    (void)state;
    for (unsigned round = 0; round < 3; round++)
        for (unsigned i = 1; i <= MKSTEMP_GUARD_NAMES_MAX; i++) {
            assert_int_equal(refuse(&s, 7, i), i == MKSTEMP_GUARD_NAMES_MAX);
            assert_false(refuse(&s, 8, 1)); /* Another one waits for its lock. */
        }
}

static void test_same_names_again(void **state)
{
    struct mkstemp_guard s = {0};
    (void)state;
    for (unsigned i = 0; i < 10 * MKSTEMP_GUARD_NAMES_MAX; i++)
        assert_false(refuse(&s, 7, i % (MKSTEMP_GUARD_NAMES_MAX - 1)));
}

static void test_place_taken(void **state)
{
    struct mkstemp_guard s = {0};
    (void)state;
    for (unsigned i = 1; i < MKSTEMP_GUARD_NAMES_MAX; i++)
        assert_false(refuse(&s, 7, i));
    assert_false(refuse(&s, 7 + MKSTEMP_GUARD_THREADS, MKSTEMP_GUARD_NAMES_MAX));
    assert_false(refuse(&s, 7, MKSTEMP_GUARD_NAMES_MAX));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_ends),
        cmocka_unit_test(test_same_names_again),
        cmocka_unit_test(test_place_taken),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
