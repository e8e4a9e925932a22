/* The recorded logs detect the removal of each rule in raftstore/lock/old_rules.h.
 *
 * This program links a build of the lock table in which one predicate can be forced to false, its
 * value at level 10 (old_rules_switch.h).  The list of rules comes from old_rules.h itself, so a
 * rule that no log exercises fails the test. */
#include <stdlib.h>
#include <string.h>

#include "raftstore/lock/table.h"
#include "tests/unit/raftstore/lock/old_log.h"
#include "tests/unit/raftstore/lock/old_rules_switch.h"
#include "tests/unit/support/test.h"

#undef OLD_RULE
#define OLD_RULE(name, until_level) {#name, (until_level) - 1},

static const struct {
    const char *name;
    unsigned last_level;
} rules[] = {
#include "raftstore/lock/old_rules.h"
};

#define N_RULES (sizeof rules / sizeof rules[0])

static const char *removed_rule;

bool old_rule_is_removed(const char *name)
{
    return removed_rule != nullptr && strcmp(name, removed_rule) == 0;
}

static bool replays_without(const char *rule, unsigned level)
{
    removed_rule = rule;
    char *log = old_log_read(OLD_LOGS, level);
    char *replayed = old_log_replay(log, /* snapshots= */ false);
    bool is_same = strcmp(log, replayed) == 0;
    free(log);
    free(replayed);
    return is_same;
}

/* Otherwise any difference of this build would count as a detection. */
TEST(test_logs_replay_with_all_rules)
{
    for (unsigned level = 0; level <= rules[N_RULES - 1].last_level; level++)
        assert_true(replays_without(nullptr, level));
}

TEST(test_log_of_its_last_level_fails_without_each_rule)
{
    unsigned n_undetected = 0;
    for (size_t i = 0; i < N_RULES; i++) {
        if (replays_without(rules[i].name, rules[i].last_level)) {
            print_error("level-%u.txt does not depend on %s(); add commands that do, and run "
                        "old_logs/record\n",
                        rules[i].last_level, rules[i].name);
            n_undetected++;
        }
    }
    assert_int_equal(n_undetected, 0);
}
