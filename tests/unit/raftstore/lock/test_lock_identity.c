/* File identity in the lock table: rename, remove and directories. */
#include "tests/unit/raftstore/lock/lock_script.h"
#include "tests/unit/support/test.h"

TEST(test_ids_are_invalid_below_their_feature_level)
{
    SCRIPT({"@0 level level=3", "ok"}, {"open ttl=9000", "ok s1 d9000"},
           {"s1 write a make in=1", "invalid"}, {"level level=4", "ok"},
           {"s1 write a make in=1", "ok #1 | file a#1"}, {"s1 write a make create in=1", "exists"});
}

/* The parent id decides which lock is taken, not the path that the mount saw last. */
TEST(test_parent_id_overrides_the_path)
{
    SCRIPT(
        {"@0 level level=4", "ok"}, {"open ttl=9000", "ok s1 d9000"},
        {"open ttl=9000", "ok s2 d9000"}, {"s1 mkdir d", "ok | mkdir d"},
        {"s1 rename d,e file in=1 into=1", "ok | rmdir d; mkdir e"}, {"s1 mkdir d", "ok | mkdir d"},
        {"s2 acquire d/job by=o2 kind=flock X in=2", "ok #1 | granted e/job o2 X#1"},
        {"s1 acquire e/job by=o1 kind=flock X", "conflict holder=o2"},
        {"s2 release d/job by=o2 in=2", "ok | ended e/job o2 X#1 released"},
        {"s1 rmdir e", "ok | rmdir e"}, {"s2 acquire d/job by=o2 kind=flock X in=2", "no_parent"});
}

TEST(test_lease_in_a_renamed_directory_reports_its_path)
{
    SCRIPT(
        {"@0 level level=4", "ok"}, {"open ttl=9000", "ok s1 d9000"},
        {"s1 mkdir d", "ok | mkdir d"}, {"s1 rename d,e file in=1 into=1", "ok | rmdir d; mkdir e"},
        {"s1 acquire d/job by=o1 X kind=excl ttl=100 in=2 seq=3",
         "ok #1 d100 at=e/job | granted e/job o1 X#1"},
        {"s1 acquire d/job by=o1 X kind=excl ttl=100 in=2 seq=3", "ok #1 d100 at=e/job again@0"});
}

/* A mkdir lease and the directory that it becomes have one id. */
TEST(test_mkdir_lease_keeps_its_id_as_a_directory)
{
    SCRIPT({"@0 level level=4", "ok"}, {"open ttl=9000", "ok s1 d9000"},
           {"open ttl=9000", "ok s2 d9000"},
           {"s1 acquire m by=o1 X kind=mkdir ttl=100 in=1", "ok #1 d100 | granted m o1 X#1"},
           {"s1 write stale/a make create in=0x0800000000000001", "ok #2 | mkdir m; file m/a#2"},
           {"s1 write stale/b make create in=0x0800000000000001", "ok #3 | file m/b#3"},
           {"ls m", " a b"});
}

/* The holder gets a new token, its first token stays valid, and waiters follow the file. */
TEST(test_rename_moves_lock)
{
    SCRIPT({"@0 level level=4", "ok"}, {"open ttl=9000", "ok s1 d9000"},
           {"open ttl=9000", "ok s2 d9000"}, {"s1 write a make create in=1", "ok #1 | file a#1"},
           {"s1 acquire a by=o1 kind=flock X in=1 fd=1", "ok #2 | granted a o1 X#2"},
           {"s2 acquire a by=o2 kind=flock X in=1 fd=1 wait=inf",
            "queued | queued a o2 X; wanted a o1 X#2"},
           {"s2 rename a,b file in=1 into=1", "conflict"},
           {"s1 rename a,b file in=1 into=1", "ok | removed a#1; renamed a->b o1 X#2^3; file b#1"},
           {"s1 rename b,c file in=1 into=1", "ok | removed b#1; renamed b->c o1 X#2^4; file c#1"},
           {"s1 note c token=3 note=x", "ok #2 | noted c o1 X#2^4"},
           {"s1 release c token=2", "ok | ended c o1 X#2^4 released; granted c o2 X#5 s2/1"});
}

/* An older mount cannot follow the file, neither to wait nor to write. */
TEST(test_waiter_of_an_older_mount_blocks_rename)
{
    SCRIPT({"@0 level level=4", "ok"}, {"open ttl=9000", "ok s1 d9000"},
           {"open ttl=9000", "ok s2 d9000"}, {"s1 write a make create in=1", "ok #1 | file a#1"},
           {"s1 acquire a by=o1 kind=flock X in=1 fd=1", "ok #2 | granted a o1 X#2"},
           {"s2 acquire a by=o2 kind=flock X wait=inf", "queued | queued a o2 X; wanted a o1 X#2"},
           {"s1 rename a,b file in=1 into=1", "conflict"},
           {"s2 cancel cancel=1", "ok | refused a o2 X canceled"},
           {"s1 rename a,b file in=1 into=1", "ok | removed a#1; renamed a->b o1 X#2^3; file b#1"},
           {"s2 write a token=1 anywhere text=x", "not_found"},
           {"s2 write a in=1 fd=1 text=x", "ok #1 | file b#1"});
}

/* The lease keeps its token, and releasing it removes the replacement file. */
TEST(test_rename_over_own_lease_keeps_the_lease)
{
    SCRIPT({"@0 level level=4", "ok"}, {"open ttl=9000", "ok s1 d9000"},
           {"open ttl=9000", "ok s2 d9000"}, {"s1 write a make create in=1", "ok #1 | file a#1"},
           {"s1 acquire l by=o1 X kind=excl ttl=100 make in=1", "ok #2 d100 | granted l o1 X#2"},
           {"s1 rename a,l file replace in=1 into=1", "exists"},
           {"s1 rename a,l file replace in=1 into=1 replaced=2",
            "ok | removed l#2; removed a#1; file l#1"},
           {"see l", "lock o1 X#2 file#1 0:0 0644 '' times=0,0 with#2"},
           {"s1 release l token=2", "ok | ended l o1 X#2 released; removed l#1"});
}

/* A directory cannot be renamed while a holder by name has a lock below it. */
TEST(test_lock_held_by_name_blocks_directory_rename)
{
    SCRIPT(
        {"@0 level level=4", "ok"}, {"open ttl=9000", "ok s1 d9000"},
        {"open ttl=9000", "ok s2 d9000"}, {"s1 mkdir d", "ok | mkdir d"},
        {"s2 acquire d/job by=api X ttl=100", "ok #1 d100 | granted d/job api X#1"},
        {"s1 rename d,e file in=1 into=1", "conflict"},
        {"s2 release d/job token=1", "ok | ended d/job api X#1 released"},
        {"s2 acquire d/job by=o2 X kind=excl ttl=100 in=2", "ok #2 d100 | granted d/job o2 X#2"},
        {"s1 rename d,e file in=1 into=1", "ok | renamed d/job->e/job o2 X#2^3; rmdir d; mkdir e"});
}

/* The lock of a removed file neither blocks nor releases that of its successor. */
TEST(test_lock_of_a_removed_file_is_independent)
{
    SCRIPT({"@0 level level=4", "ok"}, {"open ttl=9000", "ok s1 d9000"},
           {"open ttl=9000", "ok s2 d9000"}, {"s1 write a make create in=1", "ok #1 | file a#1"},
           {"s1 acquire a by=o1 kind=flock X in=1 fd=1", "ok #2 | granted a o1 X#2"},
           {"s2 acquire a by=o2 kind=flock X in=1 fd=1 wait=inf removed",
            "queued | queued a o2 X; wanted a o1 X#2"},
           {"s2 acquire a by=o3 kind=flock X in=1 fd=1 wait=inf", "queued | queued a o3 X"},
           {"s2 remove a in=1",
            "ok | refused a o3 X not_found; renamed a->/removed/1 o1 X#2; removed a#1"},
           {"s2 write a make create in=1", "ok #3 | file a#3"},
           {"s2 acquire a by=o4 kind=flock X in=1 fd=3", "ok #4 | granted a o4 X#4"},
           {"s1 write a in=1 fd=1 text=x", "not_found"},
           {"s1 acquire a by=o5 kind=flock X in=1 fd=1", "not_found"},
           {"s1 release a by=o1 in=1 fd=1",
            "ok | ended /removed/1 o1 X#2 released; granted /removed/1 o2 X#5 s2/1"},
           {"see a", "lock o4 X#4 file#3 0:0 0644 '' times=0,0"});
}

TEST(test_holder_by_name_keeps_a_removed_name)
{
    SCRIPT({"@0 level level=4", "ok"}, {"open ttl=9000", "ok s1 d9000"},
           {"open ttl=9000", "ok s2 d9000"}, {"s1 write a make create in=1", "ok #1 | file a#1"},
           {"s1 acquire a by=o1 kind=flock X in=1 fd=1 or_name", "ok #2 | granted a o1 X#2"},
           {"s2 remove a in=1", "ok | removed a#1"},
           {"s2 acquire a by=o2 kind=flock X in=1", "conflict holder=o1"},
           {"s1 release a by=o1 in=1 fd=1 or_name", "ok | ended a o1 X#2 released"});
}

/* The waiters of a holder by name stay at the name, even if that hold ends first. */
TEST(test_waiters_stay_at_the_name)
{
    SCRIPT({"@0 level level=4", "ok"}, {"open ttl=9000", "ok s1 d9000"},
           {"open ttl=9000", "ok s2 d9000"},
           {"s1 acquire a by=o1 kind=flock S in=1", "ok #1 | granted a o1 S#1"},
           {"s2 acquire a by=o2 kind=flock S", "ok #2 | granted a o2 S#2"},
           {"s2 write a make", "ok #3 | file a#3"},
           {"s1 acquire a by=o1 kind=ofd X in=1 fd=3 wait=inf",
            "queued | queued a o1 X; wanted a o2 S#2"},
           {"s2 remove a in=1", "ok | removed a#3"},
           {"s1 acquire a by=o1 kind=ofd X in=1 fd=3 wait=inf range=0-9",
            "queued | queued a o1 X[0-9]"},
           {"s1 release a token=1", "ok | ended a o1 S#1 released"},
           {"s2 release a by=o2", "ok | ended a o2 S#2 released; granted a o1 X#4 s1/2; ended a o1 "
                                  "X#4 released; granted a o1 X#5 s1/3"});
}

/* The text outlives the lease, and the id of a removed file is not used again. */
TEST(test_contents_outlive_an_api_lease)
{
    SCRIPT({"@0 level level=4", "ok"}, {"open ttl=9000", "ok s1 d9000"},
           {"open ttl=9000", "ok s2 d9000"},
           {"s1 acquire a by=api X ttl=100", "ok #1 d100 | granted a api X#1"},
           {"s1 write a token=1 text=x", "ok #1 | file a#1"},
           {"s2 remove a in=1", "ok | removed a#1"},
           {"s1 write a token=1 text=y", "ok #2 | file a#2"},
           {"@100 tick", "ok | ended a api X#1 expired"},
           {"see a", "lock file#2 0:0 0000 'y' times=0,0"});
}

/* The file stays at the old name, so the lease must not become a second name of it. */
TEST(test_renamed_api_lease_gets_new_file)
{
    SCRIPT({"@0 level level=4", "ok"}, {"open ttl=9000", "ok s1 d9000"},
           {"s1 acquire a by=api X ttl=100", "ok #1 d100 | granted a api X#1"},
           {"s1 write a token=1 text=old", "ok #1 | file a#1"},
           {"s1 rename a,b token=1", "ok #1 d100 | renamed a->b api X#1^2"},
           {"s1 write b token=1 text=new", "ok #3 | file b#3"});
}

/* A locked file outlives the lease of its directory, which takes no new files. */
TEST(test_expired_directory_remains_until_its_file_is_unlocked)
{
    SCRIPT({"@0 level level=4", "ok"}, {"open ttl=9000", "ok s1 d9000"},
           {"open ttl=9000", "ok s2 d9000"},
           {"s1 acquire m by=o1 X kind=mkdir ttl=100 in=1", "ok #1 d100 | granted m o1 X#1"},
           {"s1 write m/a make create in=0x0800000000000001", "ok #2 | mkdir m; file m/a#2"},
           {"s2 acquire m/a by=o2 kind=flock X in=0x0800000000000001 fd=2",
            "ok #3 | granted m/a o2 X#3"},
           {"@100 s2 write m/b make create in=0x0800000000000001",
            "no_parent | ended m o1 X#1 expired"},
           {"s1 acquire m by=o3 X kind=mkdir ttl=100 in=1", "is_dir"},
           {"s2 release m/a by=o2 in=0x0800000000000001 fd=2",
            "ok | ended m/a o2 X#3 released; removed m/a#2; rmdir m"});
}

/* Evicting the last holder removes the file, so the request locks the removed file. */
TEST(test_eviction_removes_file)
{
    SCRIPT({"@0 level level=4", "ok"}, {"open ttl=9000", "ok s1 d9000"},
           {"open ttl=9000", "ok s2 d9000"}, {"open ttl=50", "ok s3 d50"},
           {"s1 acquire m by=o1 X kind=mkdir ttl=100 in=1", "ok #1 d100 | granted m o1 X#1"},
           {"s1 write m/a make create in=0x0800000000000001", "ok #2 | mkdir m; file m/a#2"},
           {"s3 acquire m/a by=o3 kind=flock X in=0x0800000000000001 fd=2",
            "ok #3 | granted m/a o3 X#3"},
           {"@100 tick", "ok | lapsed s3; ended m o1 X#1 expired"},
           {"s2 acquire m/a by=o2 kind=flock X in=0x0800000000000001 fd=2 removed",
            "ok #4 | ended m/a o3 X#3 session_ended; s-ended s3; removed m/a#2; rmdir m; granted "
            "/removed/2 o2 X#4"});
}

TEST(test_too_big_is_reported_only_to_mounts_with_ids)
{
    SCRIPT({"@0 level level=4", "ok"}, {"open ttl=9000", "ok s1 d9000"},
           {"open ttl=9000", "ok s2 d9000"}, {"s1 write a make create in=1", "ok #1 | file a#1"},
           {"s1 write a text=x at=16384 in=1 fd=1", "too_big"},
           {"s1 write a text=x at=16384", "limit"});
}
