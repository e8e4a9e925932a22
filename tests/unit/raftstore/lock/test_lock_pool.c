/* Pools in the lock table, and owner names that two users share. */
#include "tests/unit/raftstore/lock/lock_script.h"
#include "tests/unit/support/test.h"

/* Locks are tried in order, and a repeated request by an owner gets the same lock. */
TEST(test_owner_gets_one_lock_of_a_pool)
{
    SCRIPT({"@0 level level=5", "ok"}, {"open ttl=900000 host=a", "ok s1 d900000"},
           {"open ttl=900000 host=b", "ok s2 d900000"},
           {"s1 acquire a,b,c by=o1 X ttl=900 any", "ok #1 d900 | granted a o1 X#1"},
           {"s1 acquire a,b,c by=o2 X ttl=500 any", "ok #2 d500 index=1 | granted b o2 X#2"},
           {"s2 acquire c,b,a by=o2 X ttl=500 any", "ok #2 d500 index=1 | renewed b o2 X#2"},
           {"s1 acquire a,b,c by=o2 X ttl=500 any seq=2", "ok #2 d500 index=1 again@0"},
           {"s1 acquire a,b by=o3 X ttl=500 any", "conflict holder=o2 index=1"},
           {"s1 acquire a,b by=o3 X ttl=500 any seq=3", "conflict holder=o2 index=1 again@0"});
}

/* Two waiting requests of one owner get one lock when all become free at once. */
TEST(test_queued_retry_gets_the_same_lock)
{
    SCRIPT(
        {"@0 level level=5", "ok"}, {"open ttl=900000 host=a", "ok s1 d900000"},
        {"open ttl=900000 host=b", "ok s2 d900000"},
        {"s1 acquire p/.holdfast by=other X ttl=100 parents",
         "ok #1 d100 | mkdir p; granted p/.holdfast other X#1"},
        {"s1 acquire p/a,p/b by=me X ttl=900 any wait=inf",
         "queued index=1 | queued p/a me X; queued p/b me X"},
        {"s2 acquire p/b,p/a by=me X ttl=900 any wait=inf",
         "queued index=1 | queued p/b me X; queued p/a me X"},
        {"s2 acquire p/a,p/b by=next X ttl=900 any wait=inf",
         "queued index=1 | queued p/a next X; queued p/b next X"},
        {"@100 tick",
         "ok | ended p/.holdfast other X#1 expired; refused p/b me X canceled; granted p/a me X#2 "
         "s1/2; refused p/b me X canceled; renewed p/a me X#2; granted p/a me X#2 s2/1; refused "
         "p/a next X canceled; granted p/b next X#3 s2/2"},
        {"s2 acquire p/b,p/a by=me X ttl=900 any wait=inf seq=1", "ok #2 d1000 index=1 again@100"});
}

/* A retry must not take a lock that the waiting first attempt is not queued on. */
TEST(test_retry_with_an_extra_path_waits_for_the_same_lock)
{
    SCRIPT({"@0 level level=5", "ok"}, {"open ttl=900000 host=a", "ok s1 d900000"},
           {"s1 acquire a by=other X", "ok #1 | granted a other X#1"},
           {"s1 acquire a by=me X any wait=inf", "queued | queued a me X; wanted a other X#1"},
           {"s1 acquire d,a by=me X any wait=inf", "queued index=1 | queued a me X"},
           {"s1 release a by=other",
            "ok | ended a other X#1 released; granted a me X#2 s1/2; granted a me X#2 s1/3"});
}

/* A directory fails the request unless a free lock precedes it.  A repeated name is harmless. */
TEST(test_pool_fails_on_a_directory_or_invalid_path)
{
    SCRIPT(
        {"@0 level level=5", "ok"}, {"open ttl=900000 host=a", "ok s1 d900000"},
        {"open ttl=900000 host=b", "ok s2 d900000"}, {"s1 mkdir d", "ok | mkdir d"},
        {"s1 acquire d,a by=o1 X any", "is_dir"},
        {"s1 acquire a,d by=o1 X any", "ok #1 | granted a o1 X#1"},
        {"s1 acquire a,d by=o2 X any wait=inf", "is_dir index=1"},
        {"s1 acquire a,a by=o2 X any wait=inf", "queued index=1 | queued a o2 X; wanted a o1 X#1"},
        {"s1 release a by=o1", "ok | ended a o1 X#1 released; granted a o2 X#2 s1/5"},
        {"s1 acquire a,a by=o2 X any wait=inf seq=5", "ok #2 again@0"},
        {"s1 acquire b,c/../d by=o3 X any", "invalid"},
        {"s1 acquire b,c by=o3 X any kind=flock", "invalid"});
}

/* Below level 5 the flag is refused instead of acquiring every lock. */
TEST(test_pool_is_rejected_below_level_5)
{
    SCRIPT({"@0 level level=4", "ok"}, {"open ttl=9000", "ok s1 d9000"},
           {"s1 acquire a,b by=o1 X any", "invalid"});
}

/* A second uid is refused on the lock, in a tree and in the queue. */
TEST(test_same_owner_two_users)
{
    SCRIPT(
        {"@0 level level=5", "ok"}, {"open ttl=900000 host=a", "ok s1 d900000"},
        {"open ttl=900000 host=b", "ok s2 d900000"},
        {"s1 acquire a by=backup X ttl=900 uid=1 pid=10", "ok #1 d900 | granted a backup X#1"},
        {"s2 acquire a by=backup X ttl=900 uid=2 pid=20", "not_owner"},
        {"s2 acquire a by=backup X ttl=900 uid=1 pid=30", "ok #1 d900 | renewed a backup X#1"},
        {"s1 acquire d/.holdfast by=backup X ttl=900 uid=1 pid=10 parents",
         "ok #2 d900 | mkdir d; granted d/.holdfast backup X#2"},
        {"s2 acquire d/job by=backup X ttl=900 uid=2 pid=20", "not_owner"},
        {"s1 acquire b by=other X ttl=100", "ok #3 d100 | granted b other X#3"},
        {"s1 acquire b by=backup X ttl=900 uid=1 pid=10 wait=inf",
         "queued | queued b backup X; wanted b other X#3"},
        {"s2 acquire b by=backup X ttl=900 uid=2 pid=20 wait=inf", "queued | queued b backup X"},
        {"@100 tick",
         "ok | ended b other X#3 expired; granted b backup X#4 s1/4; refused b backup X not_owner"},
        {"s1 acquire c by=gateway X ttl=900 uid=1", "ok #5 d1000 | granted c gateway X#5"},
        {"s2 acquire c by=gateway X ttl=900 uid=2", "ok #5 d1000 | renewed c gateway X#5"});
}

/* The result must not depend on which of the owner's holds comes first. */
TEST(test_owner_with_holds_of_two_users)
{
    SCRIPT({"@0 level level=5", "ok"}, {"open ttl=900000 host=a", "ok s1 d900000"},
           {"s1 acquire a by=o S range=0-9 uid=1 pid=10", "ok #1 | granted a o S#1[0-9]"},
           {"s1 acquire a by=o S range=20-29 uid=2 pid=20 kind=posix",
            "ok #2 | granted a o S#2[20-29]"},
           {"s1 acquire a by=o X uid=1 pid=10", "not_owner"},
           {"s1 acquire a by=o X uid=2 pid=20", "not_owner"});
}

TEST(test_count_grants_all_or_none)
{
    SCRIPT({"@0 level level=8", "ok"}, {"open ttl=900000 host=a", "ok s1 d900000"},
           {"s1 acquire b by=h X", "ok #1 | granted b h X#1"},
           {"s1 acquire a,b,c,d by=o1 X ttl=500 any count=2",
            "ok #3 d500 tokens=2,0,3,0 | granted a o1 X#2; granted c o1 X#3"},
           {"s1 acquire d,c,b by=o2 X any count=2", "conflict holder=o1 index=1"},
           {"see d", "nothing"}, {"s1 release b by=h", "ok | ended b h X#1 released"},
           {"s1 acquire a,b,c,d by=o1 X ttl=500 any count=2 seq=2",
            "ok #3 d500 again@0 tokens=2,0,3,0"},
           {"s1 release a by=o1", "ok | ended a o1 X#2 released"},
           {"s1 acquire a,b,c,d by=o1 X ttl=500 any count=2 seq=2", "session_ended again@0"});
}

TEST(test_count_includes_the_owners_holds)
{
    SCRIPT({"@0 level level=8", "ok"}, {"open ttl=900000 host=a", "ok s1 d900000"},
           {"s1 acquire c by=o X ttl=900", "ok #1 d900 | granted c o X#1"},
           {"s1 acquire a,b,c by=o X ttl=500 any count=2",
            "ok #2 d500 tokens=2,0,1 | granted a o X#2; renewed c o X#1"},
           {"s1 acquire b,c,a by=o X ttl=700 any count=2",
            "ok #2 d700 tokens=0,1,2 | renewed c o X#1; renewed a o X#2"},
           {"s1 acquire d by=o S ttl=900", "ok #3 d900 | granted d o S#3"},
           {"s1 acquire b,d,e by=o X ttl=500 any count=2", "exists index=1"},
           {"s1 acquire b,c by=o X any count=2", "exists index=1"});
}

TEST(test_count_waiter_keeps_later_requests_off_free_locks)
{
    SCRIPT(
        {"@0 level level=8", "ok"}, {"open ttl=900000 host=a", "ok s1 d900000"},
        {"s1 acquire a,b,c by=o1 X any count=2",
         "ok #2 tokens=1,2,0 | granted a o1 X#1; granted b o1 X#2"},
        {"s1 acquire a,b,c by=o2 X any count=2 wait=inf",
         "queued | queued a o2 X; queued b o2 X; queued c o2 X; wanted a o1 X#1; wanted b o1 X#2"},
        {"s1 acquire c by=o3 X", "conflict"},
        {"s1 release b by=o1", "ok | ended b o1 X#2 released; refused a o2 X canceled; granted b "
                               "o2 X#3 s1/2; granted c o2 X#4 s1/2"},
        {"s1 acquire a,b,c by=o2 X any count=2 wait=inf seq=2", "ok #4 again@0 tokens=0,3,4"});
}

TEST(test_count_takes_one_slot_of_each_semaphore)
{
    SCRIPT({"@0 level level=8", "ok"}, {"open ttl=900000 host=a", "ok s1 d900000"},
           {"s1 acquire a,b,c by=o1 X limit=2 any count=2",
            "ok #2 tokens=1,2,0 | granted a o1 K2#1; granted b o1 K2#2"},
           {"s1 acquire b,c by=o2 X limit=2 any count=2",
            "ok #4 tokens=3,4 | granted b o2 K2#3; granted c o2 K2#4"},
           {"s1 acquire a,b,c by=o3 X limit=2 any count=2",
            "ok #6 tokens=5,0,6 | granted a o3 K2#5; granted c o3 K2#6"});
}

TEST(test_dead_count_waiter_holds_nothing_beyond_its_wait_lease)
{
    SCRIPT({"@0 level level=8", "ok"}, {"open ttl=900000 host=a", "ok s1 d900000"},
           {"s1 acquire a by=h X", "ok #1 | granted a h X#1"},
           {"s1 acquire a,b by=o X ttl=9000 any count=2 wait_id=w ticket=1 wait_ttl=400",
            "waiting s2 | queued a o X; queued b o X; wanted a h X#1"},
           {"s1 release a by=h",
            "ok | ended a h X#1 released; granted a o X#2 s2/1; granted b o X#3 s2/1"},
           {"@400 tick", "ok | ended a o X#2 expired; ended b o X#3 expired; s-ended s2"});
}

TEST(test_invalid_count_is_refused)
{
    SCRIPT({"@0 level level=8", "ok"}, {"open ttl=900000 host=a", "ok s1 d900000"},
           {"s1 acquire a,b by=o X any count=3", "invalid"},
           {"s1 acquire a,b by=o X any count=1", "invalid"},
           {"s1 acquire a,b by=o X count=2", "invalid"},
           {"s1 acquire a,a,b by=o X any count=2", "invalid"},
           {"s1 acquire d/.holdfast,d/a by=o X any count=2 parents", "invalid"},
           {"s1 acquire a,b,c,d,e,f,g,h,i,j,k,l,m,n,o,p,q by=o X any count=17", "invalid"},
           {"s1 mkdir d", "ok | mkdir d"},
           {"s1 acquire a,b,d by=o X any count=2", "is_dir index=2"});
}

TEST(test_count_is_refused_below_level_8)
{
    SCRIPT({"@0 level level=7", "ok"}, {"open ttl=900000 host=a", "ok s1 d900000"},
           {"s1 acquire a,b by=o X any count=2", "invalid"});
}

TEST(test_older_permanent_hold_does_not_starve_a_count_waiter)
{
    SCRIPT(
        {"@0 level level=8", "ok"}, {"open ttl=900000 host=a", "ok s1 d900000"},
        {"s1 acquire a,b by=h X", "ok #1 | granted a h X#1; granted b h X#2"},
        {"s1 acquire a,b,c by=two X any count=2 wait=inf",
         "queued | queued a two X; queued b two X; queued c two X; wanted a h X#1; wanted b h X#2"},
        {"@500 tick", "ok"},
        {"@2000 s1 acquire c by=one X", "ok #3 | granted c one X#3; wanted c one X#3"},
        {"@9000 s1 release b by=h", "ok | ended b h X#2 released"}, {"@9500 tick", "ok"},
        {"@20000 s1 acquire b by=next X", "conflict"},
        {"s1 release c by=one", "ok | ended c one X#3 released; refused a two X canceled; granted "
                                "b two X#4 s1/2; granted c two X#5 s1/2"});
}

TEST(test_newer_permanent_hold_does_not_starve_a_count_waiter)
{
    SCRIPT(
        {"@0 level level=8", "ok"}, {"open ttl=900000 host=a", "ok s1 d900000"},
        {"s1 acquire a,b by=h X", "ok #1 | granted a h X#1; granted b h X#2"},
        {"s1 acquire a,b,c by=two X any count=2 wait=inf",
         "queued | queued a two X; queued b two X; queued c two X; wanted a h X#1; wanted b h X#2"},
        {"@500 tick", "ok"},
        {"@2000 s1 acquire c by=one X", "ok #3 | granted c one X#3; wanted c one X#3"},
        {"@9000 s1 release a by=h", "ok | ended a h X#1 released"}, {"@9500 tick", "ok"},
        {"@20000 s1 acquire a by=next X", "conflict"},
        {"s1 release c by=one", "ok | ended c one X#3 released; refused b two X canceled; granted "
                                "a two X#4 s1/2; granted c two X#5 s1/2"});
}

TEST(test_permanent_slots_do_not_starve_a_count_waiter)
{
    SCRIPT({"@0 level level=8", "ok"}, {"open ttl=900000 host=a", "ok s1 d900000"},
           {"s1 acquire a,b by=h X limit=2", "ok #1 | granted a h K2#1; granted b h K2#2"},
           {"s1 acquire a by=o1 X limit=2", "ok #3 | granted a o1 K2#3"},
           {"s1 acquire a,b by=two X limit=2 any count=2 wait=inf",
            "queued | queued a two K2; queued b two K2; wanted a h K2#1; wanted a o1 K2#3; wanted "
            "b h K2#2"},
           {"@500 tick", "ok"},
           {"@2000 s1 acquire b by=o2 X limit=2", "ok #4 | granted b o2 K2#4; wanted b o2 K2#4"},
           {"s1 release b by=o2", "ok | ended b o2 K2#4 released"},
           {"s1 acquire b by=o3 X limit=2", "ok #5 | granted b o3 K2#5; wanted b o3 K2#5"},
           {"s1 release a by=o1", "ok | ended a o1 K2#3 released"},
           {"s1 acquire a by=o4 X limit=2", "conflict"});
}
