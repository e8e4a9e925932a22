/* The lock table: small files. */
#include "raftstore/lock/restore.h"
#include "raftstore/lock/view.h"
#include "tests/unit/raftstore/lock/lock_script.h"
#include "tests/unit/support/test.h"

#include <stdio.h>
#include <stdlib.h>

TEST(test_write_at_an_offset_fills_the_gap_with_zeros)
{
    SCRIPT({"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"@1 s1 write a text=abc", "not_found"},
           {"@1 s1 write a text=abc make uid=1 gid=2", "ok #1 | file a#1"},
           {"see a", "lock file#1 1:2 0644 'abc' times=1,1"},
           {"@2 s1 write a text=XY at=1", "ok #1 | file a#1"},
           {"see a", "lock file#1 1:2 0644 'aXY' times=2,2"},
           {"@3 s1 write a text=Z at=5", "ok #1 | file a#1"},
           {"see a", "lock file#1 1:2 0644 'aXY..Z' times=3,3"},
           {"@4 s1 write a text=end append at=1", "ok #1 | file a#1"},
           {"see a", "lock file#1 1:2 0644 'aXY..Zend' times=4,4"},
           {"@5 s1 write a text=new cut", "ok #1 | file a#1"},
           {"see a", "lock file#1 1:2 0644 'new' times=5,5"},
           {"@6 s1 write a cut at=1", "ok #1 | file a#1"},
           {"see a", "lock file#1 1:2 0644 'n' times=6,6"},
           {"@7 s1 write a cut at=3", "ok #1 | file a#1"},
           {"see a", "lock file#1 1:2 0644 'n..' times=7,7"},
           {"@8 s1 write a at=9", "ok #1 | file a#1"},
           {"see a", "lock file#1 1:2 0644 'n..' times=7,8"},
           {"@9 s1 write a cut", "ok #1 | file a#1"},
           {"see a", "lock file#1 1:2 0644 '' times=9,9"});
}

TEST(test_attribute_change_keeps_the_mtime)
{
    SCRIPT({"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"@1 s1 write a make", "ok #1 | file a#1"},
           {"see a", "lock file#1 0:0 0644 '' times=1,1"},
           {"@2 s1 write a perm=0600", "ok #1 | file a#1"},
           {"see a", "lock file#1 0:0 0600 '' times=1,2"},
           {"@3 s1 write a uid=1 gid=2 mtime=77", "ok #1 | file a#1"},
           {"see a", "lock file#1 1:2 0600 '' times=1,3,m77"},
           {"@4 s1 write a text=x", "ok #1 | file a#1"},
           {"see a", "lock file#1 1:2 0600 'x' times=4,4"},
           {"@5 s1 write a text=y mtime=78", "ok #1 | file a#1"},
           {"see a", "lock file#1 1:2 0600 'y' times=5,5,m78"},
           {"@5 s1 write a perm=010000", "invalid"},
           {"@5 s1 rename b,c file make perm=010000", "invalid"},
           {"@5 s1 link b,c file make perm=010000 kind=excl by=o1 ttl=50", "invalid"});
}

TEST(test_file_is_addressed_by_path_or_number)
{
    SCRIPT({"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 s1 write a text=a make", "ok #1 | file a#1"},
           {"@0 s1 write a token=1 text=b", "ok #1 | file a#1"},
           {"@0 s1 write a token=2 text=c", "not_found"},
           {"@0 s1 write b token=1 text=d", "not_found"},
           {"@0 s1 write no/where token=1 text=d", "no_parent"},
           {"@0 s1 write no/where token=1 text=e anywhere", "ok #1 | file a#1"},
           {"see a", "lock file#1 0:0 0644 'e' times=0,0"},
           {"@0 s1 write b token=9 text=d anywhere make", "not_found"},
           {"@0 s1 acquire a by=o1 S kind=flock", "ok #2 | granted a o1 S#2"},
           {"@0 s1 write a token=2 text=f", "ok #1 | file a#1"},
           {"@0 s1 write a text=g", "ok #1 | file a#1"},
           {"see a", "lock o1 S#2 file#1 0:0 0644 'g' times=0,0"}, {"@0 s1 remove b", "not_found"},
           {"@0 s1 remove no/where", "not_found"}, {"@0 s1 remove a/b", "not_dir"},
           {"@0 s1 remove b token=1", "not_found"},
           {"@0 s1 remove b token=1 anywhere", "ok | removed a#1"}, {"see a", "lock o1 S#2"},
           {"@0 s1 write d/e/f make", "no_parent"},
           {"@0 s1 write d/e/f make parents", "ok #3 | mkdir d; mkdir d/e; file d/e/f#3"},
           {"@0 s1 write d/e make", "is_dir"}, {"@0 s1 remove d/e", "is_dir"},
           {"@0 s1 remove d/e/f", "ok | removed d/e/f#3; rmdir d/e; rmdir d"});
}

/* The name in the command is preferred.  Otherwise all replicas choose the same name. */
TEST(test_choice_among_hard_links_is_deterministic)
{
    SCRIPT(
        {"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
        {"@0 s1 mkdir d", "ok | mkdir d"}, {"@0 s1 write d/f make", "ok #1 | file d/f#1"},
        {"@0 s1 link d/f,z file kind=excl by=o1 ttl=50", "ok #2 d50 | granted z o1 X#2"},
        {"@0 s1 link d/f,a file kind=excl by=o1 ttl=50", "ok #3 d50 | granted a o1 X#3"},
        {"@0 s1 link z,d/a file kind=excl by=o1 ttl=50 token=2", "ok #4 d50 | granted d/a o1 X#4"},
        {"see a", "lock o1 X#3 file#1 0:0 0644 '' times=0,0 links=4 with#3"},
        {"@0 s1 release a by=o1 leave", "ok | ended a o1 X#3 released; file a#1"},
        {"@0 s1 release z by=o1 leave", "ok | ended z o1 X#2 released; file z#1"},
        {"@0 s1 release d/a by=o1 leave", "ok | ended d/a o1 X#4 released; file d/a#1"},
        {"@0 s1 remove d/a token=1 anywhere", "ok | removed d/a#1"},
        {"@0 s1 remove x token=1 anywhere", "ok | removed a#1"},
        {"@0 s1 remove x token=1 anywhere", "ok | removed z#1"},
        {"@0 s1 remove x token=1 anywhere", "ok | removed d/f#1"},
        {"@0 s1 remove x token=1 anywhere", "not_found"});
}

/* The lease holder can write the file, which is removed with the lease. */
TEST(test_lease_owns_its_file)
{
    SCRIPT({"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"@1 s1 acquire a by=o1 X ttl=50 kind=excl uid=5 perm=0600",
            "ok #1 d51 | granted a o1 X#1"},
           {"@2 s1 write a text=no", "conflict"}, {"@2 s1 write a text=no make", "conflict"},
           {"@2 s1 remove a", "not_found"}, {"@3 s1 write a text=pid token=1", "ok #1 | file a#1"},
           {"see a", "lock o1 X#1 file#1 5:0 0600 'pid' times=3,3 with#1"},
           {"@3 s1 write a text=no", "conflict"}, {"@3 s1 remove a", "not_owner"},
           {"@3 s1 remove a token=1", "not_owner"},
           {"@4 s1 renew a by=o1", "ok #1 d54 | renewed a o1 X#1"},
           {"@4 s1 rename a,b by=o1", "ok #1 d54 | renamed a->b o1 X#1"}, {"see a", "nothing"},
           {"see b", "lock o1 X#1 file#1 5:0 0600 'pid' times=3,3 with#1"},
           {"@5 s1 release b by=o1", "ok | ended b o1 X#1 released; removed b#1"},
           {"see b", "nothing"},
           {"@6 s1 acquire a by=o1 X ttl=50 kind=excl", "ok #2 d56 | granted a o1 X#2"},
           {"@6 s1 write a token=2", "ok #2 | file a#2"},
           {"@56 tick", "ok | ended a o1 X#2 expired; removed a#2"},
           {"@57 s1 acquire a by=o1 X ttl=50 kind=excl", "ok #3 d107 | granted a o1 X#3"},
           {"@57 s1 write a token=3", "ok #3 | file a#3"},
           {"@57 s1 break a token=3", "ok | ended a o1 X#3 broken; removed a#3"},
           {"@58 s1 acquire s by=o1 S ttl=50", "ok #4 d108 | granted s o1 S#4"},
           {"@58 s1 write s token=4 text=t", "ok #4 | file s#4"},
           {"@58 s1 convert s token=4 X", "ok #5 d108 | converted s o1 X#5"},
           {"see s", "lock o1 X#5 file#4 0:0 0000 't' times=58,58 with#5"},
           {"@58 s1 write s token=5 text=u", "ok #4 | file s#4"},
           {"@58 s1 write s token=4 text=v", "ok #4 | file s#4"},
           {"see s", "lock o1 X#5 file#4 0:0 0000 'v' times=58,58 with#5"},
           {"@58 s1 acquire s by=o1 X limit=2 ttl=50",
            "ok #6 d108 | ended s o1 X#5 released; removed s#4; granted s o1 K2#6"},
           {"see s", "lock o1 X#6"});
}

TEST(test_partial_lease_keeps_the_file)
{
    SCRIPT(
        {"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
        {"@0 s1 acquire a by=o1 X ttl=50 kind=posix", "ok #1 d50 | granted a o1 X#1"},
        {"@0 s1 write a token=1 text=t", "ok #1 | file a#1"},
        {"@0 s1 release a by=o1 range=5-9 kind=posix", "ok | ended a o1 X#1[5-9] released"},
        {"@0 s1 release a by=o1 range=0-7 kind=posix", "ok | ended a o1 X#1[0-4] released"},
        {"see a", "lock o1 X#1 file#1 0:0 0000 't' times=0,0 with#1"},
        {"@0 s1 release a by=o1 range=0- kind=posix",
         "ok | ended a o1 X#1[10-] released; removed a#1"},
        {"@0 s1 acquire a by=o1 X ttl=50 kind=posix", "ok #2 d50 | granted a o1 X#2"},
        {"@0 s1 release a by=o1 range=5-9 kind=posix", "ok | ended a o1 X#2[5-9] released"},
        {"@0 s1 release a by=o1 range=0-7 kind=posix leave", "ok | ended a o1 X#2[0-4] released"},
        {"see a", "lock o1 X#2"},
        {"@0 s1 release a by=o1 range=0- kind=posix leave",
         "ok | ended a o1 X#2[10-] released; file a#2"},
        {"see a", "lock file#2 0:0 0000 '' times=0,0"},
        {"@0 s1 acquire b by=o1 X ttl=50 kind=posix", "ok #3 d50 | granted b o1 X#3"},
        {"@0 s1 release b by=o1 range=5-9 kind=posix", "ok | ended b o1 X#3[5-9] released"},
        {"@0 s1 write b token=3 text=t leave",
         "ok #3 | ended b o1 X#3[0-4] released; ended b o1 X#3[10-] released; file b#3"},
        {"see b", "lock file#3 0:0 0000 't' times=0,0"});
}

TEST(test_linked_leases_share_one_file)
{
    SCRIPT({"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 s1 acquire a by=o1 X ttl=50 kind=excl", "ok #1 d50 | granted a o1 X#1"},
           {"@0 s1 link a,b by=o1 kind=excl", "ok #2 d50 | granted b o1 X#2"},
           {"@0 s1 write b token=2 text=t", "ok #1 | file b#1"},
           {"see a", "lock o1 X#1 file#1 0:0 0000 't' times=0,0 links=2 with#1"},
           {"see b", "lock o1 X#2 file#1 0:0 0000 't' times=0,0 links=2 with#2"},
           {"@0 s1 link b,c by=o1 kind=excl", "ok #3 d50 | granted c o1 X#3"},
           {"see c", "lock o1 X#3 file#1 0:0 0000 't' times=0,0 links=3 with#3"},
           {"@0 s1 release a by=o1", "ok | ended a o1 X#1 released; removed a#1"},
           {"@0 s1 release b by=o1 leave", "ok | ended b o1 X#2 released; file b#1"},
           {"see b", "lock file#1 0:0 0000 't' times=0,0 links=2"},
           {"see c", "lock o1 X#3 file#1 0:0 0000 't' times=0,0 links=2 with#3"},
           {"@50 tick", "ok | ended c o1 X#3 expired; removed c#1"},
           {"see b", "lock file#1 0:0 0000 't' times=0,0"},
           {"@51 s1 acquire d by=o1 X ttl=50 kind=excl", "ok #4 d101 | granted d o1 X#4"},
           {"@51 s1 link d,e by=o1 kind=excl", "ok #5 d101 | granted e o1 X#5"},
           {"@51 s1 release e by=o1 leave", "ok | ended e o1 X#5 released; file e#4"},
           {"see d", "lock o1 X#4 file#4 0:0 0000 '' times=51,51 links=2 with#4"},
           {"see e", "lock file#4 0:0 0000 '' times=51,51 links=2"});
}

TEST(test_release_with_leave_keeps_the_file_and_its_number)
{
    SCRIPT({"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 s1 acquire a by=o1 X ttl=50 kind=excl uid=3 gid=4 perm=0640 note=text",
            "ok #1 d50 | granted a o1 X#1"},
           {"@1 s1 release a by=o1 leave", "ok | ended a o1 X#1 released; file a#1"},
           {"see a", "lock file#1 3:4 0640 'text' times=1,1"},
           {"@1 s1 acquire b by=o1 X ttl=50 kind=excl", "ok #2 d51 | granted b o1 X#2"},
           {"@1 s1 write b token=2 text=t", "ok #2 | file b#2"},
           {"@2 s1 release b by=o1 leave", "ok | ended b o1 X#2 released; file b#2"},
           {"see b", "lock file#2 0:0 0000 't' times=1,1"},
           {"@2 s1 acquire c by=o1 X kind=flock uid=3 gid=4 perm=0640 note=text",
            "ok #3 | granted c o1 X#3"},
           {"@2 s1 release c by=o1 leave", "ok | ended c o1 X#3 released; file c#4"},
           {"see c", "lock file#4 3:4 0640 '' times=2,2"},
           {"@3 s1 acquire c by=o1 X kind=flock", "ok #5 | granted c o1 X#5"},
           {"@3 s1 release c by=o1 leave", "ok | ended c o1 X#5 released"},
           {"@3 s1 acquire d by=o1 X ttl=50 kind=excl", "ok #6 d53 | granted d o1 X#6"},
           {"@3 s1 write d token=6 text=t leave", "ok #6 | ended d o1 X#6 released; file d#6"},
           {"see d", "lock file#6 0:0 0000 't' times=3,3"},
           {"@3 s1 release e by=o1 leave kind=posix", "ok"}, {"see e", "nothing"});
}

TEST(test_creator_locks_its_file_ahead_of_waiters)
{
    SCRIPT({"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 s1 acquire a by=p1 X ttl=50 kind=excl", "ok #1 d50 | granted a p1 X#1"},
           {"@0 s1 write a token=1 text=t", "ok #1 | file a#1"},
           {"@0 s1 acquire a by=o2 X wait=inf", "queued | queued a o2 X; wanted a p1 X#1"},
           {"@0 s1 acquire a by=f1 X kind=flock token=1 leave",
            "ok #2 | ended a p1 X#1 released; file a#1; granted a f1 X#2; wanted a f1 X#2"},
           {"see a", "lock f1 X#2 waiters=1 file#1 0:0 0000 't' times=0,0"},
           {"@0 s1 acquire a by=f9 X kind=flock token=1 leave", "conflict holder=f1"},
           {"@0 s1 acquire a by=f9 X kind=flock token=2 leave", "conflict holder=f1"},
           {"@0 s1 release a by=f1", "ok | ended a f1 X#2 released; granted a o2 X#3 s1/3"},
           {"see a", "lock o2 X#3 file#1 0:0 0000 't' times=0,0"},
           {"@0 s1 acquire b by=p1 S ttl=50", "ok #4 d50 | granted b p1 S#4"},
           {"@0 s1 acquire b by=f1 X kind=flock token=4 leave", "conflict holder=p1"},
           {"@0 s1 acquire c by=p1 X ttl=50", "ok #5 d50 | granted c p1 X#5"},
           {"@0 s1 acquire c,d by=f1 X kind=flock token=5 leave", "conflict holder=p1"},
           {"@0 s1 acquire d by=f1 X kind=flock token=5 leave", "ok #6 | granted d f1 X#6"},
           {"see c", "lock p1 X#5"});
}

TEST(test_existing_file_fails_only_locks_that_create_it)
{
    SCRIPT({"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 s1 write a make", "ok #1 | file a#1"},
           {"@0 s1 acquire a by=o1 X kind=excl ttl=50 wait=inf", "exists"},
           {"@0 s1 acquire a by=o1 X kind=mkdir ttl=50", "exists"},
           {"@0 s1 acquire a by=o1 X kind=symlink ttl=50", "exists"},
           {"@0 s1 acquire a by=o1 X kind=directory ttl=50", "exists"},
           {"@0 s1 acquire b,a by=o1 X kind=excl ttl=50", "exists"}, {"@0 s1 mkdir a", "exists"},
           {"@0 s1 acquire b by=o1 X ttl=50", "ok #2 d50 | granted b o1 X#2"},
           {"@0 s1 link b,a by=o1", "exists"}, {"@0 s1 rename b,a by=o1", "exists"},
           {"@0 s1 acquire a by=o1 X ttl=50", "ok #3 d50 | granted a o1 X#3"},
           {"@0 s1 acquire a by=o1 X ttl=50 kind=excl", "exists"},
           {"@0 s1 release a by=o1", "ok | ended a o1 X#3 released"},
           {"@0 s1 acquire a by=o2 X kind=flock", "ok #4 | granted a o2 X#4"},
           {"@0 s1 acquire a by=o3 S kind=posix", "conflict holder=o2"},
           {"see a", "lock o2 X#4 file#1 0:0 0644 '' times=0,0"});
}

TEST(test_waiting_create_fails_when_the_file_appears)
{
    SCRIPT({"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 s1 acquire a by=o1 X ttl=50 kind=excl", "ok #1 d50 | granted a o1 X#1"},
           {"@0 s1 acquire a by=o2 X ttl=50 kind=excl wait=inf",
            "queued | queued a o2 X; wanted a o1 X#1"},
           {"@0 s1 acquire a by=o3 X ttl=50 kind=api wait=inf", "queued | queued a o3 X"},
           {"@0 s1 release a by=o1 leave",
            "ok | ended a o1 X#1 released; file a#1; refused a o2 X exists; granted a o3 X#2 s1/3"},
           {"see a", "lock o3 X#2 file#1 0:0 0000 '' times=0,0"});
}

/* The new name from link(2) is a lock, and is removed like one. */
TEST(test_link_to_a_file_creates_a_lock)
{
    SCRIPT(
        {"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
        {"@0 s1 write tmp make text=pid uid=7 perm=0600", "ok #1 | file tmp#1"},
        {"@1 s1 link tmp,lock file kind=excl by=o1 ttl=50", "ok #2 d51 | granted lock o1 X#2"},
        {"see lock", "lock o1 X#2 file#1 7:0 0600 'pid' times=0,0 links=2 with#2"},
        {"see tmp", "lock file#1 7:0 0600 'pid' times=0,0 links=2"},
        {"@1 s1 link tmp,lock file kind=excl by=o2 ttl=50", "exists"},
        {"@1 s1 remove tmp", "ok | removed tmp#1"},
        {"see lock", "lock o1 X#2 file#1 7:0 0600 'pid' times=0,0 with#2"},
        {"@1 s1 link tmp,l file kind=excl by=o2 ttl=50", "not_found"},
        {"@1 s1 link tmp,l file kind=excl by=o2 ttl=50 make uid=1 gid=1 perm=0644",
         "ok #4 d51 | file tmp#3; granted l o2 X#4"},
        {"see tmp", "lock file#3 1:1 0644 '' times=1,1 links=2"},
        {"@1 s1 link lock,x file kind=excl by=o2 ttl=50", "not_owner"},
        {"@1 s1 link lock,x file kind=excl by=o2 ttl=50 token=2", "ok #5 d51 | granted x o2 X#5"},
        {"see x", "lock o2 X#5 file#1 7:0 0600 'pid' times=0,0 links=2 with#5"},
        {"@2 s1 acquire e by=o3 X ttl=50 kind=excl note=n", "ok #6 d52 | granted e o3 X#6"},
        {"@2 s1 link e,f file kind=excl by=o2 ttl=50", "not_owner"},
        {"@2 s1 link e,f file kind=excl by=o2 ttl=50 token=6",
         "ok #7 d52 | file e#6; granted f o2 X#7"},
        {"see e", "lock o3 X#6 file#6 0:0 0000 'n' times=2,2 links=2 with#6"},
        {"see f", "lock o2 X#7 file#6 0:0 0000 'n' times=2,2 links=2 with#7"},
        {"@2 s1 link e,e file kind=excl by=o2 ttl=50 make", "invalid"},
        {"@2 s1 link g/h,g file kind=excl by=o2 ttl=50 make parents", "invalid"},
        {"@2 s1 link tmp,y file kind=excl by=o2", "invalid"},
        {"@2 s1 link tmp,y file kind=flock by=o2 ttl=50", "invalid"},
        {"@2 s1 link tmp,y file kind=excl ttl=50", "invalid"},
        {"@70 tick", "ok | ended lock o1 X#2 expired; removed lock#1; ended l o2 X#4 expired; "
                     "removed l#3; ended x o2 X#5 expired; removed x#1; ended e o3 X#6 expired; "
                     "removed e#6; ended f o2 X#7 expired; removed f#6"});
}

TEST(test_rename_replaces_the_target_if_allowed)
{
    SCRIPT({"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 s1 write a make text=a", "ok #1 | file a#1"},
           {"@0 s1 write b make text=b", "ok #2 | file b#2"}, {"@1 s1 rename a,b file", "exists"},
           {"@1 s1 rename a,b file replace", "ok | removed b#2; removed a#1; file b#1"},
           {"see a", "nothing"}, {"see b", "lock file#1 0:0 0644 'a' times=0,0"},
           {"@1 s1 rename a,b file replace", "not_found"},
           {"@1 s1 rename a,c file make", "ok | file c#3"},
           {"see c", "lock file#3 0:0 0000 '' times=1,1"}, {"@1 s1 rename b,x/y file", "no_parent"},
           {"@1 s1 rename b,x/y file parents", "ok | mkdir x; removed b#1; file x/y#1"},
           {"@1 s1 rename x/y,c/z file parents", "not_dir"},
           {"@1 s1 rename c,x file replace", "is_dir"},
           {"@1 s1 rename c,c file replace", "invalid"},
           {"@1 s1 link c,d file kind=excl by=o1 ttl=50", "ok #4 d51 | granted d o1 X#4"},
           {"@1 s1 release d by=o1 leave", "ok | ended d o1 X#4 released; file d#3"},
           {"@1 s1 rename c,d file replace", "ok"},
           {"see c", "lock file#3 0:0 0000 '' times=1,1 links=2"},
           {"@2 s1 rename q,e file token=3 anywhere", "ok | removed c#3; file e#3"});
}

/* Other sessions hold their locks by name and must not lose them.  A waiter gets the name that it
 * requested. */
TEST(test_rename_moves_only_the_locks_of_its_session)
{
    SCRIPT(
        {"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
        {"@0 open ttl=9000", "ok s2 d9000"}, {"@0 s1 write a make text=a", "ok #1 | file a#1"},
        {"@0 s1 acquire a by=o1 S kind=flock", "ok #2 | granted a o1 S#2"},
        {"@0 s2 rename a,b file", "conflict"}, {"@0 s2 rename a,b file by=o1", "conflict"},
        {"@0 s2 rename a,b file token=2", "conflict"},
        {"@0 s1 rename a,b file", "ok | removed a#1; renamed a->b o1 S#2; file b#1"},
        {"see a", "nothing"}, {"see b", "lock o1 S#2 file#1 0:0 0644 'a' times=0,0"},
        {"@0 s2 acquire b by=o2 X kind=flock wait=inf", "queued | queued b o2 X; wanted b o1 S#2"},
        {"@0 s1 rename b,a file",
         "ok | removed b#1; renamed b->a o1 S#2; file a#1; granted b o2 X#3 s2/4"},
        {"see a", "lock o1 S#2 file#1 0:0 0644 'a' times=0,0"}, {"see b", "lock o2 X#3"},
        {"@0 s1 rename a,b file", "exists"},
        {"@0 s1 release a by=o1", "ok | ended a o1 S#2 released"},
        {"@0 s1 rename a,b file", "ok | removed a#1; file b#1"},
        {"see b", "lock o2 X#3 file#1 0:0 0644 'a' times=0,0"},
        {"@0 s1 acquire c by=o1 X kind=flock", "ok #4 | granted c o1 X#4"},
        {"@0 s1 rename c,d file", "not_found"},
        {"@0 s1 rename c,d file make", "ok | renamed c->d o1 X#4; file d#5"},
        {"see d", "lock o1 X#4 file#5 0:0 0000 '' times=0,0"},
        {"@0 s1 acquire e by=o1 X kind=posix", "ok #6 | granted e o1 X#6"},
        {"@0 s1 release e by=o1 range=5-9 kind=posix", "ok | ended e o1 X#6[5-9] released"},
        {"@0 s1 rename e,f file make",
         "ok | renamed e->f o1 X#6[0-4]; renamed e->f o1 X#6[10-]; file f#7"},
        {"see e", "nothing"});
}

TEST(test_rename_between_links_keeps_both_and_moves_the_lock)
{
    SCRIPT(
        {"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
        {"@0 s1 write a make", "ok #1 | file a#1"},
        {"@0 s1 link a,b file kind=excl by=o1 ttl=50", "ok #2 d50 | granted b o1 X#2"},
        {"@0 s1 release b by=o1 leave", "ok | ended b o1 X#2 released; file b#1"},
        {"@0 s1 rename a,b file", "exists"}, {"@0 s1 rename a,b file replace", "ok"},
        {"@0 s1 acquire a by=o1 X kind=flock", "ok #3 | granted a o1 X#3"},
        {"@0 s1 rename a,b file replace", "ok | renamed a->b o1 X#3"},
        {"see a", "lock file#1 0:0 0644 '' times=0,0 links=2"},
        {"see b", "lock o1 X#3 file#1 0:0 0644 '' times=0,0 links=2"},
        {"@0 s1 acquire a by=o2 X kind=flock", "ok #4 | granted a o2 X#4"},
        {"@0 s1 rename a,b file replace", "exists"},
        {"@0 s1 release a by=o2", "ok | ended a o2 X#4 released"},
        {"@0 s1 acquire a by=o1 X ttl=50", "ok #5 d50 | granted a o1 X#5"},
        {"@0 s1 rename a,b file replace token=5 leave", "ok | ended a o1 X#5 released; file a#1"},
        {"see a", "lock file#1 0:0 0644 '' times=0,0 links=2"});
}

TEST(test_moved_lock_displaces_no_holder_or_waiter)
{
    SCRIPT({"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 open ttl=40", "ok s2 d40"}, {"@0 s1 write a make", "ok #1 | file a#1"},
           {"@0 s1 acquire a by=o1 X kind=flock", "ok #2 | granted a o1 X#2"},
           {"@0 s1 acquire b by=o1 X kind=flock", "ok #3 | granted b o1 X#3"},
           {"@0 s2 acquire b,c by=o2 X wait=inf",
            "queued | queued b o2 X; queued c o2 X; wanted b o1 X#3"},
           {"@0 s1 rename a,b file", "exists"}, {"@0 s1 rename a,c file", "exists"},
           {"@0 s2 cancel cancel=1", "ok | refused b o2 X canceled; refused c o2 X canceled"},
           {"@0 s2 acquire d by=o2 X ttl=10 delay=20", "ok #4 d10 | granted d o2 X#4"},
           {"@10 tick", "ok | ended d o2 X#4 expired"}, {"@10 s1 rename a,d file", "exists"},
           {"@30 tick", "ok | delay-over d"},
           {"@30 s2 acquire d by=o2 X kind=flock", "ok #5 | granted d o2 X#5"},
           {"@30 s1 rename a,d file", "exists"}, {"@40 tick", "ok | lapsed s2"},
           {"@40 s1 rename a,d file",
            "ok | ended d o2 X#5 session_ended; s-ended s2; removed a#1; renamed a->d o1 X#2; "
            "file d#1"});
}

TEST(test_rename_does_not_replace_a_leased_file)
{
    SCRIPT({"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 s1 acquire l by=o1 X ttl=50 kind=excl", "ok #1 d50 | granted l o1 X#1"},
           {"@0 s1 write f make text=f", "ok #2 | file f#2"},
           {"@0 s1 rename f,l file replace", "exists"}, {"@0 s1 rename l,m file", "not_owner"},
           {"@0 s1 rename l,m file token=1", "invalid"},
           {"@0 s1 rename l,f file token=1 leave", "exists"},
           {"@0 s1 rename l,f file token=1 leave replace",
            "ok | removed f#2; ended l o1 X#1 released; removed l#1; file f#1"},
           {"see l", "nothing"}, {"see f", "lock file#1 0:0 0000 '' times=0,0"},
           {"@0 s1 acquire f by=o1 X ttl=50", "ok #3 d50 | granted f o1 X#3"},
           {"@0 s1 rename f,g file by=o2", "conflict"},
           {"@0 s1 rename f,g file by=o1", "conflict"});
}

static struct lock_effects
write_file(struct lock_table *t, const char *path, struct bytes text, uint64_t at, uint32_t flags)
{
    static uint64_t seq;
    struct lock_effects e;
    seq++;
    struct lock_command c = {
        .op = LOCK_OP_WRITE,
        .flags = flags | LOCK_F_MAKE | LOCK_F_PARENTS,
        .session_id = 1,
        .seq = seq,
        .ack_seq = seq - 1,
        .paths = {bytes_str(path)},
        .n_paths = 1,
        .note = text,
        .start = at,
        .uid = UINT32_MAX,
        .gid = UINT32_MAX,
        .perm = UINT32_MAX,
    };
    lock_step(t, lock_counts(t).index + 1, &c, &e);
    return e;
}

static struct lock_table *table_with_session(void)
{
    struct lock_table *t = lock_table_new();
    struct lock_effects e;
    struct lock_command level = {.op = LOCK_OP_LEVEL, .level = 2};
    struct lock_command open = {.op = LOCK_OP_SESSION_OPEN, .ttl_ms = 1000};
    lock_step(t, 1, &level, &e);
    lock_step(t, 2, &open, &e);
    return t;
}

/* Check that the command hits a limit and changes nothing, not even a parent directory. */
static void assert_limit(struct lock_table *t, const char *path, struct bytes text, uint64_t at)
{
    struct lock_counts before = lock_counts(t);
    struct lock_effects e = write_file(t, path, text, at, 0);
    struct lock_counts after = lock_counts(t);
    assert_int_equal(e.result.code, LOCK_LIMIT);
    assert_int_equal(e.n, 0);
    assert_true(after.files == before.files && after.file_bytes == before.file_bytes &&
                after.directories == before.directories && after.last_token == before.last_token);
}

TEST(test_rename_limits_the_number_of_moved_locks)
{
    struct lock_table *t = table_with_session();
    struct lock_effects e = write_file(t, "a", bytes_str("x"), 0, 0);
    struct lock_command c = {.op = LOCK_OP_ACQUIRE,
                             .session_id = 1,
                             .seq = 1000000,
                             .paths = {bytes_str("a"), bytes_str("b")},
                             .n_paths = 1,
                             .owner = bytes_str("o"),
                             .mode = LOCK_EXCLUSIVE,
                             .kind = LOCK_KIND_POSIX};
    for (unsigned i = 0; i <= LOCK_MOVED_MAX; i++) {
        c.ack_seq = c.seq++;
        c.start = c.end = 2 * i;
        lock_step(t, lock_counts(t).index + 1, &c, &e);
        assert_int_equal(e.result.code, LOCK_OK);
    }
    struct lock_command move = c;
    move.op = LOCK_OP_RENAME;
    move.flags = LOCK_F_FILE;
    move.n_paths = 2;
    move.seq++;
    lock_step(t, lock_counts(t).index + 1, &move, &e);
    assert_int_equal(e.result.code, LOCK_LIMIT);
    assert_int_equal(e.n, 0);
    c.op = LOCK_OP_RELEASE;
    c.seq = move.seq + 1;
    lock_step(t, lock_counts(t).index + 1, &c, &e);
    move.seq = c.seq + 1;
    lock_step(t, lock_counts(t).index + 1, &move, &e);
    assert_int_equal(e.result.code, LOCK_OK);
    assert_int_equal(lock_lookup(t, bytes_str("b")).n_holds, LOCK_MOVED_MAX);
    assert_int_equal(lock_lookup(t, bytes_str("a")).type, LOCK_NODE_NONE);
    assert_null(lock_check(t));
    lock_table_free(t);
}

TEST(test_file_bytes_are_limited)
{
    static const char zeros[LOCK_FILE_BYTES_MAX + 1];
    struct bytes all = bytes_of(zeros, LOCK_FILE_BYTES_MAX), one = bytes_of(zeros, 1);
    struct lock_table *t = table_with_session();
    char path[32];
    assert_limit(t, "d/a", bytes_of(zeros, sizeof zeros), 0);
    assert_limit(t, "d/a", one, LOCK_FILE_BYTES_MAX);
    assert_limit(t, "d/a", one, UINT64_MAX);
    for (unsigned i = 0; i < LOCK_FILES_BYTES_MAX / LOCK_FILE_BYTES_MAX; i++) {
        (void)snprintf(path, sizeof path, "f%u", i);
        assert_int_equal(write_file(t, path, all, 0, 0).result.code, LOCK_OK);
    }
    assert_true(lock_counts(t).file_bytes == LOCK_FILES_BYTES_MAX);
    assert_limit(t, "f0", one, LOCK_FILE_BYTES_MAX);
    assert_limit(t, "d/a", one, 0);
    assert_int_equal(write_file(t, "f0", one, 5, 0).result.code, LOCK_OK);
    assert_int_equal(write_file(t, "f0", one, 0, LOCK_F_CUT).result.code, LOCK_OK);
    assert_int_equal(write_file(t, "d/a", one, 0, 0).result.code, LOCK_OK);
    assert_null(lock_check(t));
    t = script_reimport(t);
    lock_table_free(t);
}

TEST(test_file_names_are_limited)
{
    struct lock_table *t = table_with_session();
    struct lock_effects e;
    char path[32];
    for (unsigned i = 0; i < LOCK_FILES_MAX; i++) {
        (void)snprintf(path, sizeof path, "f%u", i);
        assert_int_equal(write_file(t, path, bytes_str(""), 0, 0).result.code, LOCK_OK);
    }
    assert_limit(t, "d/a", bytes_str(""), 0);
    assert_int_equal(write_file(t, "f0", bytes_str("x"), 0, 0).result.code, LOCK_OK);
    struct lock_command c = {.op = LOCK_OP_ACQUIRE,
                             .session_id = 1,
                             .seq = 1000000,
                             .paths = {bytes_str("l")},
                             .n_paths = 1,
                             .owner = bytes_str("o"),
                             .mode = LOCK_EXCLUSIVE,
                             .end = LOCK_RANGE_END};
    lock_step(t, lock_counts(t).index + 1, &c, &e);
    c.op = LOCK_OP_RELEASE;
    c.flags = LOCK_F_LEAVE;
    c.seq++;
    lock_step(t, lock_counts(t).index + 1, &c, &e);
    assert_int_equal(e.result.code, LOCK_OK); /* At the limit, the release leaves no file. */
    assert_int_equal(lock_lookup(t, bytes_str("l")).type, LOCK_NODE_NONE);
    lock_table_free(t);
}
