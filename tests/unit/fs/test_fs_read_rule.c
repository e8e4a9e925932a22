/* Tests the function that decides whether a descriptor reads a lock's report or a file's
 * contents. */
#include "fs/report/attr/read_rule.h"

#include "tests/unit/support/test.h"

static const struct options plain = {0}, files = {.files = true};
static const Hf__Hold flock_hold = {.session_bound = true}, lease = {.token = 7},
                      pinned = {.token = 7, .pinned = true};
static const Hf__File empty = {0}, text = {.size = 3}, text_of_lease = {.size = 3, .hold_token = 7};

/* Check what another process, a holder and a read-only holder read: `r` is the report, and `c` the
 * contents. */
static void check(const struct options *o, struct read_case c, const char *expected)
{
    char seen[4] = "";
    for (c.role = READ_BY_OTHER; c.role <= READ_BY_READ_ONLY_HOLDER; c.role++)
        seen[c.role] = read_rule_gives_report(o, c) ? 'r' : 'c';
    assert_string_equal(seen, expected);
}

TEST(unlocked_name_has_no_report)
{
    check(&plain, (struct read_case){0}, "ccc");
    check(&plain, (struct read_case){.file = &empty}, "ccc");
    check(&plain, (struct read_case){.is_tree_lock = true}, "ccc");
}

TEST(text_is_read_under_any_lock)
{
    check(&plain, (struct read_case){.hold = &flock_hold, .file = &text}, "ccc");
    check(&plain, (struct read_case){.hold = &lease, .file = &text_of_lease}, "ccc");
    check(&plain, (struct read_case){.hold = &pinned, .file = &text}, "ccc");
}

TEST(holder_reads_an_empty_file_as_empty)
{
    check(&plain, (struct read_case){.hold = &flock_hold, .file = &empty}, "rcc");
    check(&plain, (struct read_case){.hold = &flock_hold}, "rcr");
}

TEST(lease_without_text_reads_as_its_report)
{
    check(&plain, (struct read_case){.hold = &lease}, "rrr");
    check(&plain, (struct read_case){.hold = &lease, .file = &empty}, "rrr");
}

TEST(pinned_lock_file_reads_as_its_report)
{
    check(&plain, (struct read_case){.hold = &pinned, .file = &text_of_lease}, "rrr");
    /* A node of version 1.0.0 does not report the pin. */
    check(&plain, (struct read_case){.hold = &lease, .file = &text_of_lease, .is_pinned = true},
          "rrr");
}

TEST(files_mount_reports_only_tree_locks)
{
    check(&files, (struct read_case){.hold = &flock_hold}, "ccc");
    check(&files, (struct read_case){.hold = &pinned, .file = &text_of_lease}, "ccc");
    check(&files, (struct read_case){.hold = &flock_hold, .is_tree_lock = true}, "rrr");
    check(&plain, (struct read_case){.hold = &flock_hold, .is_tree_lock = true}, "rrr");
}
