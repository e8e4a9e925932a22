/* The lock table checks a command's preconditions in the step that applies it (feature level 7). */
#include "tests/unit/raftstore/lock/lock_script.h"
#include "tests/unit/support/test.h"

/* Two sessions and the empty file "a", which has id 1.  These are log entries 1 to 4. */
#define SETUP                                                                                      \
    {"@0 level level=7", "ok"}, {"open ttl=9000", "ok s1 d9000"},                                  \
        {"open ttl=9000", "ok s2 d9000"}, {"s1 write a make create in=1", "ok #1 | file a#1"}

TEST(test_write_needs_its_lock)
{
    SCRIPT(SETUP, {"s1 acquire a by=o1 kind=flock X in=1 fd=1", "ok #2 | granted a o1 X#2"},
           {"s1 write a text=one in=1 fd=1 held_by=o1", "ok #1 | file a#1"},
           {"s1 release a by=o1 in=1 fd=1", "ok | ended a o1 X#2 released"},
           {"s2 acquire a by=o2 kind=flock X in=1 fd=1", "ok #3 | granted a o2 X#3"},
           {"s1 write a text=two in=1 fd=1 held_by=o1", "not_held"},
           {"see a", "lock o2 X#3 file#1 0:0 0644 'one' times=0,0"});
}

TEST(test_lock_covers_writes_through_every_name)
{
    SCRIPT(SETUP, {"s1 link a,b file in=1 into=1", "ok | file b#1"},
           {"s1 acquire a by=o1 kind=flock X in=1 fd=1", "ok #2 | granted a o1 X#2"},
           {"s1 write b text=one in=1 held_by=o1", "ok #1 | file b#1"},
           {"s1 write b text=two in=1 held_by=o2", "not_held"});
}

TEST(test_write_needs_its_lease)
{
    SCRIPT(
        SETUP, {"s1 acquire a by=o1 X ttl=100", "ok #2 d100 | granted a o1 X#2"},
        {"s1 write a text=one in=1 fd=1 held_token=2", "ok #1 | file a#1"},
        {"@100 s1 write a text=two in=1 fd=1 held_token=2", "not_held | ended a o1 X#2 expired"});
}

TEST(test_command_does_not_overtake_a_change)
{
    SCRIPT(SETUP, {"s1 acquire a by=o1 kind=flock X in=1 fd=1", "ok #2 | granted a o1 X#2"},
           {"s1 release a by=o1 in=1 fd=1 seq=4 after=3", "early"},
           {"s1 write a text=one in=1 fd=1 held_by=o1 seq=3", "ok #1 | file a#1"},
           {"s1 release a by=o1 in=1 fd=1 seq=4 after=3", "ok | ended a o1 X#2 released"},
           {"s1 write a text=two in=1 fd=1 seq=5 after=3 ack=4", "ok #1 | file a#1"});
}

TEST(test_revoked_change_never_runs)
{
    SCRIPT(SETUP, {"s1 cancel seq=2", "not_found"},
           {"s1 write a text=late in=1 fd=1 seq=2", "not_found again@0"},
           {"see a", "lock file#1 0:0 0644 '' times=0,0"});
}

TEST(test_break_stops_changes_in_progress)
{
    SCRIPT(SETUP, {"s1 acquire l by=o1 kind=flock X", "ok #2 | granted l o1 X#2"},
           {"s2 break l token=2", "ok | ended l o1 X#2 broken"}, /* Log entry 6. */
           {"s1 write a text=one in=1 fd=1 known=5", "broken"},
           {"s2 write a text=two in=1 fd=1 known=5", "ok #1 | file a#1"},
           {"s1 write a text=new in=1 fd=1 known=6", "ok #1 | file a#1"});
}

TEST(test_break_stops_only_changes_that_list_the_lock)
{
    SCRIPT(SETUP, {"level level=8", "ok"},
           {"s1 acquire l by=o1 kind=flock X", "ok #2 | granted l o1 X#2"},
           {"s1 acquire m by=o2 kind=posix X range=0-4", "ok #3 | granted m o2 X#3[0-4]"},
           {"s1 acquire m by=o2 kind=posix X range=10-14", "ok #4 | granted m o2 X#4[10-14]"},
           {"s2 break l token=2", "ok | ended l o1 X#2 broken"},
           {"s1 write a text=x in=1 fd=1 known=99 fence=o1:0", "broken"},
           {"s1 write a text=x in=1 fd=1 known=5 fence=none", "ok #1 | file a#1"},
           {"s1 write a text=x in=1 fd=1 known=5 fence=o2:9", "ok #1 | file a#1"},
           {"s2 break m token=3", "ok | ended m o2 X#3[0-4] broken"},
           {"s1 write a text=x in=1 fd=1 fence=o2:9", "broken"},
           {"s1 write a text=x in=1 fd=1 fence=malformed", "invalid"});
}

TEST(test_remove_spares_a_file_that_replaced_its_target)
{
    SCRIPT(SETUP, {"s2 remove a in=1 entry=1", "ok | removed a#1"},
           {"s2 write a make create in=1", "ok #2 | file a#2"},
           {"s1 remove a in=1 entry=1", "not_found"},
           {"s1 remove a in=1 entry=1 held_by=o1", "not_found"},
           {"s1 rename a,b file in=1 into=1 entry=1", "not_found"}, {"ls /", " a"});
}

TEST(test_rename_replaces_only_the_checked_entry)
{
    SCRIPT(SETUP, {"s2 write b make create in=1", "ok #2 | file b#2"},
           {"s1 rename a,b file replace in=1 into=1 entry2=9", "not_held"},
           {"s1 rename a,b file replace in=1 into=1 entry2=2",
            "ok | removed b#2; removed a#1; file b#1"},
           {"ls /", " b"});
}

TEST(test_rename_replaces_an_unchecked_entry_of_its_user_from_level_8)
{
    SCRIPT(SETUP, {"s2 write b make create in=1 uid=5", "ok #2 | file b#2"},
           {"s1 rename a,b file replace in=1 into=1 entry2=9 as=5", "not_held"},
           {"level level=8", "ok"}, {"s1 rename a,b file replace in=1 into=1 entry2=9", "not_held"},
           {"s1 rename a,b file replace in=1 into=1 entry2=9 as=6", "not_held"},
           {"s1 rename a,b file replace in=1 into=1 entry2=9 as=5",
            "ok | removed b#2; removed a#1; file b#1"});
}

TEST(test_remove_spares_a_locked_file)
{
    SCRIPT(SETUP, {"s2 acquire a by=o2 kind=flock S in=1 fd=1", "ok #2 | granted a o2 S#2"},
           {"s1 remove a in=1 unlocked", "not_owner"},
           {"s2 release a by=o2 in=1 fd=1", "ok | ended a o2 S#2 released"},
           {"s1 remove a in=1 unlocked", "ok | removed a#1"});
}

TEST(test_holder_removes_and_unlocks_in_one_step)
{
    SCRIPT(SETUP, {"s1 acquire a by=o1 kind=flock X", "ok #2 | granted a o1 X#2"},
           {"s2 acquire a by=o2 kind=flock X wait=inf", "queued | queued a o2 X; wanted a o1 X#2"},
           {"s1 remove a in=1 unlock held_by=o1",
            "ok | ended a o1 X#2 released; removed a#1; granted a o2 X#3 s2/1"},
           {"s2 write a make in=1", "ok #4 | file a#4"},
           {"s1 remove a in=1 unlock held_by=o1", "not_held"});
}

TEST(test_waiters_of_all_names_are_served_in_order)
{
    SCRIPT({"@0 level level=7", "ok"}, {"open ttl=9000", "ok s1 d9000"},
           {"open ttl=9000", "ok s2 d9000"},
           {"s1 acquire a by=o1 X kind=excl ttl=100 make in=1", "ok #1 d100 | granted a o1 X#1"},
           {"s1 link a,b token=1 kind=excl in=1 into=1", "ok #2 d100 | granted b o1 X#2"},
           {"s2 acquire a by=o2 X wait=inf", "queued | queued a o2 X; wanted a o1 X#1"},
           {"s2 acquire b by=o3 X wait=inf", "queued | queued b o3 X; wanted b o1 X#2"},
           {"s1 release a token=1 leave in=1",
            "ok | ended b o1 X#2 left released; ended a o1 X#1 released; file a#1; granted a o2 "
            "X#3 s2/1; wanted a o2 X#3"},
           {"s2 release a by=o2", "ok | ended a o2 X#3 released; granted a o3 X#4 s2/2"});
}

TEST(test_link_to_the_name_that_its_file_was_renamed_to_fails_with_exists)
{
    /* The caller last saw the file as "b", and has looked up "a" before the file got that name. */
    SCRIPT(SETUP, {"s1 link b,a file in=1 into=1 fd=1", "exists"});
}

TEST(test_renewal_sets_the_time_of_the_file)
{
    SCRIPT({"@0 level level=7", "ok"}, {"open ttl=9000", "ok s1 d9000"},
           {"s1 acquire a by=o1 X kind=excl ttl=100 make in=1", "ok #1 d100 | granted a o1 X#1"},
           {"s1 write a text=one token=1 in=1", "ok #1 | file a#1"},
           {"@10 s1 renew a token=1 touch mtime=7", "ok #1 d110 | renewed a o1 X#1; file a#1"},
           {"see a", "lock o1 X#1 file#1 0:0 0000 'one' times=0,10,m7 with#1"});
}

TEST(test_delayed_request_does_not_draw_its_owner_to_a_vacated_name)
{
    SCRIPT(SETUP, {"s1 acquire a by=o1 kind=flock S in=1 fd=1", "ok #2 | granted a o1 S#2"},
           {"s1 rename a,b file in=1 into=1", "ok | removed a#1; renamed a->b o1 S#2^3; file b#1"},
           {"s2 acquire b by=o2 kind=flock S in=1 fd=1", "ok #4 | granted b o2 S#4"},
           {"s1 acquire a by=o1 kind=flock S in=1", "ok #5 | granted a o1 S#5"},
           {"s1 acquire a by=o1 kind=flock X in=1 fd=1", "conflict holder=o2"});
}

TEST(test_retried_create_does_not_report_a_later_lease)
{
    SCRIPT(SETUP, {"s2 acquire l by=o2 X kind=excl ttl=100 seq=1", "ok #2 d100 | granted l o2 X#2"},
           {"s2 release l token=2 seq=2", "ok | ended l o2 X#2 released"},
           {"s2 acquire l by=o2 X kind=excl ttl=100 seq=3", "ok #3 d100 | granted l o2 X#3"},
           {"s2 acquire l by=o2 X kind=excl ttl=100 seq=1", "session_ended again@0"});
}

TEST(test_retried_flock_survives_an_upgrade_but_not_a_release)
{
    SCRIPT(SETUP, {"s2 acquire a by=o2 S kind=flock seq=1", "ok #2 | granted a o2 S#2"},
           {"s2 acquire a by=o2 X kind=flock seq=2", "ok #3 | converted a o2 X#3"},
           {"s2 acquire a by=o2 S kind=flock seq=1", "ok #2 again@0"},
           {"s2 release a by=o2 seq=3", "ok | ended a o2 X#3 released"},
           {"s2 acquire a by=o2 X kind=flock seq=4", "ok #4 | granted a o2 X#4"},
           {"s2 acquire a by=o2 S kind=flock seq=1", "session_ended again@0"});
}

TEST(test_retried_acquire_does_not_report_a_later_session_hold)
{
    SCRIPT(SETUP, {"s2 acquire l by=o2 X seq=1", "ok #2 | granted l o2 X#2"},
           {"s2 release l by=o2 seq=2", "ok | ended l o2 X#2 released"},
           {"s2 acquire l by=o2 X seq=3", "ok #3 | granted l o2 X#3"},
           {"s2 acquire l by=o2 X seq=1", "session_ended again@0"});
}

TEST(test_retried_lease_survives_an_upgrade_but_not_a_release)
{
    SCRIPT(SETUP, {"s2 acquire l by=o2 S ttl=900 seq=1", "ok #2 d900 | granted l o2 S#2"},
           {"s2 acquire l by=o2 X ttl=900 seq=2", "ok #3 d900 | converted l o2 X#3"},
           {"s2 acquire l by=o2 S ttl=900 seq=1", "ok #2 d900 again@0"},
           {"s2 release l by=o2 seq=3", "ok | ended l o2 X#3 released"},
           {"s2 acquire l by=o2 X ttl=900 seq=4", "ok #4 d900 | granted l o2 X#4"},
           {"s2 acquire l by=o2 S ttl=900 seq=1", "session_ended again@0"});
}

TEST(test_retry_does_not_report_a_deadline_beyond_the_later_lease)
{
    SCRIPT(SETUP, {"s2 acquire l by=o2 S ttl=900 seq=1", "ok #2 d900 | granted l o2 S#2"},
           {"s2 release l by=o2 seq=2", "ok | ended l o2 S#2 released"},
           {"s2 acquire l by=o2 S ttl=100 seq=3", "ok #3 d100 | granted l o2 S#3"},
           {"s2 acquire l by=o2 X ttl=100 seq=4", "ok #4 d100 | converted l o2 X#4"},
           {"s2 acquire l by=o2 S ttl=900 seq=1", "session_ended again@0"});
}

TEST(test_write_to_a_renamed_lease_spares_the_file_that_it_left)
{
    SCRIPT(SETUP, {"s1 acquire l by=api X ttl=100", "ok #2 d100 | granted l api X#2"},
           {"s1 write l token=2 text=old", "ok #2 | file l#2"},
           {"s1 rename l,m token=2", "ok #2 d100 | renamed l->m api X#2^3"},
           {"s2 write m text=new in=1 fd=2 or_name", "conflict"});
}

TEST(test_credentials_are_checked_against_the_file)
{
    SCRIPT(SETUP, {"s1 write a uid=7 gid=8 perm=0040", "ok #1 | file a#1"},
           {"s1 write a text=x as=7 needs=2", "ok #1 | file a#1"},
           {"s1 write a text=x as=8 needs=2", "not_owner"},
           {"s1 write a perm=0666 as=8 needs=8", "not_owner"},
           {"s1 write a text=x in=1 as=8 needs=18", "not_owner"},
           {"s1 write a text=x in=1 fd=1 as=8 needs=18", "ok #1 | file a#1"},
           {"s1 acquire free,a by=o1 X as=9 needs=1", "not_owner"},
           {"s1 acquire a by=o1 X as=8 needs=1", "ok #2 | granted a o1 X#2"});
}

TEST(test_hold_without_a_file_restricts_writers_but_not_lockers)
{
    SCRIPT(SETUP, {"s1 acquire b by=o1 kind=flock S uid=7 perm=0600", "ok #2 | granted b o1 S#2"},
           {"s2 write b make text=x as=8 needs=2", "not_owner"},
           {"s2 acquire b by=o2 kind=flock S as=8 needs=1", "ok #3 | granted b o2 S#3"},
           {"s2 write b make text=x as=8 needs=2 held_by=o2", "ok #4 | file b#4"});
}
