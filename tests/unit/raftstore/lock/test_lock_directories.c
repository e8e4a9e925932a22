/* The lock table, as scripts: leases acquired by mkdir(2), and the entries in such directories. */
#include "raftstore/lock/view.h"
#include "tests/unit/raftstore/lock/lock_script.h"
#include "tests/unit/support/test.h"

#include <stdio.h>
#include <string.h>

TEST(test_first_entry_turns_a_lease_into_a_directory)
{
    SCRIPT(
        {"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
        {"@0 s1 acquire l by=o1 X ttl=50 kind=mkdir uid=7 perm=0750",
         "ok #1 d50 | granted l o1 X#1"},
        {"see l", "lock o1 X#1"},
        {"@1 s1 acquire l by=o2 X wait=inf", "queued | queued l o2 X; wanted l o1 X#1"},
        {"@2 s1 write l/pid text=42", "not_found"}, {"see l", "lock o1 X#1 waiters=1"},
        {"@2 s1 write l/pid text=42 make", "ok #2 | mkdir l; file l/pid#2"},
        {"see l", "dir o1 X#1 waiters=1"}, {"ls l", " pid"},
        {"see l/pid", "lock file#2 0:0 0644 '42' times=2,2"},
        {"@3 s1 renew l by=o1", "ok #1 d53 | renewed l o1 X#1"},
        {"@3 s1 note l token=1 note=n", "ok #1 d53 | noted l o1 X#1"},
        {"@3 s1 acquire l by=o1 X ttl=60 kind=mkdir", "ok #1 d63 | renewed l o1 X#1"},
        {"@3 s1 acquire l by=o3 X kind=mkdir", "conflict holder=o1"}, {"@3 s1 mkdir l", "exists"},
        {"@3 s1 rmdir l", "not_empty"}, {"@3 s1 setattr l uid=8 perm=0700", "ok | setattr l"},
        {"@3 s1 release l by=o1", "not_empty"}, {"@3 s1 release l token=1", "not_empty"},
        {"@4 s1 remove l/pid", "ok | removed l/pid#2"}, {"see l", "dir o1 X#1 waiters=1"},
        {"@5 s1 release l by=o1", "ok | ended l o1 X#1 released; granted l o2 X#3 s1/2; rmdir l"},
        {"see l", "lock o2 X#3"});
}

TEST(test_any_kind_of_entry_creates_the_directory)
{
    SCRIPT({"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 s1 acquire a by=o1 X ttl=50 kind=mkdir", "ok #1 d50 | granted a o1 X#1"},
           {"@0 s1 acquire a/x,a/y by=o1 X ttl=50",
            "ok #2 d50 | mkdir a; granted a/x o1 X#2; granted a/y o1 X#3"},
           {"@0 s1 acquire b by=o1 X ttl=50 kind=mkdir", "ok #4 d50 | granted b o1 X#4"},
           {"@0 s1 mkdir b/x", "ok | mkdir b; mkdir b/x"},
           {"@0 s1 acquire c by=o1 X ttl=50 kind=mkdir", "ok #5 d50 | granted c o1 X#5"},
           {"@0 s1 link a/x,c/x by=o1", "ok #6 d50 | mkdir c; granted c/x o1 X#6"},
           {"@0 s1 acquire d by=o1 X ttl=50 kind=mkdir", "ok #7 d50 | granted d o1 X#7"},
           {"@0 s1 rename a/y,d/p/y by=o1", "no_parent"},
           {"@0 s1 rename a/y,d/p/y by=o1 parents",
            "ok #3 d50 | mkdir d; mkdir d/p; renamed a/y->d/p/y o1 X#3"},
           {"@0 s1 write f make text=f", "ok #8 | file f#8"},
           {"@0 s1 acquire e by=o1 X ttl=50 kind=mkdir", "ok #9 d50 | granted e o1 X#9"},
           {"@0 s1 link f,e/f by=o1 file ttl=50 kind=excl",
            "ok #10 d50 | mkdir e; granted e/f o1 X#10"},
           {"@0 s1 acquire g by=o1 X ttl=50 kind=mkdir", "ok #11 d50 | granted g o1 X#11"},
           {"@0 s1 rename f,g/f file", "ok | mkdir g; removed f#8; file g/f#8"}, {"ls a", " x"},
           {"ls g", " f"}, {"@1 s1 rmdir h/i", "not_found"},
           {"@1 s1 acquire h by=o1 X ttl=50 kind=mkdir", "ok #12 d51 | granted h o1 X#12"},
           {"@1 s1 rmdir h/i", "not_found"}, {"@1 s1 remove h/i", "not_found"},
           {"@1 s1 setattr h/i", "not_found"}, {"see h", "lock o1 X#12"},
           {"@1 s1 acquire k by=o1 S ttl=50 kind=mkdir", "ok #13 d51 | granted k o1 S#13"},
           {"@1 s1 mkdir k/i", "not_dir"},
           {"@100 tick",
            "ok | ended a o1 X#1 expired; ended a/x o1 X#2 expired; rmdir a; ended d/p/y o1 X#3 "
            "expired; rmdir d/p; ended b o1 X#4 expired; rmdir b/x; rmdir b; ended c o1 X#5 "
            "expired; ended c/x o1 X#6 expired; rmdir c; ended d o1 X#7 expired; rmdir d; ended e "
            "o1 X#9 expired; ended e/f o1 X#10 expired; removed e/f#8; rmdir e; ended g o1 X#11 "
            "expired; removed g/f#8; rmdir g; ended h o1 X#12 expired; ended k o1 S#13 expired"},
           {"ls /", ""});
}

TEST(test_failed_creation_changes_nothing)
{
    SCRIPT({"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 s1 acquire l by=o1 X ttl=50 kind=mkdir", "ok #1 d50 | granted l o1 X#1"},
           {"@0 s1 acquire t by=o1 X ttl=50 kind=directory", "ok #2 d50 | granted t o1 X#2"},
           {"@0 s1 acquire l/a/b by=o1 X", "no_parent"}, {"@0 s1 mkdir t/a/b", "no_parent"},
           {"@0 term holds=100 waiters=9 sessions=9 dirs=1 persession=9", "ok"},
           {"@0 s1 acquire l/a/b by=o1 X parents", "limit"}, {"@0 s1 mkdir t/a", "limit"},
           {"@0 s1 write t/a/b parents make", "limit"}, {"see l", "lock o1 X#1"},
           {"see t", "lock o1 X#2"},
           {"@0 s1 write t/a make", "ok #3 | mkdir t; ended t o1 X#2 released; file t/a#3"},
           {"@0 s1 write l/a make", "limit"}, {"see l", "lock o1 X#1"}, {"see t", "dir"},
           {"@0 s1 release l by=o1 leave", "ok | ended l o1 X#1 released"}, {"see l", "nothing"});
}

TEST(test_mkdir_lease_is_a_plain_lock_below_level_2)
{
    SCRIPT({"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 s1 acquire l by=o1 X ttl=50 kind=mkdir", "ok #1 d50 | granted l o1 X#1"},
           {"@0 s1 acquire l/a by=o1 X", "not_dir"}, {"@0 s1 mkdir l/a", "not_dir"},
           {"@0 s1 rename l,l/a by=o1", "not_dir"}, {"@0 level level=1", "ok"},
           {"@0 s1 mkdir l/a", "not_dir"}, {"@0 level level=2", "ok"},
           {"@0 s1 mkdir l/a", "ok | mkdir l; mkdir l/a"});
}

/* The directory itself remains until the last hold of another owner in it is released. */
TEST(test_files_are_removed_with_the_lease)
{
    SCRIPT(
        {"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
        {"@0 s1 acquire l by=o1 X ttl=50 kind=mkdir", "ok #1 d50 | granted l o1 X#1"},
        {"@0 s1 write l/pid make", "ok #2 | mkdir l; file l/pid#2"},
        {"@0 s1 mkdir l/sub", "ok | mkdir l/sub"},
        {"@0 s1 mkdir l/sub/empty", "ok | mkdir l/sub/empty"},
        {"@0 s1 write l/im/pl/icit make parents",
         "ok #3 | mkdir l/im; mkdir l/im/pl; file l/im/pl/icit#3"},
        {"@0 s1 mkdir l/im/pl/dir", "ok | mkdir l/im/pl/dir"},
        {"@0 s1 acquire l/sub/lock by=o2 X", "ok #4 | granted l/sub/lock o2 X#4"},
        {"@0 s1 write l/sub/lock make text=x", "ok #5 | file l/sub/lock#5"},
        {"@0 s1 acquire l/own by=o2 X ttl=100 kind=mkdir", "ok #6 d100 | granted l/own o2 X#6"},
        {"@0 s1 write l/own/file make", "ok #7 | mkdir l/own; file l/own/file#7"},
        {"@0 s1 acquire l/lease by=o2 X ttl=100 kind=excl", "ok #8 d100 | granted l/lease o2 X#8"},
        {"@0 s1 write l/lease token=8", "ok #8 | file l/lease#8"},
        {"@50 tick",
         "ok | ended l o1 X#1 expired; rmdir l/im/pl/dir; removed l/im/pl/icit#3; removed l/pid#2; "
         "rmdir l/sub/empty; removed l/sub/lock#5; rmdir l/im/pl; rmdir l/im"},
        {"see l", "implicit dir"}, {"ls l", " lease own sub"}, {"ls l/sub", " lock"},
        {"ls l/own", " file"}, {"@51 s1 mkdir l", "ok | mkdir l"},
        {"@51 s1 release l/sub/lock by=o2", "ok | ended l/sub/lock o2 X#4 released; rmdir l/sub"},
        {"@100 tick", "ok | ended l/own o2 X#6 expired; removed l/own/file#7; rmdir l/own; ended "
                      "l/lease o2 X#8 expired; removed l/lease#8"},
        {"see l", "dir"}, {"@100 s1 rmdir l", "ok | rmdir l"});
}

/* The waiter gets the lock at the same path, whether or not entries remain there. */
TEST(test_waiter_acquires_the_directory_lock)
{
    SCRIPT({"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 s1 acquire l by=o1 X ttl=50 kind=mkdir", "ok #1 d50 | granted l o1 X#1"},
           {"@0 s1 acquire l by=o2 X ttl=50 kind=mkdir wait=inf",
            "queued | queued l o2 X; wanted l o1 X#1"},
           {"@0 s1 write l/pid make", "ok #2 | mkdir l; file l/pid#2"},
           {"@0 s1 acquire l by=o3 X ttl=50 wait=inf", "queued | queued l o3 X"},
           {"@0 s1 acquire l by=o4 X ttl=50 kind=mkdir wait=inf", "queued | queued l o4 X"},
           {"@50 tick", "ok | ended l o1 X#1 expired; removed l/pid#2; granted l o2 X#3 s1/2; "
                        "wanted l o2 X#3; rmdir l"},
           {"see l", "lock o2 X#3 waiters=2"},
           {"@51 s1 write l/x make", "ok #4 | mkdir l; file l/x#4"},
           {"@51 s1 acquire l/y by=o5 S", "ok #5 | granted l/y o5 S#5"},
           {"@52 s1 break l token=2", "not_owner"}, {"see l", "dir o2 X#3 waiters=2"},
           {"ls l", " x y"}, {"@53 s1 mkdir l/z", "ok | mkdir l/z"},
           {"@53 s1 release l by=o3", "not_owner"}, {"see l", "dir o2 X#3 waiters=2"},
           {"@54 s1 acquire l by=o6 X", "conflict holder=o2"},
           {"@55 s1 release l/y by=o5", "ok | ended l/y o5 S#5 released"},
           {"see l", "dir o2 X#3 waiters=2"}, {"@55 s1 rmdir l/z", "ok | rmdir l/z"},
           {"see l", "dir o2 X#3 waiters=2"});
}

/* The last entry of an abandoned directory is removed while another owner holds the directory's
 * lock. */
TEST(test_emptied_abandoned_directory_reverts_to_a_lock)
{
    SCRIPT({"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 s1 acquire l by=o1 X ttl=50 kind=mkdir", "ok #1 d50 | granted l o1 X#1"},
           {"@0 s1 acquire l/y by=o5 S", "ok #2 | mkdir l; granted l/y o5 S#2"},
           {"@0 s1 acquire l by=o3 X wait=inf", "queued | queued l o3 X; wanted l o1 X#1"},
           {"@0 s1 acquire l by=o4 S wait=inf", "queued | queued l o4 S"},
           {"@50 tick", "ok | ended l o1 X#1 expired; granted l o3 X#3 s1/3; wanted l o3 X#3"},
           {"see l", "implicit dir o3 X#3 waiters=1"},
           {"@51 s1 release l/y by=o5", "ok | ended l/y o5 S#2 released; rmdir l"},
           {"see l", "lock o3 X#3 waiters=1"},
           {"@52 s1 release l by=o3", "ok | ended l o3 X#3 released; granted l o4 S#4 s1/4"},
           {"see l", "lock o4 S#4"},
           {"@52 s1 acquire d by=o1 X ttl=50 kind=directory", "ok #5 d102 | granted d o1 X#5"},
           {"@52 s1 acquire d by=o3 X wait=inf", "queued | queued d o3 X; wanted d o1 X#5"},
           {"@53 s1 write d/a make",
            "ok #6 | mkdir d; ended d o1 X#5 released; file d/a#6; granted d o3 X#7 s1/8"},
           {"see d", "dir o3 X#7"}, {"@53 s1 acquire d by=o4 X", "conflict holder=o3"},
           {"@53 s1 acquire d by=o4 X kind=mkdir wait=inf", "exists"},
           {"@53 s1 rmdir d", "not_empty"}, {"@53 s1 remove d/a", "ok | removed d/a#6"},
           {"see d", "dir o3 X#7"}, {"@53 s1 rmdir d", "ok | rmdir d"}, {"see d", "lock o3 X#7"},
           {"@53 s1 release d by=o3", "ok | ended d o3 X#7 released"}, {"see d", "nothing"});
}

/* Two lock-delays expire at the same time, and the positions of the locks decide their order. */
TEST(test_lock_delay_order_depends_on_location)
{
    SCRIPT({"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 s1 acquire l by=o1 X ttl=50 delay=40 kind=mkdir", "ok #1 d50 | granted l o1 X#1"},
           {"@0 s1 acquire l/x by=o1 X", "ok #2 | mkdir l; granted l/x o1 X#2"},
           {"@0 s1 acquire z by=o1 X ttl=50 delay=40", "ok #3 d50 | granted z o1 X#3"},
           {"@50 tick", "ok | ended l o1 X#1 expired; ended z o1 X#3 expired"},
           {"@51 s1 acquire l by=o2 X", "delayed"},
           {"@51 s1 release l/x by=o1", "ok | ended l/x o1 X#2 released; rmdir l"},
           {"see l", "nothing"}, {"@90 tick", "ok | delay-over l; delay-over z"});
}

TEST(test_expired_directory_remains_until_its_subdirectory_is_unlocked)
{
    SCRIPT({"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 s1 acquire l by=o1 X ttl=50 kind=mkdir", "ok #1 d50 | granted l o1 X#1"},
           {"@0 s1 acquire l/d by=o1 X ttl=40 kind=directory",
            "ok #2 d40 | mkdir l; granted l/d o1 X#2"},
           {"@0 s1 acquire l/d by=o2 X wait=inf", "queued | queued l/d o2 X; wanted l/d o1 X#2"},
           {"@0 s1 write l/d/f make",
            "ok #3 | mkdir l/d; ended l/d o1 X#2 released; file l/d/f#3; granted l/d o2 X#4 s1/3"},
           {"@0 s1 remove l/d/f", "ok | removed l/d/f#3"}, {"see l/d", "dir o2 X#4"},
           {"@50 tick", "ok | ended l o1 X#1 expired; rmdir l/d"}, {"see l/d", "lock o2 X#4"},
           {"@51 s1 release l/d by=o2", "ok | ended l/d o2 X#4 released; rmdir l"});
}

/* A lease with kind=directory is a lock while it is empty, and a plain directory afterwards. */
TEST(test_directory_kind_lease_ends_at_its_first_entry)
{
    SCRIPT({"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 s1 acquire d by=o1 X ttl=50 kind=directory uid=3 perm=0711",
            "ok #1 d50 | granted d o1 X#1"},
           {"@0 s1 acquire d by=o2 X ttl=50 kind=directory", "conflict holder=o1"},
           {"@1 s1 write d/a make", "ok #2 | mkdir d; ended d o1 X#1 released; file d/a#2"},
           {"see d", "dir"}, {"@1 s1 renew d by=o1", "not_held"},
           {"@1 s1 acquire d by=o2 X ttl=50 kind=directory", "is_dir"},
           {"@1 s1 acquire e by=o1 X ttl=50 kind=directory", "ok #3 d51 | granted e o1 X#3"},
           {"@1 s1 acquire e/x,e/y by=o1 X ttl=50",
            "ok #4 d51 | mkdir e; ended e o1 X#3 released; granted e/x o1 X#4; granted e/y o1 X#5"},
           {"@1 s1 acquire f by=o1 X ttl=50 kind=directory", "ok #6 d51 | granted f o1 X#6"},
           {"@60 tick",
            "ok | ended e/x o1 X#4 expired; ended e/y o1 X#5 expired; ended f o1 X#6 expired"},
           {"ls /", " d e"}, {"ls d", " a"}, {"ls e", ""});
}

TEST(test_release_with_leave_keeps_the_directory)
{
    SCRIPT({"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 s1 acquire a by=o1 X ttl=50 kind=mkdir uid=3 perm=0711",
            "ok #1 d50 | granted a o1 X#1"},
           {"@0 s1 acquire b by=o1 X ttl=50 kind=directory uid=3 perm=0711",
            "ok #2 d50 | granted b o1 X#2"},
           {"@0 s1 acquire c by=o1 X ttl=50 kind=mkdir uid=3 perm=0711",
            "ok #3 d50 | granted c o1 X#3"},
           {"@0 s1 write c/x make", "ok #4 | mkdir c; file c/x#4"},
           {"@0 s1 release a by=o1 leave", "ok | mkdir a; ended a o1 X#1 released"},
           {"@0 s1 release b by=o1 leave", "ok | mkdir b; ended b o1 X#2 released"},
           {"@0 s1 release c by=o1 leave", "ok | ended c o1 X#3 released"}, {"see a", "dir"},
           {"see b", "dir"}, {"see c", "dir"}, {"ls c", " x"},
           {"@1 s1 acquire d by=o1 X ttl=50 kind=mkdir", "ok #5 d51 | granted d o1 X#5"},
           {"@1 s1 acquire d by=o2 S kind=flock token=5 leave",
            "ok #6 | mkdir d; ended d o1 X#5 released; granted d o2 S#6"},
           {"see d", "dir o2 S#6"}, {"@1 s1 release d by=o2", "ok | ended d o2 S#6 released"},
           {"see d", "dir"}, {"@1 s1 write d text=x make", "is_dir"});
}

TEST(test_rename_moves_entries_but_not_waiters)
{
    SCRIPT({"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 s1 acquire a by=o1 X ttl=50 kind=mkdir uid=3 perm=0711",
            "ok #1 d50 | granted a o1 X#1"},
           {"@0 s1 write a/x/y make parents text=1", "ok #2 | mkdir a; mkdir a/x; file a/x/y#2"},
           {"@0 s1 acquire a by=o2 X wait=inf", "queued | queued a o2 X; wanted a o1 X#1"},
           {"@0 s1 rename a,a/b by=o1", "invalid"}, {"@0 s1 rename a,a by=o1", "exists"},
           {"@0 s1 rename a,b file", "not_owner"},
           {"@0 s1 rename a,b by=o1",
            "ok #1 d50 | rmdir a; mkdir b; renamed a->b o1 X#1; granted a o2 X#3 s1/3"},
           {"see a", "lock o2 X#3"}, {"see b", "dir o1 X#1"},
           {"see b/x/y", "lock file#2 0:0 0644 '1' times=0,0"},
           {"@0 s1 renew b by=o1", "ok #1 d50 | renewed b o1 X#1"},
           {"@0 s1 mkdir c", "ok | mkdir c"}, {"@0 s1 rename b,c by=o1", "exists"},
           {"@0 s1 acquire b/z by=o3 X", "ok #4 | granted b/z o3 X#4"},
           {"@0 s1 rename b,c by=o1 replace", "conflict"},
           {"@0 s1 release b/z by=o3", "ok | ended b/z o3 X#4 released"},
           {"@0 s1 rename b,c by=o1 replace",
            "ok #1 d50 | rmdir c; rmdir b; mkdir c; renamed b->c o1 X#1"},
           {"@0 s1 rename c,d/e by=o1 parents",
            "ok #1 d50 | mkdir d; rmdir c; mkdir d/e; renamed c->d/e o1 X#1"},
           {"@60 tick",
            "ok | ended d/e o1 X#1 expired; removed d/e/x/y#2; rmdir d/e/x; rmdir d/e; rmdir d"},
           {"ls /", " a"});
}

TEST(test_directory_without_holds_can_be_renamed)
{
    SCRIPT(
        {"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
        {"@0 s1 mkdir a uid=4", "ok | mkdir a"},
        {"@0 s1 write a/f make text=1", "ok #1 | file a/f#1"}, {"@0 s1 mkdir b", "ok | mkdir b"},
        {"@0 s1 write b/f make text=2", "ok #2 | file b/f#2"}, {"@0 s1 rename a,b file", "exists"},
        {"@0 s1 rename a,b file replace", "not_empty"},
        {"@0 s1 rename a,b/f file replace", "exists"}, {"@0 s1 rename a,a/x file", "invalid"},
        {"@0 s1 rename a/f,a file", "invalid"}, {"@0 s1 remove b/f", "ok | removed b/f#2"},
        {"@1 s1 rename a,b file replace", "ok | rmdir b; rmdir a; mkdir b"}, {"see a", "nothing"},
        {"see b", "dir"}, {"see b/f", "lock file#1 0:0 0644 '1' times=0,0"},
        {"@1 s1 rename b/f,b/g file", "ok | removed b/f#1; file b/g#1"},
        {"@1 s1 acquire b/g by=o1 X", "ok #3 | granted b/g o1 X#3"},
        {"@1 s1 rename b,c file", "conflict"},
        {"@1 s1 acquire b/g by=o2 S wait=inf", "queued | queued b/g o2 S; wanted b/g o1 X#3"},
        {"@1 s1 release b/g by=o1", "ok | ended b/g o1 X#3 released; granted b/g o2 S#4 s1/15"},
        {"@1 s1 release b/g by=o2", "ok | ended b/g o2 S#4 released"},
        {"@1 s1 rename b,c/d file", "no_parent"},
        {"@1 s1 rename b,c/d file parents", "ok | mkdir c; rmdir b; mkdir c/d"},
        {"@1 s1 acquire e by=o1 X ttl=50 kind=directory", "ok #5 d51 | granted e o1 X#5"},
        {"@1 s1 rename e,f file", "not_owner"}, {"@1 s1 rename e,f file token=5", "invalid"},
        {"@1 s1 rename e,f file token=5 leave",
         "ok | mkdir e; ended e o1 X#5 released; rmdir e; mkdir f"},
        {"see f", "dir"}, {"see e", "nothing"},
        {"@1 s1 acquire e by=o1 X ttl=50 kind=mkdir", "ok #6 d51 | granted e o1 X#6"},
        {"@1 s1 write e/x make", "ok #7 | mkdir e; file e/x#7"},
        {"@1 s1 rename e,g file token=6 leave", "ok | ended e o1 X#6 released; rmdir e; mkdir g"},
        {"see e", "nothing"}, {"ls g", " x"}, {"see g", "dir"});
}

/* The leases of all owners move, as does the session's lock on the directory itself. */
TEST(test_directory_rename_moves_leases)
{
    SCRIPT(
        {"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
        {"@0 open ttl=9000", "ok s2 d9000"},
        {"@0 s1 acquire a by=o1 X ttl=50 kind=mkdir", "ok #1 d50 | granted a o1 X#1"},
        {"@0 s2 acquire a/x by=o2 X ttl=90 kind=excl", "ok #2 d90 | mkdir a; granted a/x o2 X#2"},
        {"@0 s2 acquire a/d by=o2 X ttl=90 kind=mkdir", "ok #3 d90 | granted a/d o2 X#3"},
        {"@0 s2 acquire a/d/x by=o2 X ttl=90 kind=excl",
         "ok #4 d90 | mkdir a/d; granted a/d/x o2 X#4"},
        {"@0 s1 acquire a by=o3 X kind=flock wait=inf", "queued | queued a o3 X; wanted a o1 X#1"},
        {"@0 s2 acquire a by=o4 X kind=flock wait=inf", "queued | queued a o4 X"},
        {"@0 s1 release a by=o1 anywhere",
         "ok | ended a o1 X#1 released; granted a o3 X#5 s1/2; wanted a o3 X#5"},
        {"see a", "implicit dir o3 X#5 waiters=1"}, {"@0 s2 rename a,b file", "conflict"},
        {"@0 s1 rename a,b file",
         "ok | renamed a/d->b/d o2 X#3; renamed a/d/x->b/d/x o2 X#4; renamed a/x->b/x o2 X#2; "
         "rmdir a; mkdir b; renamed a->b o3 X#5; granted a o4 X#6 s2/4"},
        {"see a", "lock o4 X#6"}, {"see b", "implicit dir o3 X#5"},
        {"@0 s2 renew b/x by=o2", "ok #2 d90 | renewed b/x o2 X#2"},
        {"@0 s1 release b by=o3", "ok | ended b o3 X#5 released"},
        {"@91 tick", "ok | ended b/d o2 X#3 expired; ended b/d/x o2 X#4 expired; rmdir b/d; ended "
                     "b/x o2 X#2 expired; rmdir b"},
        {"see b", "nothing"});
}

/* Each moved lease adds an event to the step, so their number is bounded. */
TEST(test_rename_limits_the_number_of_moved_leases)
{
    struct lock_table *t = lock_table_new();
    struct lock_effects e;
    char path[32];
    struct lock_command c = {.op = LOCK_OP_LEVEL, .level = 2};
    lock_step(t, 1, &c, &e);
    c = (struct lock_command){.op = LOCK_OP_SESSION_OPEN, .ttl_ms = 1000};
    lock_step(t, 2, &c, &e);
    for (unsigned i = 0; i <= LOCK_MOVED_MAX; i++) {
        (void)snprintf(path, sizeof path, "d/%u", i);
        c = (struct lock_command){.op = LOCK_OP_ACQUIRE,
                                  .flags = LOCK_F_PARENTS,
                                  .session_id = 1,
                                  .seq = i + 1,
                                  .ack_seq = i,
                                  .paths = {bytes_str(path)},
                                  .n_paths = 1,
                                  .owner = bytes_str("o"),
                                  .mode = LOCK_EXCLUSIVE,
                                  .end = LOCK_RANGE_END,
                                  .ttl_ms = 1000};
        lock_step(t, i + 3, &c, &e);
        assert_int_equal(e.result.code, LOCK_OK);
    }
    struct lock_command move = {.op = LOCK_OP_RENAME,
                                .flags = LOCK_F_FILE,
                                .session_id = 1,
                                .seq = 2000,
                                .paths = {bytes_str("d"), bytes_str("e")},
                                .n_paths = 2};
    lock_step(t, 2000, &move, &e);
    assert_int_equal(e.result.code, LOCK_LIMIT);
    c.op = LOCK_OP_RELEASE;
    c.seq = 2001;
    lock_step(t, 2001, &c, &e);
    move.seq = 2002;
    lock_step(t, 2002, &move, &e);
    assert_int_equal(e.result.code, LOCK_OK);
    assert_int_equal(e.n, LOCK_MOVED_MAX + 2); /* Two events are for the directory. */
    assert_null(lock_check(t));
    t = script_reimport(t);
    lock_table_free(t);
}

TEST(test_chmod_turns_a_lease_into_a_directory)
{
    SCRIPT(
        {"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
        {"@0 s1 acquire a by=o1 X ttl=50 kind=directory", "ok #1 d50 | granted a o1 X#1"},
        {"@0 s1 setattr a perm=0700 token=9", "not_found"},
        {"@0 s1 setattr a perm=0700 token=1", "ok | mkdir a; ended a o1 X#1 released; setattr a"},
        {"see a", "dir"},
        {"@0 s1 acquire b by=o1 X ttl=50 kind=mkdir", "ok #2 d50 | granted b o1 X#2"},
        {"@0 s1 setattr b perm=0700", "ok | mkdir b; setattr b"}, {"see b", "dir o1 X#2"},
        {"@0 s1 setattr b perm=0711 token=2", "ok | setattr b"},
        {"@0 s1 acquire c by=o1 X ttl=50 kind=mkdir", "ok #3 d50 | granted c o1 X#3"},
        {"@0 s1 acquire f by=o1 X ttl=50", "ok #4 d50 | granted f o1 X#4"},
        {"@0 s1 setattr f perm=0700 token=4", "not_dir"}, {"@0 term dirs=2", "ok"},
        {"@0 s1 setattr c perm=0700", "limit"},
        {"@50 tick",
         "ok | ended b o1 X#2 expired; rmdir b; ended c o1 X#3 expired; ended f o1 X#4 expired"},
        {"see a", "dir"}, {"see b", "nothing"});
}

TEST(test_lapsed_holds_do_not_block_a_rename)
{
    SCRIPT({"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 open ttl=10", "ok s2 d10"}, {"@0 s1 mkdir a", "ok | mkdir a"},
           {"@0 s1 write f make text=f", "ok #1 | file f#1"},
           {"@0 s2 acquire a/x by=o2 X", "ok #2 | granted a/x o2 X#2"},
           {"@10 tick", "ok | lapsed s2"},
           {"@10 s1 rename a,b file",
            "ok | ended a/x o2 X#2 session_ended; s-ended s2; rmdir a; mkdir b"},
           {"@10 open ttl=10", "ok s3 d20"},
           {"@10 s3 acquire f by=o2 X kind=flock", "ok #3 | granted f o2 X#3"},
           {"@10 s1 rename f,g file", "conflict"}, {"@20 tick", "ok | lapsed s3"},
           {"@20 s1 rename f,g file",
            "ok | ended f o2 X#3 session_ended; s-ended s3; removed f#1; file g#1"},
           {"@20 open ttl=10", "ok s4 d30"},
           {"@20 s1 acquire l by=o1 X ttl=50 kind=mkdir", "ok #4 d70 | granted l o1 X#4"},
           {"@20 s4 acquire l/x by=o2 X kind=flock", "ok #5 | mkdir l; granted l/x o2 X#5"},
           {"@30 s1 rename l,m by=o1",
            "ok #4 d70 | lapsed s4; ended l/x o2 X#5 session_ended; s-ended s4; rmdir l; mkdir m; "
            "renamed l->m o1 X#4"});
}

TEST(test_rename_respects_path_limits)
{
    SCRIPT({"@0 level level=2", "ok"}, {"@0 open ttl=9000", "ok s1 d9000"},
           {"@0 s1 write a/b/c/d/e/f/g/h make parents",
            "ok #1 | mkdir a; mkdir a/b; mkdir a/b/c; mkdir a/b/c/d; mkdir a/b/c/d/e; mkdir "
            "a/b/c/d/e/f; mkdir a/b/c/d/e/f/g; file a/b/c/d/e/f/g/h#1"},
           {"@0 s1 mkdir 1/2/3/4/5/6/7/8 parents",
            "ok | mkdir 1; mkdir 1/2; mkdir 1/2/3; mkdir 1/2/3/4; mkdir 1/2/3/4/5; mkdir "
            "1/2/3/4/5/6; mkdir 1/2/3/4/5/6/7; mkdir 1/2/3/4/5/6/7/8"},
           {"@0 s1 rename a,1/2/3/4/5/6/7/8/9/10 file parents", "limit"},
           {"@0 s1 rename a,1/2/3/4/5/6/7/8/9 file", "ok | rmdir a; mkdir 1/2/3/4/5/6/7/8/9"},
           {"ls 1/2/3/4/5/6/7/8/9/b/c/d/e/f/g", " h"});
}

static enum lock_code
step(struct lock_table *t, enum lock_op op, uint32_t flags, const char *path, const char *to)
{
    static uint64_t seq;
    struct lock_effects e;
    seq++;
    struct lock_command c = {
        .op = op,
        .flags = flags,
        .session_id = 1,
        .seq = seq,
        .ack_seq = seq - 1,
        .paths = {bytes_str(path), bytes_str(to)},
        .n_paths = to[0] != '\0' ? 2 : 1,
        .owner = bytes_str(flags == 0 ? "waits" : "holds"),
        .mode = LOCK_EXCLUSIVE,
        .kind = LOCK_KIND_MKDIR,
        .end = LOCK_RANGE_END,
        .ttl_ms = 1000,
        .wait_ms = flags == 0 ? LOCK_WAIT_FOREVER : 0,
    };
    lock_step(t, lock_counts(t).index + 1, &c, &e);
    assert_null(lock_check(t));
    return e.result.code;
}

TEST(test_only_an_empty_locked_directory_can_move_to_the_longest_path)
{
    struct lock_table *t = lock_table_new();
    struct lock_effects e;
    struct lock_command level = {.op = LOCK_OP_LEVEL, .level = 2};
    struct lock_command open = {.op = LOCK_OP_SESSION_OPEN, .ttl_ms = 1000};
    char path[LOCK_PATH_BYTES_MAX + 2];
    memset(path, 'x', sizeof path);
    for (size_t i = 255; i < sizeof path - 2; i += 256)
        path[i] = '/';
    path[LOCK_PATH_BYTES_MAX] = '\0';
    lock_step(t, 1, &level, &e);
    lock_step(t, 2, &open, &e);
    assert_int_equal(step(t, LOCK_OP_ACQUIRE, LOCK_F_PARENTS, "l", ""), LOCK_OK);
    assert_int_equal(step(t, LOCK_OP_WRITE, LOCK_F_MAKE, "l/f", ""), LOCK_OK);
    assert_int_equal(step(t, LOCK_OP_RENAME, LOCK_F_PARENTS, "l", path), LOCK_LIMIT);
    assert_int_equal(step(t, LOCK_OP_REMOVE, LOCK_F_PARENTS, "l/f", ""), LOCK_OK);
    assert_int_equal(step(t, LOCK_OP_RENAME, LOCK_F_PARENTS, "l", path), LOCK_OK);
    assert_int_equal(step(t, LOCK_OP_ACQUIRE, 0, path, ""), LOCK_QUEUED);
    t = script_reimport(t);
    struct lock_node_view v = lock_lookup(t, bytes_str(path));
    assert_true(v.type == LOCK_NODE_DIRECTORY && v.n_holds == 1 && v.n_waiters == 1);
    assert_int_equal(step(t, LOCK_OP_RELEASE, LOCK_F_PARENTS, path, ""), LOCK_OK);
    lock_table_free(t);
}
