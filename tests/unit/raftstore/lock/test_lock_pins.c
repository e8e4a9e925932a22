/* A pinned lease does not become a file, and a creator's lock can become a lease (feature level 9). */
#include "tests/unit/raftstore/lock/lock_script.h"
#include "tests/unit/support/test.h"

#define LEASE(level)                                                                               \
    {"@0 level level=" #level, "ok"}, {"open ttl=9000", "ok s1 d9000"},                            \
        {"open ttl=9000", "ok s2 d9000"},                                                          \
        {"s1 acquire a by=o1 X kind=excl ttl=100 in=1", "ok #1 d100 | granted a o1 X#1"}
#define RENEWED   "ok #1 d100 | renewed a o1 X#1"
#define LOCK      "s1 acquire a by=f1 S kind=flock in=1 token=1 leave unpinned"
#define LOCKED    "ok #2 | ended a o1 X#1 released; file a#1; granted a f1 S#2"
#define REINSTATE "acquire a by=o2 X kind=excl ttl=100 in=1 pin held_by=f1"

TEST(test_pinned_lease_refuses_a_lock_and_a_mode)
{
    SCRIPT(LEASE(9), {"s1 renew a token=1 pin", RENEWED}, {LOCK, "exists"},
           {"s1 write a token=1 perm=438 in=1 leave unpinned", "exists"});
}

TEST(test_renewal_by_another_session_pins_from_level_9)
{
    SCRIPT(LEASE(9), {"s2 renew a token=1", RENEWED}, {LOCK, "exists"});
    SCRIPT(LEASE(8), {"s2 renew a token=1", RENEWED}, {"level level=9", "ok"}, {LOCK, LOCKED});
}

TEST(test_touch_and_automatic_renewal_do_not_pin)
{
    SCRIPT(LEASE(9), {"s1 renew a token=1", RENEWED}, {"s2 renew a token=1 same_time", RENEWED},
           {LOCK, LOCKED});
}

TEST(test_reinstated_lease_precedes_waiters_and_removes_its_file)
{
    SCRIPT(LEASE(9), {LOCK, LOCKED},
           {"s2 acquire a by=f2 X kind=flock wait=inf", "queued | queued a f2 X; wanted a f1 S#2"},
           {"s1 " REINSTATE,
            "ok #3 d100 | ended a f1 S#2 released; granted a o2 X#3; wanted a o2 X#3"},
           {"@100 tick", "ok | ended a o2 X#3 expired; removed a#1; granted a f2 X#4 s2/1"},
           {"see a", "lock f2 X#4"});
}

TEST(test_reinstatement_needs_the_only_hold_and_name)
{
    SCRIPT(LEASE(9), {"s1 " REINSTATE, "not_held"}, {LOCK, LOCKED}, {"s2 " REINSTATE, "conflict"},
           {"s1 " REINSTATE " wait=5", "invalid"},
           {"s2 acquire a by=f2 S kind=flock", "ok #3 | granted a f2 S#3"},
           {"s1 " REINSTATE, "conflict"}, {"s2 release a by=f2", "ok | ended a f2 S#3 released"},
           {"s1 link a,b file in=1 into=1", "ok | file b#1"}, {"s1 " REINSTATE, "exists"});
}

TEST(test_shared_tree_lock_prevents_a_reinstatement)
{
    SCRIPT(LEASE(9), {LOCK, LOCKED},
           {"s2 acquire .holdfast by=t S", "ok #3 | granted .holdfast t S#3"},
           {"s1 " REINSTATE, "conflict"});
}

#define DELAYED_LEASE                                                                              \
    {"@0 level level=11", "ok"}, {"open ttl=9000", "ok s1 d9000"},                                 \
        {"open ttl=9000", "ok s2 d9000"},                                                          \
        {"s1 acquire a by=o1 X kind=excl ttl=100 delay=500 in=1", "ok #1 d100 | granted a o1 X#1"}

TEST(test_pinned_lease_can_lose_its_lock_delay)
{
    SCRIPT(DELAYED_LEASE, {"s1 renew a token=1 pin", RENEWED},
           {"@50 s1 convert a token=1 X now", "ok #1 d100"},
           {"@99 s2 acquire a by=w X", "conflict holder=o1"},
           {"@101 s2 acquire a by=w X", "ok #2 | ended a o1 X#1 expired; granted a w X#2"});
}

TEST(test_lock_file_and_kept_lease_keep_their_lock_delay)
{
    SCRIPT(DELAYED_LEASE, {"s2 convert a token=1 X now", "in_use"});
    SCRIPT(DELAYED_LEASE, {"s1 renew a token=1 pin handover=keep", RENEWED},
           {"s2 convert a token=1 X now", "in_use"});
}
