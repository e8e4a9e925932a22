/* Overtaking in the lock table: a place in a queue never causes a deadlock. */
#include "tests/unit/raftstore/lock/lock_script.h"
#include "tests/unit/support/test.h"

TEST(test_queue_order_is_kept_while_holders_progress)
{
    SCRIPT({"@0 level level=5", "ok"}, {"open ttl=900000 host=a", "ok s1 d900000"},
           {"open ttl=900000 host=b", "ok s2 d900000"},
           {"s1 acquire f by=r1 S", "ok #1 | granted f r1 S#1"},
           {"s2 acquire f by=w X wait=inf", "queued | queued f w X; wanted f r1 S#1"},
           {"s1 acquire f by=r2 S wait=inf", "queued | queued f r2 S"}, {"@500 tick", "ok"},
           {"@1999 s1 acquire f by=r3 S", "conflict"},
           {"s1 release f by=r1",
            "ok | ended f r1 S#1 released; granted f w X#2 s2/1; wanted f w X#2"},
           {"@9000 tick", "ok"},
           {"s2 release f by=w", "ok | ended f w X#2 released; granted f r2 S#3 s1/2"});
}

/* A waiter yields to queued requests and to later ones until its blocker ends. */
TEST(test_waiter_yields_to_nested_shared_requests)
{
    SCRIPT({"@0 level level=5", "ok"}, {"open ttl=900000 host=a", "ok s1 d900000"},
           {"open ttl=900000 host=b", "ok s2 d900000"},
           {"s1 acquire f by=outer S", "ok #1 | granted f outer S#1"},
           {"s2 acquire f by=w X wait=inf", "queued | queued f w X; wanted f outer S#1"},
           {"s1 acquire f by=inner S wait=inf", "queued | queued f inner S"}, {"@500 tick", "ok"},
           {"@2000 tick", "ok | granted f inner S#2 s1/2; wanted f inner S#2"},
           {"s1 release f by=inner", "ok | ended f inner S#2 released"},
           {"s1 acquire f by=inner2 S", "ok #3 | granted f inner2 S#3; wanted f inner2 S#3"},
           {"s1 release f by=outer", "ok | ended f outer S#1 released"},
           {"s1 acquire f by=late S", "conflict"},
           {"s1 release f by=inner2", "ok | ended f inner2 S#3 released; granted f w X#4 s2/1"});
}

/* After each time that it has yielded, a waiter keeps its place twice as long.  The second yield
 * lasts for at least 1.5 s. */
TEST(test_patience_doubles)
{
    SCRIPT({"@0 level level=5", "ok"}, {"open ttl=900000 host=a", "ok s1 d900000"},
           {"open ttl=900000 host=b", "ok s2 d900000"},
           {"s1 acquire f by=r1 S", "ok #1 | granted f r1 S#1"},
           {"s2 acquire f by=w X wait=inf", "queued | queued f w X; wanted f r1 S#1"},
           {"@500 tick", "ok"},
           {"@2000 s1 acquire f by=r2 S", "ok #2 | granted f r2 S#2; wanted f r2 S#2"},
           {"s1 release f by=r1", "ok | ended f r1 S#1 released"},
           {"@2500 s1 acquire f by=r3 S wait=inf", "queued | queued f r3 S"}, {"@5000 tick", "ok"},
           {"@5500 tick", "ok | granted f r3 S#3 s1/4; wanted f r3 S#3"},
           {"s1 release f by=r2", "ok | ended f r2 S#2 released"},
           {"@6999 s1 acquire f by=r4 S", "ok #4 | granted f r4 S#4; wanted f r4 S#4"},
           {"s1 release f by=r4", "ok | ended f r4 S#4 released"},
           {"@7000 s1 acquire f by=r5 S wait=inf", "queued | queued f r5 S"}, {"@7500 tick", "ok"},
           {"@12999 tick", "ok"},
           {"s1 release f by=r3",
            "ok | ended f r3 S#3 released; granted f w X#5 s2/1; wanted f w X#5"});
}

/* A waiter regains its place as soon as its blocker stops conflicting with it. */
TEST(test_waiter_stops_yielding_when_its_blocker_shrinks)
{
    SCRIPT({"@0 level level=5", "ok"}, {"open ttl=900000 host=a", "ok s1 d900000"},
           {"s1 acquire f by=r1 S kind=posix range=0-9", "ok #1 | granted f r1 S#1[0-9]"},
           {"s1 acquire f by=r2 S kind=posix range=5-9", "ok #2 | granted f r2 S#2[5-9]"},
           {"s1 acquire f by=w X kind=posix range=5-9 wait=inf",
            "queued | queued f w X[5-9]; wanted f r1 S#1[0-9]; wanted f r2 S#2[5-9]"},
           {"@500 tick", "ok"}, {"@2000 tick", "ok"},
           {"s1 release f by=r1 kind=posix range=5-9", "ok | ended f r1 S#1[5-9] released"},
           {"s1 acquire f by=late S kind=posix range=5-9", "conflict"});
}

/* Two jobs with a deadlock-free lock order complete although each tree has a waiter. */
TEST(test_two_tree_waiters_cause_no_deadlock)
{
    SCRIPT({"@0 level level=5", "ok"}, {"open ttl=900000 host=a", "ok s1 d900000"},
           {"open ttl=900000 host=b", "ok s2 d900000"},
           {"s1 acquire db/1 by=a1 X parents", "ok #1 | mkdir db; granted db/1 a1 X#1"},
           {"s2 acquire web/2 by=b1 X parents", "ok #2 | mkdir web; granted web/2 b1 X#2"},
           {"s1 acquire db/.holdfast by=t1 X wait=inf", "queued | queued db/.holdfast t1 X"},
           {"s2 acquire web/.holdfast by=t2 X wait=inf", "queued | queued web/.holdfast t2 X"},
           {"s1 acquire web/1 by=a2 X wait=inf", "queued | queued web/1 a2 X"},
           {"s2 acquire db/2 by=b2 X wait=inf", "queued | queued db/2 b2 X"}, {"@500 tick", "ok"},
           {"@2000 tick", "ok | granted web/1 a2 X#3 s1/3; granted db/2 b2 X#4 s2/3"});
}

/* A request that waits for several locks yields a free one to the job that blocks it. */
TEST(test_multi_path_waiter_yields_a_free_lock)
{
    SCRIPT({"@0 level level=5", "ok"}, {"open ttl=900000 host=a", "ok s1 d900000"},
           {"open ttl=900000 host=b", "ok s2 d900000"},
           {"s1 acquire a by=outer X", "ok #1 | granted a outer X#1"},
           {"s2 acquire a,b by=w X wait=inf",
            "queued | queued a w X; queued b w X; wanted a outer X#1"},
           {"s1 acquire b by=inner X wait=inf", "queued | queued b inner X"}, {"@500 tick", "ok"},
           {"@2000 tick", "ok | granted b inner X#2 s1/2; wanted b inner X#2"});
}

/* A waiter with a smaller limit yields a free slot to a job that already holds a slot. */
TEST(test_semaphore_waiter_yields_a_free_slot)
{
    SCRIPT({"@0 level level=5", "ok"}, {"open ttl=900000 host=a", "ok s1 d900000"},
           {"open ttl=900000 host=b", "ok s2 d900000"},
           {"s1 acquire f by=outer X limit=3", "ok #1 | granted f outer K3#1"},
           {"s2 acquire f by=w X limit=1 wait=inf", "queued | queued f w K1; wanted f outer K3#1"},
           {"s1 acquire f by=inner X limit=3 wait=inf", "queued | queued f inner K3"},
           {"@500 tick", "ok"},
           {"@2000 tick", "ok | granted f inner K3#2 s1/2; wanted f inner K3#2"});
}

/* The blocker may hold a file of the tree under a name outside it. */
TEST(test_blocker_is_found_through_a_hard_link)
{
    SCRIPT({"@0 level level=5", "ok"}, {"open ttl=900000 host=a", "ok s1 d900000"},
           {"open ttl=900000 host=b", "ok s2 d900000"},
           {"s1 write a make create in=1", "ok #1 | file a#1"}, {"s1 mkdir d", "ok | mkdir d"},
           {"s1 link a,d/b file in=1 into=2", "ok | file d/b#1"},
           {"s1 acquire a by=outer kind=flock X in=1 fd=1", "ok #2 | granted a outer X#2"},
           {"s2 acquire d/.holdfast by=tree X wait=inf", "queued | queued d/.holdfast tree X"},
           {"s1 acquire d/c by=inner X wait=inf", "queued | queued d/c inner X"},
           {"@500 tick", "ok"}, {"@2000 tick", "ok | granted d/c inner X#3 s1/5"},
           {"@2500 s1 acquire d/e by=late X", "conflict"});
}

/* Only holds close a cycle: a queue position never causes EDEADLK. */
TEST(test_queue_position_is_not_reported_as_deadlock)
{
    SCRIPT({"@0 level level=5", "ok"}, {"open ttl=900000 host=a", "ok s1 d900000"},
           {"open ttl=900000 host=b", "ok s2 d900000"},
           {"s1 acquire a by=p1 X kind=posix agent=1", "ok #1 | granted a p1 X#1"},
           {"s2 acquire b by=p2 S kind=posix agent=2", "ok #2 | granted b p2 S#2"},
           {"s2 acquire b by=p3 X kind=posix agent=3 wait=inf",
            "queued | queued b p3 X; wanted b p2 S#2"},
           {"s2 acquire a by=p2 X kind=posix agent=2 wait=inf",
            "queued | queued a p2 X; wanted a p1 X#1"},
           {"s1 acquire b by=p1 S kind=posix agent=1 wait=inf", "queued | queued b p1 S"},
           {"@500 tick", "ok"}, {"@2000 tick", "ok | granted b p1 S#3 s1/2; wanted b p1 S#3"},
           {"s1 acquire b by=p1 X kind=posix agent=1 wait=inf", "deadlock"});
}

/* An empty directory blocks no tree lock, but a lock directory does. */
TEST(test_provisional_directory_does_not_block_a_tree_lock)
{
    SCRIPT({"@0 level level=4", "ok"}, {"open ttl=900000", "ok s1 d900000"},
           {"s1 acquire d/web by=shell X kind=directory ttl=9000 parents",
            "ok #1 d9000 | mkdir d; granted d/web shell X#1"},
           {"s1 acquire d/.holdfast by=tree X wait=inf", "queued | queued d/.holdfast tree X"},
           {"level level=5", "ok | granted d/.holdfast tree X#2 s1/2"},
           {"s1 link d/web,d/job token=1 kind=excl", "exists"},
           {"s1 release d/.holdfast by=tree", "ok | ended d/.holdfast tree X#2 released"},
           {"s1 acquire d/job.lock by=shell X kind=mkdir ttl=9000",
            "ok #3 d9000 | granted d/job.lock shell X#3"},
           {"s1 acquire d/.holdfast by=tree X", "conflict holder=shell at=d/job.lock"});
}

/* The whole life of the blocking hold counts, although the writer arrives near its end. A job of
 * 120 s raises the patience to 384 s, after which a nested request still gets through. */
TEST(test_patience_covers_hold_age)
{
    SCRIPT({"@0 level level=7", "ok"}, {"open ttl=900000", "ok s1 d900000"},
           {"s1 acquire f by=r1 S", "ok #1 | granted f r1 S#1"},
           {"@117000 s1 acquire f by=w X wait=inf", "queued | queued f w X; wanted f r1 S#1"},
           {"@117500 tick", "ok"},
           {"@119000 s1 acquire f by=r2 S", "ok #2 | granted f r2 S#2; wanted f r2 S#2"},
           {"@120000 s1 release f by=r1", "ok | ended f r1 S#1 released"},
           {"@120500 s1 acquire f by=inner S wait=inf", "queued | queued f inner S"},
           {"@504000 tick", "ok"},
           {"@504500 tick", "ok | granted f inner S#3 s1/5; wanted f inner S#3"});
}

TEST(test_hold_age_is_ignored_at_level_6)
{
    SCRIPT({"@0 level level=6", "ok"}, {"open ttl=900000", "ok s1 d900000"},
           {"s1 acquire f by=r1 S", "ok #1 | granted f r1 S#1"},
           {"s1 acquire f by=w X wait=inf", "queued | queued f w X; wanted f r1 S#1"},
           {"@500 tick", "ok"},
           {"@2000 s1 acquire f by=r2 S", "ok #2 | granted f r2 S#2; wanted f r2 S#2"},
           {"@120000 s1 release f by=r1", "ok | ended f r1 S#1 released"}, {"@120500 tick", "ok"},
           {"@123500 s1 acquire f by=r3 S", "ok #3 | granted f r3 S#3; wanted f r3 S#3"});
}

/* A hold of 11 days raises the patience only to 98,304 s. */
TEST(test_patience_from_age_is_limited)
{
    SCRIPT({"@0 level level=7", "ok"}, {"open ttl=2000000000", "ok s1 d2000000000"},
           {"s1 acquire f by=r1 S", "ok #1 | granted f r1 S#1"},
           {"s1 acquire f by=w X wait=inf", "queued | queued f w X; wanted f r1 S#1"},
           {"@500 tick", "ok"},
           {"@2000 s1 acquire f by=r2 S", "ok #2 | granted f r2 S#2; wanted f r2 S#2"},
           {"@1000000000 s1 release f by=r1", "ok | ended f r1 S#1 released"},
           {"@1000000500 tick", "ok"}, {"@1098304000 s1 acquire f by=r3 S", "conflict"},
           {"@1098304500 s1 acquire f by=r3 S", "ok #3 | granted f r3 S#3; wanted f r3 S#3"});
}

TEST(test_tree_waiter_yields_to_oldest_hold)
{
    SCRIPT({"@0 level level=7", "ok"}, {"open ttl=900000", "ok s1 d900000"},
           {"s1 acquire b by=old X", "ok #1 | granted b old X#1"},
           {"@50000 s1 acquire a by=new X", "ok #2 | granted a new X#2"},
           {"s1 acquire .holdfast by=w X wait=inf", "queued | queued .holdfast w X"},
           {"@50500 tick", "ok"}, {"@52000 tick", "ok"},
           {"@60000 s1 release b by=old", "ok | ended b old X#1 released"}, {"@60500 tick", "ok"},
           {"@110000 s1 acquire b by=late X", "conflict"});
}

TEST(test_waiter_for_whole_pool_yields_to_oldest_hold)
{
    SCRIPT({"@0 level level=7", "ok"}, {"open ttl=900000", "ok s1 d900000"},
           {"s1 acquire b by=old X", "ok #1 | granted b old X#1"},
           {"@50000 s1 acquire a by=new X", "ok #2 | granted a new X#2"},
           {"s1 acquire a,b by=w X wait=inf",
            "queued | queued a w X; queued b w X; wanted a new X#2; wanted b old X#1"},
           {"@50500 tick", "ok"}, {"@52000 tick", "ok"},
           {"@60000 s1 release b by=old", "ok | ended b old X#1 released"}, {"@60500 tick", "ok"},
           {"@110000 s1 acquire b by=late X", "conflict"});
}

TEST(test_hold_on_hard_link_causes_one_yield)
{
    SCRIPT({"@0 level level=7", "ok"}, {"open ttl=900000", "ok s1 d900000"},
           {"s1 write a make create in=1", "ok #1 | file a#1"}, {"s1 mkdir d", "ok | mkdir d"},
           {"s1 link a,d/b file in=1 into=2", "ok | file d/b#1"},
           {"s1 acquire a by=outer kind=flock X in=1 fd=1", "ok #2 | granted a outer X#2"},
           {"s1 acquire d/.holdfast by=tree X wait=inf", "queued | queued d/.holdfast tree X"},
           {"@500 tick", "ok"}, {"@2000 tick", "ok"},
           {"@50000 s1 acquire d/c by=first X", "ok #3 | granted d/c first X#3"},
           {"@60000 s1 release a by=outer", "ok | ended a outer X#2 released"},
           {"@60500 tick", "ok"}, {"@110000 s1 acquire d/e by=second X", "conflict"});
}
