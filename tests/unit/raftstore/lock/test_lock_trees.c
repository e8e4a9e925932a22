/* The lock table, as scripts: tree locks, which lock all that is below a directory. */
#include "tests/unit/raftstore/lock/lock_script.h"
#include "tests/unit/support/test.h"

/* The conflict applies in both directions and at any depth, but not outside the tree. */
TEST(test_tree_lock_conflicts_with_locks_below_it)
{
    SCRIPT(
        {"@0 level level=3", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
        {"s1 acquire d/.holdfast by=o1 X parents", "ok #1 | mkdir d; granted d/.holdfast o1 X#1"},
        {"s1 acquire d/a by=o2 X", "conflict holder=o1 at=d/.holdfast"},
        {"s1 acquire d/e/f/a by=o2 S parents", "conflict holder=o1 at=d/.holdfast"},
        {"s1 acquire d/e/.holdfast by=o2 S parents", "conflict holder=o1 at=d/.holdfast"},
        {"s1 acquire .holdfast by=o2 S", "conflict holder=o1 at=d/.holdfast"},
        {"s1 acquire e by=o2 X", "ok #2 | granted e o2 X#2"},
        {"s1 acquire d-a by=o2 X", "ok #3 | granted d-a o2 X#3"},
        {"s1 acquire d/a by=o1 X", "ok #4 | granted d/a o1 X#4"},
        {"s1 release d/.holdfast by=o1", "ok | ended d/.holdfast o1 X#1 released"},
        {"s1 acquire d/.holdfast by=o2 X", "conflict holder=o1 at=d/a"},
        {"s1 acquire d/.holdfast by=o1 X", "conflict holder=o1 at=d/a"},
        {"s1 acquire d/b by=o2 X", "ok #5 | granted d/b o2 X#5"}, {"see d/.holdfast", "nothing"});
}

TEST(test_shared_tree_lock_allows_shared_locks)
{
    SCRIPT({"@0 level level=3", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"s1 acquire d/a by=o1 S parents", "ok #1 | mkdir d; granted d/a o1 S#1"},
           {"s1 acquire d/.holdfast by=o2 X", "conflict holder=o1 at=d/a"},
           {"s1 acquire d/.holdfast by=o2 S", "ok #2 | granted d/.holdfast o2 S#2"},
           {"s1 acquire d/b by=o3 X", "conflict holder=o2 at=d/.holdfast"},
           {"s1 acquire d/b by=o3 S", "ok #3 | granted d/b o3 S#3"},
           {"s1 convert d/a by=o1 X", "conflict holder=o2 at=d/.holdfast"},
           {"s1 convert d/.holdfast by=o2 X", "conflict holder=o1 at=d/a"},
           {"s1 release d/a by=o1", "ok | ended d/a o1 S#1 released"},
           {"s1 release d/b by=o3", "ok | ended d/b o3 S#3 released"},
           {"s1 convert d/.holdfast by=o2 X", "ok #4 | converted d/.holdfast o2 X#4"});
}

TEST(test_tree_waiters_and_path_waiters_share_one_order)
{
    SCRIPT(
        {"@0 level level=3", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
        {"s1 acquire d/a by=o1 X parents", "ok #1 | mkdir d; granted d/a o1 X#1"},
        {"s1 acquire d/a by=o2 X wait=inf", "queued | queued d/a o2 X; wanted d/a o1 X#1"},
        {"s1 acquire d/.holdfast by=o3 X wait=inf", "queued | queued d/.holdfast o3 X"},
        {"s1 acquire d/b by=o4 X", "conflict"},
        {"s1 acquire d/b by=o4 X wait=inf", "queued | queued d/b o4 X"},
        {"s1 acquire d/c by=o5 X wait=inf", "queued | queued d/c o5 X"},
        {"s1 release d/a by=o1", "ok | ended d/a o1 X#1 released; granted d/a o2 X#2 s1/2"},
        {"s1 release d/a by=o2", "ok | ended d/a o2 X#2 released; granted d/.holdfast o3 X#3 s1/3"},
        {"s1 release d/.holdfast by=o3", "ok | ended d/.holdfast o3 X#3 released; granted d/b o4 "
                                         "X#4 s1/5; granted d/c o5 X#5 s1/6"});
}

/* Otherwise the holder and the tree waiter would deadlock.  Other owners do not overtake. */
TEST(test_holder_inside_a_tree_overtakes_the_tree_waiter)
{
    SCRIPT({"@0 level level=3", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"s1 acquire d/a by=o1 X parents pid=7", "ok #1 | mkdir d; granted d/a o1 X#1"},
           {"s1 acquire d/.holdfast by=o2 X wait=inf", "queued | queued d/.holdfast o2 X"},
           {"s1 acquire d/b by=o3 X", "conflict"},
           {"s1 acquire d/b by=o4 X pid=7", "ok #2 | granted d/b o4 X#2"},
           {"s1 acquire d/c by=o5 X pid=8", "conflict"},
           {"s1 release d/a by=o1", "ok | ended d/a o1 X#1 released"},
           {"s1 release d/b by=o4",
            "ok | ended d/b o4 X#2 released; granted d/.holdfast o2 X#3 s1/2"});
}

/* A script requests its second lock from another process, possibly in another session, so the
 * request names the first lock. */
TEST(test_nested_request_names_its_outer_lock)
{
    SCRIPT({"@0 level level=3", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 open ttl=9000", "ok s2 d9000"},
           {"s1 acquire d/a by=o1 X parents", "ok #1 | mkdir d; granted d/a o1 X#1"},
           {"s1 acquire e by=o1 X", "ok #2 | granted e o1 X#2"},
           {"s1 acquire d/.holdfast by=o2 X wait=inf", "queued | queued d/.holdfast o2 X"},
           {"s2 acquire d/b by=o3 X token=2", "conflict"},
           {"s2 acquire d/b by=o3 X token=9", "conflict"},
           {"s2 acquire d/b by=o3 X token=1 wait=inf", "ok #3 | granted d/b o3 X#3"});
}

TEST(test_deadlock_with_tree_locks_is_detected)
{
    SCRIPT({"@0 level level=3", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"s1 acquire d/a by=o1 X parents agent=1", "ok #1 | mkdir d; granted d/a o1 X#1"},
           {"s1 acquire e/.holdfast by=o2 X parents agent=2",
            "ok #2 | mkdir e; granted e/.holdfast o2 X#2"},
           {"s1 acquire d/.holdfast by=o2 X agent=2 wait=inf", "queued | queued d/.holdfast o2 X"},
           {"s1 acquire e/x by=o1 X agent=1 wait=inf", "deadlock"},
           {"s1 acquire d/.holdfast by=o1 X agent=1 wait=inf", "deadlock"});
}

TEST(test_lock_delay_applies_to_overlapping_locks)
{
    SCRIPT({"@0 level level=3", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 s1 acquire d/a by=o1 X parents ttl=10 delay=20",
            "ok #1 d10 | mkdir d; granted d/a o1 X#1"},
           {"@10 tick", "ok | ended d/a o1 X#1 expired"},
           {"@11 s1 acquire d/.holdfast by=o2 S", "delayed"},
           {"@11 s1 acquire d/.holdfast by=o2 X wait=inf ttl=10 delay=20",
            "queued | queued d/.holdfast o2 X"},
           {"@30 tick", "ok | delay-over d/a; granted d/.holdfast o2 X#2 s1/3"},
           {"@40 tick", "ok | ended d/.holdfast o2 X#2 expired"},
           {"@41 s1 acquire d/a by=o3 X", "delayed"},
           {"@60 tick", "ok | delay-over d/.holdfast; rmdir d"},
           {"@61 s1 acquire d/a by=o3 X", "no_parent"});
}

TEST(test_lapsed_holds_yield_to_overlapping_requests)
{
    SCRIPT({"@0 level level=3", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 open ttl=50", "ok s2 d50"}, {"@0 open ttl=50", "ok s3 d50"},
           {"@0 s2 acquire d/a by=o1 S parents", "ok #1 | mkdir d; granted d/a o1 S#1"},
           {"@0 s3 acquire e/.holdfast by=o2 S parents",
            "ok #2 | mkdir e; granted e/.holdfast o2 S#2"},
           {"@50 tick", "ok | lapsed s2; lapsed s3"},
           {"@51 s1 acquire d/.holdfast by=o3 X parents",
            "ok #3 | ended d/a o1 S#1 session_ended; s-ended s2; rmdir d; mkdir d; granted "
            "d/.holdfast o3 X#3"},
           {"@52 s1 acquire e/a by=o3 X parents",
            "ok #4 | ended e/.holdfast o2 S#2 session_ended; "
            "s-ended s3; rmdir e; mkdir e; granted e/a o3 X#4"});
}

TEST(test_locks_move_within_but_not_into_a_locked_tree)
{
    SCRIPT(
        {"@0 level level=3", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
        {"s1 acquire d/.holdfast by=o1 X parents", "ok #1 | mkdir d; granted d/.holdfast o1 X#1"},
        {"s1 acquire a by=o2 X ttl=5000", "ok #2 d5000 | granted a o2 X#2"},
        {"s1 link a,d/a by=o2", "exists"}, {"s1 rename a,d/a by=o2", "exists"},
        {"s1 mkdir e", "ok | mkdir e"},
        {"s1 acquire e/x by=o2 X ttl=5000", "ok #3 d5000 | granted e/x o2 X#3"},
        {"s1 rename e,d/e file", "conflict"},
        {"s1 release d/.holdfast by=o1", "ok | ended d/.holdfast o1 X#1 released; rmdir d"},
        {"s1 rename e,d/e file parents",
         "ok | mkdir d; renamed e/x->d/e/x o2 X#3; rmdir e; mkdir d/e"},
        {"s1 acquire d/.holdfast by=o1 X", "conflict holder=o2 at=d/e/x"},
        {"s1 rename d/e/x,d/x by=o2", "ok #3 d5000 | renamed d/e/x->d/x o2 X#3"},
        {"s1 release d/x by=o2", "ok | ended d/x o2 X#3 released"},
        {"s1 acquire d/.holdfast by=o1 X", "ok #4 | granted d/.holdfast o1 X#4"});
}

TEST(test_invalid_tree_requests_are_rejected)
{
    SCRIPT(
        {"@0 open ttl=9000", "ok s1 d9000"}, {"s1 acquire d/.holdfast by=o1 X parents", "invalid"},
        {"@0 level level=3", "ok"}, {"s1 acquire d/.holdfast/a by=o1 X parents", "invalid"},
        {"s1 acquire d/.holdfast by=o1 X parents range=0-5", "invalid"},
        {"s1 acquire d/.holdfast by=o1 X parents limit=2", "invalid"},
        {"s1 acquire d/.holdfast by=o1 X parents kind=posix", "invalid"},
        {"s1 acquire d/.holdfast by=o1 X parents kind=mkdir", "invalid"},
        {"s1 acquire d/a,d/.holdfast by=o1 X parents", "invalid"},
        {"s1 acquire d/e/.holdfast,d/.holdfast by=o1 X parents", "invalid"},
        {"s1 mkdir d/.holdfast parents", "invalid"},
        {"s1 write d/.holdfast text=x make parents", "invalid"},
        {"s1 acquire d/.holdfast,e/.holdfast by=o1 X parents ttl=900",
         "ok #1 d900 | mkdir d; mkdir e; granted d/.holdfast o1 X#1; granted e/.holdfast o1 X#2"},
        {"s1 rename d/.holdfast,f by=o1", "invalid"}, {"s1 link x,f token=1 anywhere", "invalid"},
        {"s1 release d/.holdfast by=o1 range=0-5", "invalid"},
        {"s1 break d/.holdfast token=1", "ok | ended d/.holdfast o1 X#1 broken; rmdir d"});
}
