/* A log of each feature level below 10 replays to the results and rows that 1.0.0 computed, before
 * and after the level rises to 10.
 *
 * The commands in old_logs/ were written to exercise each rule of raftstore/lock/old_rules.h.  Some
 * use a later feature, which the leader would have rejected, to reach the table's own check.  The
 * output was recorded by old_logs/record, which links old_log.c with the decoder and the lock table
 * of 1.0.0 (commit 7c7c1413).  Never edit that output: a difference means that stored data would
 * open with other contents. */
#include <stdlib.h>
#include <string.h>

#include "tests/unit/raftstore/lock/old_log.h"
#include "tests/unit/support/test.h"

#define N_OLD_LEVELS 10

static void replay_all(bool snapshots)
{
    for (unsigned level = 0; level < N_OLD_LEVELS; level++) {
        char *log = old_log_read(OLD_LOGS, level), *replayed = old_log_replay(log, snapshots);
        const char *want = log, *got = replayed;
        for (unsigned line = 1; *want != '\0' || *got != '\0'; line++) {
            size_t n = strcspn(want, "\n");
            if (strncmp(want, got, n + 1) != 0)
                fail_msg("level-%u.txt:%u\n  want: %.*s\n  got:  %.*s", level, line, (int)n, want,
                         (int)strcspn(got, "\n"), got);
            want += n + 1;
            got += n + 1;
        }
        assert_non_null(strstr(log, "\n    table level=10 "));
        free(log);
        free(replayed);
    }
}

TEST(test_logs_replay_as_recorded)
{
    replay_all(/* snapshots= */ false);
}

TEST(test_logs_replay_as_recorded_from_a_snapshot_at_any_entry)
{
    replay_all(/* snapshots= */ true);
}
