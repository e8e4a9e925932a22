/* Stop holds, the release of another client's hold, and the other rules of LOCK_LEVEL_STOPS. */
#include "tests/unit/raftstore/lock/lock_script.h"
#include "tests/unit/support/test.h"

/* s1 holds, s2 waits, and s3 is the operator. */
#define SESSIONS                                                                                   \
    {"open ttl=1000", "ok s1 d1000"}, {"open ttl=900000", "ok s2 d900000"},                        \
        {"open ttl=900000", "ok s3 d900000"}
#define SETUP {"@0 level level=11", "ok"}, SESSIONS

/* The owner of a stop hold has only the first 99 bytes of a long owner, and then its hash. */
#define THIRTY         "012345678901234567890123456789"
#define LONG_OWNER_CUT THIRTY THIRTY THIRTY "012345678"
#define LONG_OWNER     THIRTY THIRTY THIRTY THIRTY

TEST(test_broken_lock_moves_when_its_holder_confirms)
{
    SCRIPT(SETUP, {"s1 acquire a by=o X uid=7", "ok #1 | granted a o X#1"},
           {"s2 acquire a by=w X wait=inf", "queued | queued a w X; wanted a o X#1"},
           {"s3 break a token=1", "ok free_in=1000 | ended a o X#1 broken; granted a stopping/o "
                                  "X#2; wanted a stopping/o X#2"},
           {"s1 release a by=o", "not_held"}, {"s1 confirm_stop a by=other", "not_held"},
           {"s1 confirm_stop a by=o token=9", "not_held"},
           {"s1 confirm_stop a by=o uid=8", "not_held"},
           {"s1 confirm_stop a by=o token=1 uid=7",
            "ok | ended a stopping/o X#2 released; granted a w X#3 s2/1"});
}

TEST(test_broken_lock_moves_when_it_would_have_expired)
{
    SCRIPT(
        SETUP, {"s1 acquire a by=o X", "ok #1 | granted a o X#1"},
        {"s1 acquire b by=o X ttl=500 delay=200", "ok #2 d500 | granted b o X#2"},
        {"@100 s3 break a token=1",
         "ok free_in=900 | ended a o X#1 broken; granted a stopping/o X#3"},
        {"s3 break b token=2", "ok free_in=600 | ended b o X#2 broken; granted b stopping/o X#4"},
        {"@600 s1 keepalive", "ok d1600 broken_index=7"},
        {"@699 s2 acquire b by=w X", "conflict holder=stopping/o"},
        {"@700 s2 acquire b by=w X", "ok #5 | ended b stopping/o X#4 expired; granted b w X#5"},
        {"@999 s2 acquire a by=w X", "conflict holder=stopping/o"},
        {"@1000 s2 acquire a by=w X", "ok #6 | ended a stopping/o X#3 expired; granted a w X#6"});
}

TEST(test_now_frees_a_lock_and_checks_the_token)
{
    SCRIPT(
        SETUP,
        {"s1 acquire a,b,c by=o X", "ok #1 | granted a o X#1; granted b o X#2; granted c o X#3"},
        {"s3 break a token=1 now", "ok | ended a o X#1 broken"},
        {"s3 break b token=2", "ok free_in=1000 | ended b o X#2 broken; granted b stopping/o X#4"},
        {"s3 break b token=2", "ok free_in=1000"}, {"s3 break b token=1 now", "not_held"},
        {"s3 break b token=2 now", "ok | ended b stopping/o X#4 released"},
        {"s3 break c token=3", "ok free_in=1000 | ended c o X#3 broken; granted c stopping/o X#5"},
        {"s3 break c token=5 now", "ok | ended c stopping/o X#5 released"});
}

TEST(test_no_client_can_use_a_stop_hold)
{
    SCRIPT(
        SETUP, {"s1 acquire a by=o X ttl=500", "ok #1 d500 | granted a o X#1"},
        {"s3 break a token=1", "ok free_in=500 | ended a o X#1 broken; granted a stopping/o X#2"},
        {"s1 renew a token=1", "not_held"}, {"s1 renew a token=2", "not_owner"},
        {"s1 release a token=2", "in_use"}, {"s1 rename a,b token=2", "not_owner"},
        {"s1 release a by=stopping/o", "invalid"},
        {"s1 acquire a by=stopping/o X ttl=9000", "invalid"},
        {"s1 acquire a by=o X ttl=500", "conflict holder=stopping/o"},
        {"s1 acquire b by=o X ttl=500 handover=stop", "invalid"});
}

TEST(test_stop_hold_covers_only_what_was_broken)
{
    SCRIPT(SETUP, {"s1 acquire slot by=o X limit=2", "ok #1 | granted slot o K2#1"},
           {"s3 break slot token=1",
            "ok free_in=1000 | ended slot o K2#1 broken; granted slot stopping/o K2#2"},
           {"s2 acquire slot by=w X limit=2", "ok #3 | granted slot w K2#3"},
           {"s2 acquire slot by=x X limit=2", "conflict holder=stopping/o"},
           {"s1 acquire f by=o X kind=posix range=0-29", "ok #4 | granted f o X#4[0-29]"},
           {"s1 release f by=o kind=posix range=10-19", "ok | ended f o X#4[10-19] released"},
           {"s3 break f token=4",
            "ok free_in=1000 | ended f o X#4[0-9] broken; ended f o X#4[20-29] broken; granted f "
            "stopping/o X#5[0-9]; granted f stopping/o X#5[20-29]"},
           {"s2 acquire f by=w X kind=posix range=10-19", "ok #6 | granted f w X#6[10-19]"},
           {"s2 acquire f by=w X kind=posix range=20-20", "conflict holder=stopping/o"},
           {"s1 confirm_stop f by=o",
            "ok | ended f stopping/o X#5[0-9] released; ended f stopping/o X#5[20-29] released"});
}

TEST(test_each_broken_holder_confirms_for_itself)
{
    SCRIPT(SETUP, {"s1 acquire a by=" LONG_OWNER "1 S", "ok #1 | granted a " LONG_OWNER "1 S#1"},
           {"s1 acquire a by=" LONG_OWNER "2 S", "ok #2 | granted a " LONG_OWNER "2 S#2"},
           {"s3 break a token=1",
            "ok free_in=1000 | ended a " LONG_OWNER
            "1 S#1 broken; granted a stopping/" LONG_OWNER_CUT "7195632524761073491 S#3"},
           {"s3 break a token=2",
            "ok free_in=1000 | ended a " LONG_OWNER
            "2 S#2 broken; granted a stopping/" LONG_OWNER_CUT "4779701070893029306 S#4"},
           {"s2 acquire a by=w X wait=inf",
            "queued | queued a w X; wanted a stopping/" LONG_OWNER_CUT
            "7195632524761073491 S#3; wanted a stopping/" LONG_OWNER_CUT "4779701070893029306 S#4"},
           {"s1 confirm_stop a by=" LONG_OWNER "2",
            "ok | ended a stopping/" LONG_OWNER_CUT "4779701070893029306 S#4 released"},
           {"s1 confirm_stop a by=" LONG_OWNER "1",
            "ok | ended a stopping/" LONG_OWNER_CUT
            "7195632524761073491 S#3 released; granted a w X#5 s2/1"});
}

TEST(test_file_cannot_escape_its_stop_hold)
{
    SCRIPT(
        SETUP, {"s1 write f make text=x", "ok #1 | file f#1"},
        {"s1 acquire f by=o X kind=flock in=1 fd=1", "ok #2 | granted f o X#2"},
        {"s3 break f token=2", "ok free_in=1000 | ended f o X#2 broken; granted f stopping/o X#3"},
        {"s2 rename f,g file in=1 into=1", "conflict"},
        {"s2 link f,g file in=1 into=1", "ok | file g#1"},
        {"s2 acquire g by=w X kind=flock in=1 fd=1", "conflict holder=stopping/o"},
        {"s1 confirm_stop f by=o in=1 fd=1", "ok | ended f stopping/o X#3 released"});
}

TEST(test_broken_session_keeps_its_locks_until_its_deadline)
{
    SCRIPT(SETUP,
           {"s1 acquire t/.holdfast by=o X parents", "ok #1 | mkdir t; granted t/.holdfast o X#1"},
           {"s1 acquire t/a by=o X", "ok #2 | granted t/a o X#2"},
           {"s3 break target=1",
            "ok free_in=1000 | ended t/.holdfast o X#1 broken; ended t/a o X#2 broken; s-ended s1; "
            "granted t/.holdfast stopping/o X#3; granted t/a stopping/o X#4"},
           {"@999 s2 acquire t/b by=w X", "conflict holder=stopping/o at=t/.holdfast"},
           {"s3 confirm_stop t/.holdfast by=o", "ok | ended t/.holdfast stopping/o X#3 released"},
           {"s2 acquire t/b by=w X", "ok #5 | granted t/b w X#5"},
           {"s2 acquire t/a by=w X", "conflict holder=stopping/o"});
}

TEST(test_hold_inside_its_owners_tree_needs_now)
{
    SCRIPT(SETUP,
           {"s1 acquire t/.holdfast by=o X parents", "ok #1 | mkdir t; granted t/.holdfast o X#1"},
           {"s1 acquire t/a by=o X", "ok #2 | granted t/a o X#2"},
           {"s3 break t/a token=2", "conflict"}, {"s3 break t/.holdfast token=1", "conflict"},
           {"s3 break t/a token=2 now", "ok | ended t/a o X#2 broken"});
}

TEST(test_lease_without_a_worker_is_free_immediately)
{
    SCRIPT(SETUP, {"s1 acquire a by=http/u/o X ttl=500", "ok #1 d500 | granted a http/u/o X#1"},
           {"s1 renew a token=1 ttl=500 handover=detach", "ok #1 d500 | renewed a http/u/o X#1"},
           {"s3 break a token=1", "ok | ended a http/u/o X#1 broken"});
}

TEST(test_release_does_not_end_another_clients_work)
{
    SCRIPT(
        SETUP, {"s1 acquire session by=o X", "ok #1 | granted session o X#1"},
        {"s2 release session token=1", "in_use"}, {"s1 release session token=1 idle", "in_use"},
        {"s1 acquire kept by=o X ttl=500 kind=excl", "ok #2 d500 | granted kept o X#2"},
        {"s1 renew kept token=2 handover=keep", "ok #2 d500 | renewed kept o X#2"},
        {"s2 release kept token=2 idle", "in_use"},
        {"s2 release kept token=2", "ok | ended kept o X#2 released"},
        {"s1 acquire http by=http/u/o X ttl=500", "ok #3 d500 | granted http http/u/o X#3"},
        {"s2 release http by=http/u/o idle", "in_use"},
        {"s1 renew http token=3 ttl=500 handover=detach", "ok #3 d500 | renewed http http/u/o X#3"},
        {"s2 release http token=3 idle", "ok | ended http http/u/o X#3 released"},
        {"s1 acquire job by=o X ttl=500 job=2", "ok #4 d500 | granted job o X#4"},
        {"s2 release job token=4 idle", "in_use"},
        {"s1 renew job token=4 ttl=400 handover=finish", "ok | renewed job o X#4"},
        {"s2 release job token=4 idle", "ok | ended job o X#4 released"},
        {"s1 acquire plain by=o X ttl=500 kind=excl", "ok #5 d500 | granted plain o X#5"},
        {"s2 release plain token=5 idle", "ok | ended plain o X#5 released"});
}

TEST(test_only_run_declares_its_job_finished_with_a_note)
{
    SCRIPT(
        SETUP, {"s1 acquire a by=o X ttl=500 job=2 pid=7", "ok #1 d500 | granted a o X#1"},
        {"s2 note a token=1 ended", "not_owner"}, {"s2 release a token=1 idle", "in_use"},
        {"s1 note a token=1 ended", "ok #1 d500 | noted a o X#1"},
        {"s3 break a token=1", "ok | ended a o X#1 broken"},
        {"s1 acquire a by=http/u/o X ttl=500 job=2 ended", "ok #2 d500 | granted a http/u/o X#2"},
        {"s2 release a token=2 idle", "in_use"});
}

TEST(test_keepalive_only_lengthens_a_session)
{
    SCRIPT(SETUP, {"s1 keepalive ttl=5000", "ok d5000"}, {"@10 s1 keepalive ttl=20", "ok d5010"},
           {"@20 s1 keepalive", "ok d5020"});
}

TEST(test_symbolic_link_cannot_be_locked_by_name)
{
    SCRIPT(SETUP, {"s1 write l make create kind=symlink text=f", "ok #1 | file l#1"},
           {"s2 acquire l by=w X", "is_link"});
}

TEST(test_level_10_keeps_its_results)
{
    SCRIPT({"@0 level level=10", "ok"}, SESSIONS,
           {"s1 acquire a,b by=o X", "ok #1 | granted a o X#1; granted b o X#2"},
           {"s3 break a token=1", "ok | ended a o X#1 broken"},
           {"s2 release b token=2", "ok | ended b o X#2 released"},
           {"s1 keepalive ttl=5000", "ok d1000"}, {"s1 confirm_stop a by=o", "invalid"},
           {"s1 acquire a by=o X ttl=500 handover=keep", "invalid"},
           {"s1 acquire a by=stopping/o X", "ok #3 | granted a stopping/o X#3"},
           {"s1 write l make create kind=symlink text=f", "ok #4 | file l#4"},
           {"s2 acquire l by=w X", "ok #5 | granted l w X#5"});
}
