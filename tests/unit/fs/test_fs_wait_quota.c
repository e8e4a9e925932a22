/* The limit on each user's blocking lock calls. */
#include "fs/locks/flock/wait_quota.h"
#include "tests/unit/support/test.h"

TEST(test_limit_refuses_only_new_calls_of_its_user)
{
    struct wait_quota *users = NULL, *leaker = NULL;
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
