/* The holds of a lapsed session look released, and return only if no other client changed them. */
#include "tests/unit/raftstore/lock/lock_script.h"
#include "tests/unit/support/test.h"

#define SESSIONS {"open ttl=100", "ok s1 d100"}, {"open ttl=9000", "ok s2 d9000"}
#define START    {"@0 level level=8", "ok"}, SESSIONS
/* Session 1 lapses with a hold on d/a, for which the directory d was created. */
#define LAPSED_NAME                                                                                \
    START, {"s1 acquire d/a by=o1 X parents", "ok #1 | mkdir d; granted d/a o1 X#1"},              \
        {"@100 tick", "ok | lapsed s1; ended d/a o1 X#1 session_ended (others)"}
#define NAME_EVICTED "ended d/a o1 X#1 session_ended (holder); s-ended s1; rmdir d"
/* Session 1 lapses with a hold on the file that has the names a and b. */
#define LAPSED_FILE                                                                                \
    START, {"s1 write a make create in=1", "ok #1 | file a#1"},                                    \
        {"s1 link a,b file in=1 into=1", "ok | file b#1"},                                         \
        {"s1 acquire a by=o1 kind=flock S in=1 fd=1", "ok #2 | granted a o1 S#2"},                 \
        {"@100 tick", "ok | lapsed s1; ended a o1 S#2 session_ended (others)"}
#define FILE_EVICTED "ended a o1 S#2 session_ended (holder); s-ended s1"

TEST(test_hold_and_implicit_parent_vanish_and_return)
{
    SCRIPT(LAPSED_NAME, {"see d/a", "nothing"}, {"see d", "nothing"}, {"ls /", ""},
           {"ls d", "not_found"},
           {"s1 keepalive", "ok d200 | granted d/a o1 X#1 (others); resumed s1"},
           {"see d/a", "lock o1 X#1"}, {"ls /", " d"});
}

TEST(test_names_above_and_below_are_free)
{
    SCRIPT(LAPSED_NAME, {"s2 acquire d by=o2 X", "ok #2 | " NAME_EVICTED "; granted d o2 X#2"});
    SCRIPT(LAPSED_NAME, {"s2 acquire d/a/b by=o2 X parents",
                         "ok #2 | " NAME_EVICTED "; mkdir d; mkdir d/a; granted d/a/b o2 X#2"});
}

TEST(test_change_through_any_name_ends_the_session)
{
    SCRIPT(LAPSED_FILE, {"s2 write b text=x in=1", "ok #1 | " FILE_EVICTED "; file b#1"});
    SCRIPT(LAPSED_FILE, {"s2 write b perm=0 in=1", "ok #1 | " FILE_EVICTED "; file b#1"});
    SCRIPT(LAPSED_FILE, {"s2 remove b unlocked in=1", "ok | " FILE_EVICTED "; removed b#1"});
    SCRIPT(LAPSED_FILE, {"s2 link b,c file in=1 into=1", "ok | " FILE_EVICTED "; file c#1"});
    SCRIPT(LAPSED_FILE,
           {"s2 rename b,c file in=1 into=1", "ok | " FILE_EVICTED "; removed b#1; file c#1"});
}

TEST(test_write_below_a_tree_lock_ends_the_session)
{
    SCRIPT(START, {"s1 acquire .holdfast by=o1 X", "ok #1 | granted .holdfast o1 X#1"},
           {"@100 tick", "ok | lapsed s1; ended .holdfast o1 X#1 session_ended (others)"},
           {"s2 write a make",
            "ok #2 | ended .holdfast o1 X#1 session_ended (holder); s-ended s1; file a#2"});
}

TEST(test_commands_that_change_nothing_held_keep_the_session)
{
    SCRIPT(LAPSED_NAME, {"s2 acquire d/b,d/a by=o2 X any parents", "ok #2 | granted d/b o2 X#2"},
           {"ls d", " b"}, {"s2 rmdir d", "not_empty"}, {"s2 release d/a by=o2", "not_held"},
           {"s2 write c make held_token=1", "not_held"});
    SCRIPT(LAPSED_FILE, {"s2 write a make create in=1", "exists"}, {"s2 mkdir a", "exists"},
           {"s2 acquire a by=o2 kind=flock S in=1 fd=1", "ok #3 | granted a o2 S#3"});
}

TEST(test_break_finds_no_hold_and_prevents_its_return)
{
    SCRIPT(LAPSED_NAME, {"s2 break d/a token=1", "not_held | " NAME_EVICTED});
}

TEST(test_level_upgrade_hides_holds_that_lapsed_earlier)
{
    SCRIPT({"@0 level level=7", "ok"}, SESSIONS,
           {"s1 acquire a by=o1 X", "ok #1 | granted a o1 X#1"}, {"@100 tick", "ok | lapsed s1"},
           {"see a", "lock o1 X#1"}, {"s2 mkdir a/b", "not_dir"},
           {"level level=8", "ok | ended a o1 X#1 session_ended (others)"}, {"see a", "nothing"},
           {"level level=8", "ok"});
}
