/* The limit on each user's blocking lock calls. */
#include "fs/flock/wait_quota.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static void test_limit_refuses_only_new_calls_of_its_user(void **state)
{
    struct wait_quota *users = NULL, *leaker = NULL;
    (void)state;
    for (unsigned i = 0; i < WAIT_QUOTA_USER_MAX; i++) {
        leaker = wait_quota_acquire(&users, 1, false);
        assert_non_null(leaker);
    }
    assert_null(wait_quota_acquire(&users, 1, false));

    struct wait_quota *other = wait_quota_acquire(&users, 2, false);
    assert_non_null(other);
    wait_quota_release(&users, other);

    assert_ptr_equal(wait_quota_acquire(&users, 1, true), leaker);
    wait_quota_release(&users, leaker);
    assert_null(wait_quota_acquire(&users, 1, false));
    wait_quota_release(&users, leaker);
    assert_ptr_equal(wait_quota_acquire(&users, 1, false), leaker);

    for (unsigned i = 0; i < WAIT_QUOTA_USER_MAX; i++)
        wait_quota_release(&users, leaker);
    assert_null(users);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_limit_refuses_only_new_calls_of_its_user),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
