/* File identity in the lock table: all hard links of a file share one lock. */
#include "tests/unit/raftstore/lock/lock_script.h"
#include "tests/unit/support/test.h"

/* A link reissues the token, and the lock survives the removal of its first name. */
TEST(test_hard_links_share_one_lock)
{
    SCRIPT({"@0 level level=4", "ok"}, {"open ttl=9000", "ok s1 d9000"},
           {"open ttl=9000", "ok s2 d9000"}, {"s1 write a make create in=1", "ok #1 | file a#1"},
           {"s1 acquire a by=o1 kind=flock X in=1 fd=1", "ok #2 | granted a o1 X#2"},
           {"s2 link a,b file in=1 into=1", "ok | file b#1"},
           {"s2 acquire b by=o2 kind=flock X in=1 fd=1", "conflict holder=o1"},
           {"s2 acquire b by=api X ttl=100", "conflict holder=o1"},
           {"s2 acquire b by=old kind=flock X", "conflict"},
           {"s2 acquire b by=old kind=flock X wait=inf", "limit"},
           {"s2 remove a in=1", "ok | renamed a->b o1 X#2^3; removed a#1"},
           {"s1 release a by=o1 in=1 fd=1", "ok | ended b o1 X#2^3 released"});
}

TEST(test_tree_lock_above_any_link_covers_the_file)
{
    SCRIPT(
        {"@0 level level=4", "ok"}, {"open ttl=9000", "ok s1 d9000"},
        {"open ttl=9000", "ok s2 d9000"}, {"s1 write a make create in=1", "ok #1 | file a#1"},
        {"s1 mkdir d", "ok | mkdir d"}, {"s1 link a,d/b file in=1 into=2", "ok | file d/b#1"},
        {"s2 acquire d/.holdfast by=tree X ttl=100", "ok #2 d100 | granted d/.holdfast tree X#2"},
        {"s1 acquire a by=o1 kind=flock X in=1 fd=1 wait=inf", "queued | queued a o1 X"},
        {"s2 release d/.holdfast token=2",
         "ok | ended d/.holdfast tree X#2 released; granted a o1 X#3 s1/4"},
        {"s2 acquire d/.holdfast by=tree X ttl=100", "conflict"});
}

/* A holder by name keeps every name, unless its session has lapsed. */
TEST(test_holder_by_name_keeps_every_link)
{
    SCRIPT({"@0 level level=4", "ok"}, {"open ttl=9000", "ok s1 d9000"},
           {"open ttl=9000", "ok s2 d9000"}, {"s1 write a make create in=1", "ok #1 | file a#1"},
           {"open ttl=50", "ok s3 d50"}, {"s1 link a,b file in=1 into=1", "ok | file b#1"},
           {"s3 acquire a by=api X", "ok #2 | granted a api X#2"}, {"s1 remove b in=1", "conflict"},
           {"s1 rename b,c file in=1 into=1", "conflict"},
           {"@50 s1 remove b in=1",
            "ok | lapsed s3; ended a api X#2 session_ended; s-ended s3; removed b#1"});
}

/* The holder of the target name must not come to hold the other names too. */
TEST(test_linked_file_cannot_be_renamed_onto_a_locked_name)
{
    SCRIPT({"@0 level level=4", "ok"}, {"open ttl=9000", "ok s1 d9000"},
           {"open ttl=9000", "ok s2 d9000"}, {"s1 write a make create in=1", "ok #1 | file a#1"},
           {"s1 link a,b file in=1 into=1", "ok | file b#1"},
           {"s2 acquire c by=o2 kind=flock X", "ok #2 | granted c o2 X#2"},
           {"s1 rename b,c file in=1 into=1", "conflict"},
           {"s2 release c by=o2", "ok | ended c o2 X#2 released"},
           {"s1 rename b,c file in=1 into=1", "ok | removed b#1; file c#1"});
}

/* All linked leases end together, and waiters at different names still exclude each other. */
TEST(test_linked_leases_end_together)
{
    SCRIPT({"@0 level level=4", "ok"}, {"open ttl=9000", "ok s1 d9000"},
           {"open ttl=9000", "ok s2 d9000"},
           {"s1 acquire a by=o1 X kind=excl ttl=100 make in=1", "ok #1 d100 | granted a o1 X#1"},
           {"s1 link a,b token=1 kind=excl in=1 into=1", "ok #2 d100 | granted b o1 X#2"},
           {"s2 acquire a by=o2 X wait=inf", "queued | queued a o2 X; wanted a o1 X#1"},
           {"s2 acquire b by=o3 X wait=inf", "queued | queued b o3 X; wanted b o1 X#2"},
           {"s1 release a token=1 leave in=1", "ok | ended b o1 X#2 left released; ended a o1 X#1 "
                                               "released; file a#1; granted b o3 X#3 s2/2"},
           {"s2 release b by=o3", "ok | ended b o3 X#3 released; granted a o2 X#4 s2/1"});
}

/* Two linked leases are one file even if it has no contents. */
TEST(test_rename_between_linked_leases_keeps_both_names)
{
    SCRIPT({"@0 level level=4", "ok"}, {"open ttl=9000", "ok s1 d9000"},
           {"open ttl=9000", "ok s2 d9000"},
           {"s1 acquire a by=o1 X kind=excl ttl=100 in=1", "ok #1 d100 | granted a o1 X#1"},
           {"s1 link a,b token=1 kind=excl in=1 into=1", "ok #2 d100 | granted b o1 X#2"},
           {"s1 rename a,b file replace leave token=1 replaced=2 in=1 into=1",
            "ok | ended b o1 X#2 left released; ended a o1 X#1 released; file a#1"},
           {"ls /", " a b"});
}

TEST(test_linked_directory_lease_becomes_a_directory)
{
    SCRIPT({"@0 level level=4", "ok"}, {"open ttl=9000", "ok s1 d9000"},
           {"open ttl=9000", "ok s2 d9000"},
           {"s1 acquire a by=o1 X kind=excl ttl=100", "ok #1 d100 | granted a o1 X#1"},
           {"s1 link a,b token=1 kind=directory", "ok #2 d100 | granted b o1 X#2"},
           {"s1 release a token=1 leave",
            "ok | mkdir b; ended b o1 X#2 left released; ended a o1 X#1 released; file a#1"},
           {"see b", "dir"});
}

/* The link is a lease on the file, but its name stays when the lease expires. */
TEST(test_link_by_an_older_mount_locks_the_file)
{
    SCRIPT({"@0 level level=4", "ok"}, {"open ttl=9000", "ok s1 d9000"},
           {"open ttl=9000", "ok s2 d9000"},
           {"s1 write d/a make parents", "ok #1 | mkdir d; file d/a#1"},
           {"s2 acquire d/.holdfast by=tree X ttl=10", "ok #2 d10 | granted d/.holdfast tree X#2"},
           {"s1 link d/a,b file by=old kind=excl ttl=100", "conflict"},
           {"@10 s1 link d/a,b file by=old kind=excl ttl=100",
            "ok #3 d110 | ended d/.holdfast tree X#2 expired; granted b old X#3"},
           {"s2 acquire d/a by=o2 kind=flock X in=2 fd=1", "conflict holder=old"},
           {"@110 tick", "ok | ended b old X#3 expired"},
           {"see b", "lock file#1 0:0 0644 '' times=0,0 links=2"});
}

/* Waiters that queued under different names at an older level exclude each other. */
TEST(test_waiters_stay_exclusive_after_a_level_upgrade)
{
    SCRIPT({"@0 level level=3", "ok"}, {"open ttl=9000", "ok s1 d9000"},
           {"s1 write a make", "ok #1 | file a#1"},
           {"s1 link a,b file by=o1 kind=excl ttl=100", "ok #2 d100 | granted b o1 X#2"},
           {"s1 release b token=2 leave", "ok | ended b o1 X#2 released; file b#1"},
           {"s1 acquire a by=o1 kind=flock X", "ok #3 | granted a o1 X#3"},
           {"s1 acquire b by=o2 kind=flock X", "ok #4 | granted b o2 X#4"},
           {"s1 acquire a by=o3 kind=flock X wait=inf", "queued | queued a o3 X; wanted a o1 X#3"},
           {"level level=4", "ok"}, {"s1 release a by=o1", "ok | ended a o1 X#3 released"},
           {"s1 release b by=o2", "ok | ended b o2 X#4 released; granted a o3 X#5 s1/6"});
}

TEST(test_one_request_locks_a_file_and_a_tree_above_its_other_name)
{
    SCRIPT(
        {"@0 level level=10", "ok"}, {"open ttl=1000", "ok s1 d1000"},
        {"s1 write f make", "ok #1 | file f#1"}, {"s1 mkdir d", "ok | mkdir d"},
        {"s1 link f,d/f file in=1 into=2", "ok | file d/f#1"},
        {"s1 acquire f,d/.holdfast by=o X", "ok #2 | granted f o X#2; granted d/.holdfast o X#3"},
        {"s1 acquire d/f by=w X", "conflict holder=o"});
}
