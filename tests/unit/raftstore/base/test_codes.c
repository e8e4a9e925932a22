/* Tests the names of the protocol's numeric codes. */

#include "raftstore/base/protocol.h"
#include "tests/unit/support/test.h"

TEST(unknown_codes_have_a_name)
{
    assert_string_equal(lock_code_name(UINT32_MAX), "?");
    assert_string_equal(lock_mode_name(0), "?");
    assert_string_equal(lock_mode_name(LOCK_SHARED), "shared");
    assert_string_equal(lock_hold_mode_name(LOCK_SHARED, 0), "shared");
    assert_string_equal(lock_hold_mode_name(LOCK_EXCLUSIVE, 0), "exclusive");
    assert_string_equal(lock_hold_mode_name(LOCK_EXCLUSIVE, 3), "semaphore");
    assert_string_equal(lock_kind_name(LOCK_KIND_OFD), "ofd");
    assert_string_equal(lock_kind_name(8), "?");
}
