/* The compiler includes this header before each source file of the lock table for
 * test_lock_old_rules.c, so that the test can remove one rule of old_rules.h at a time. */
#ifndef HOLDFAST_TESTS_UNIT_OLD_RULES_SWITCH_H
#define HOLDFAST_TESTS_UNIT_OLD_RULES_SWITCH_H

bool old_rule_is_removed(const char *name);

#define OLD_RULE(name, until_level)                                                                \
    static inline bool name(const struct lock_table *t)                                            \
    {                                                                                              \
        return t->level < (until_level) && !old_rule_is_removed(#name);                            \
    }

#endif
