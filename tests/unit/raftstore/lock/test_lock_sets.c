/* Lease sets: an all-or-none ACQUIRE of several leases with LOCK_F_NO_LESS. */
#include "tests/unit/raftstore/lock/lock_script.h"
#include "tests/unit/support/test.h"

TEST(test_set_keeps_existing_leases)
{
    SCRIPT({"@0 level level=6", "ok"}, {"open ttl=9000", "ok s1 d9000"},
           {"s1 acquire b by=o1 X ttl=900", "ok #1 d900 | granted b o1 X#1"},
           {"@1 s1 acquire a,b by=o1 S ttl=10 no_less",
            "ok #2 d11 | granted a o1 S#2; renewed b o1 X#1"},
           {"s1 acquire a,b by=o1 S ttl=10 no_less seq=2", "ok #2 d11 again@1"},
           {"s1 release b token=1 untouched", "not_owner"},
           {"s1 release a token=2 untouched", "ok | ended a o1 S#2 released"},
           /* A retry must not report a later hold, because its undo would release that hold. */
           {"s1 acquire a by=o1 S ttl=10", "ok #3 d11 | granted a o1 S#3"},
           {"s1 acquire a,b by=o1 S ttl=10 no_less seq=2", "session_ended again@1"},
           {"@2 s1 acquire a,b by=o1 X ttl=50 no_less",
            "ok #4 d52 | converted a o1 X#4; renewed a o1 X#4; renewed b o1 X#1"},
           {"s1 release a token=4 untouched", "not_owner"});
}

TEST(test_set_fails_on_incompatible_holds)
{
    SCRIPT({"@0 level level=6", "ok"}, {"open ttl=9000", "ok s1 d9000"},
           {"s1 acquire b by=o1 X", "ok #1 | granted b o1 X#1"},
           {"s1 acquire a,b by=o1 X ttl=10 no_less", "exists"},
           {"s1 acquire c by=o2 X ttl=90", "ok #2 d90 | granted c o2 X#2"},
           {"s1 acquire c,d by=o1 X ttl=10 no_less wait=inf",
            "queued | queued c o1 X; queued d o1 X; wanted c o2 X#2"},
           {"s1 acquire d by=o1 X ttl=90 limit=2", "ok #3 d90 | granted d o1 K2#3"},
           {"s1 acquire a,d by=o1 X ttl=10 no_less", "exists"},
           {"s1 release c by=o2",
            "ok | ended c o2 X#2 released; refused c o1 X exists; refused d o1 X exists"},
           {"see d", "lock o1 X#3"});
}

/* Without the feature level or the flag, the command replaces the owner's holds. */
TEST(test_set_replaces_holds_without_no_less)
{
    SCRIPT({"@0 level level=5", "ok"}, {"open ttl=9000", "ok s1 d9000"},
           {"s1 acquire b by=o1 X ttl=900", "ok #1 d900 | granted b o1 X#1"},
           {"s1 acquire a,b by=o1 X ttl=10 no_less",
            "ok #2 d10 | granted a o1 X#2; ended b o1 X#1 released; granted b o1 X#3"},
           {"level level=6", "ok"},
           {"s1 acquire c,b by=o1 X ttl=10",
            "ok #4 d10 | granted c o1 X#4; ended b o1 X#3 released; granted b o1 X#5"});
}
