/* The grant that LOCK_EFFECT_WAIT_READY reports, and the promise that its deadline holds. */
#include "tests/unit/raftstore/lock/lock_script.h"
#include "tests/unit/support/test.h"

/* A gateway s1, a mount s2, and a holder of the lock "a". */
#define SETUP(level)                                                                               \
    {"@0 level level=" level, "ok"}, {"open ttl=9000", "ok s1 d9000"},                             \
        {"open ttl=9000", "ok s2 d9000"},                                                          \
        {"s1 acquire a by=h X ttl=8000", "ok #1 d8000 | granted a h X#1"}
#define ACQUIRE "s1 acquire a by=http/o X no_less wait_id=w ticket=7 wait_ttl=1000"
#define POLL    {"s1 wait wait_id=w", "ok s3"}
#define WAITER  {ACQUIRE " ttl=5000", "waiting s3 | queued a http/o X; wanted a h X#1"}, POLL
#define GRANTED "ok | ended a h X#1 released; granted a http/o X#2 s3/7; ready s1 ticket=7 cursor=2"
/* The client relies on the token 2 until 1000 ms. */
#define HANDOFF SETUP("10"), WAITER, {"@100 s1 release a by=h", GRANTED " a#2 d1000"}
#define IS_HELD {"@999 s2 acquire a by=rival X", "conflict holder=http/o"}
#define RENEWED " | renewed a http/o X#2"

TEST(test_event_has_the_deadline_of_the_lease)
{
    /* A later poll extends the wait lease, but not the grant. */
    SCRIPT(HANDOFF, {"@900 s1 wait wait_id=w cursor=2", "ok s3 cursor=2"}, IS_HELD,
           {"@1000 tick", "ok | ended a http/o X#2 expired"});
    SCRIPT(SETUP("10"), {ACQUIRE " ttl=300", "waiting s3 | queued a http/o X; wanted a h X#1"},
           POLL, {"@100 s1 release a by=h", GRANTED " a#2 d400"});
}

#define QUEUE(owner, ticket)                                                                       \
    {"s1 acquire a by=http/" owner " X no_less wait_id=w ticket=" ticket                           \
     " wait_ttl=1000 ttl=5000",                                                                    \
     "waiting s3 | queued a http/" owner " X"}

TEST(test_second_unacknowledged_grant_is_reported_without_a_cursor)
{
    SCRIPT(
        SETUP("10"), WAITER, QUEUE("p", "8"), QUEUE("q", "9"),
        {"@100 s1 release a by=h", "ok | ended a h X#1 released; granted a http/o X#2 s3/7; "
                                   "ready s1 ticket=7 cursor=4 a#2 d1000; wanted a http/o X#2"},
        {"s1 release a by=http/o", "ok | ended a http/o X#2 released; granted a http/p X#3 s3/8; "
                                   "ready s1 ticket=8 cursor=0 a#3 d1000; wanted a http/p X#3"},
        {"s1 release a by=http/p", "ok | ended a http/p X#3 released; granted a http/q X#4 s3/9"},
        {"s1 wait wait_id=w", "ok s3 ticket=7 ticket=8 ticket=9 cursor=6"});
}

TEST(test_level_9_reports_no_grant_and_lets_a_mount_shorten_it)
{
    SCRIPT(SETUP("9"), WAITER, {"@100 s1 release a by=h", GRANTED},
           {"s2 renew a token=2 ttl=10", "ok #2 d1000" RENEWED},
           {"s2 renew a token=2 ttl=10", "ok #2 d110" RENEWED});
}

TEST(test_other_owners_get_no_grant_and_can_shorten_their_leases)
{
    SCRIPT(SETUP("10"), {"s1 renew a by=h ttl=500", "ok #1 d500 | renewed a h X#1"},
           {"s1 acquire a by=o X ttl=5000 wait_id=w ticket=7 wait_ttl=1000",
            "waiting s3 | queued a o X; wanted a h X#1"},
           POLL,
           {"s1 release a by=h",
            "ok | ended a h X#1 released; granted a o X#2 s3/7; ready s1 ticket=7 cursor=2"});
}

TEST(test_sets_and_pools_get_no_grant)
{
    SCRIPT(SETUP("10"),
           {"s1 acquire a,b by=http/o X ttl=5000 no_less wait_id=w ticket=7 wait_ttl=1000",
            "waiting s3 | queued a http/o X; queued b http/o X; wanted a h X#1"},
           POLL,
           {"s1 release a by=h",
            "ok | ended a h X#1 released; granted a http/o X#2 s3/7; granted b "
            "http/o X#3 s3/7; ready s1 ticket=7 cursor=2"});
    SCRIPT(SETUP("10"), {"s1 acquire b by=h X ttl=8000", "ok #2 d8000 | granted b h X#2"},
           {"s1 acquire a,b any by=http/o X ttl=5000 no_less wait_id=w ticket=7 wait_ttl=1000",
            "waiting s3 index=1 | queued a http/o X; queued b http/o X; wanted a h X#1; wanted b h "
            "X#2"},
           POLL,
           {"s1 release a by=h",
            "ok | ended a h X#1 released; refused b http/o X canceled; granted "
            "a http/o X#3 s3/7; ready s1 ticket=7 cursor=2"});
}

TEST(test_lease_that_the_owner_already_had_is_not_reported)
{
    SCRIPT(SETUP("10"),
           {"s1 acquire a by=http/o X ttl=5000 wait=inf",
            "queued | queued a http/o X; wanted a h X#1"},
           {ACQUIRE " ttl=5000", "waiting s3 | queued a http/o X"}, POLL,
           {"s1 release a by=h",
            "ok | ended a h X#1 released; granted a http/o X#2 s1/2; renewed a http/o X#2; granted "
            "a http/o X#2 s3/7; ready s1 ticket=7 cursor=3"});
    SCRIPT(
        SETUP("10"),
        {"s1 acquire a by=http/o S ttl=5000 wait=inf",
         "queued | queued a http/o S; wanted a h X#1"},
        {ACQUIRE " ttl=5000", "waiting s3 | queued a http/o X"}, POLL,
        {"s1 release a by=h",
         "ok | ended a h X#1 released; granted a http/o S#2 s1/2; converted a http/o X#3; granted "
         "a http/o X#3 s3/7; ready s1 ticket=7 cursor=3"});
}

TEST(test_renewals_of_another_session_keep_the_deadline)
{
    SCRIPT(HANDOFF, {"s2 renew a token=2 ttl=10", "ok #2 d1000" RENEWED},
           {"s2 renew a token=2 ttl=10", "ok #2 d1000" RENEWED}, IS_HELD);
    SCRIPT(HANDOFF, {"s2 renew a token=2 ttl=2000", "ok #2 d2100" RENEWED},
           {"s2 renew a by=http/o ttl=10", "ok #2 d2100" RENEWED}, IS_HELD);
}

TEST(test_repeated_acquires_keep_the_deadline)
{
    SCRIPT(HANDOFF,
           {ACQUIRE " ttl=10", "ok #2 d1000" RENEWED "; s-ended s3; ready s1 ticket=0 cursor=0"},
           {ACQUIRE " ttl=10", "ok #2 d1000" RENEWED},
           {"s1 acquire a by=http/o X ttl=10", "ok #2 d1000" RENEWED}, IS_HELD);
}

TEST(test_lease_outlives_its_wait_lease)
{
    SCRIPT(
        HANDOFF,
        {"s1 cancel by=http/o wait_id=w ticket=7", "ok | s-ended s3; ready s1 ticket=0 cursor=0"},
        {"s1 acquire a by=http/p X ttl=50 wait_id=w ticket=8 wait_ttl=50",
         "waiting s4 | queued a http/p X; wanted a http/o X#2"},
        {"@200 s1 close", "ok | refused a http/p X session_ended; s-ended s4; s-ended s1"},
        {"s2 renew a token=2 ttl=10", "ok #2 d1000" RENEWED},
        {"s2 renew a token=2 ttl=10", "ok #2 d1000" RENEWED}, IS_HELD);
}

TEST(test_shorter_wait_ttl_keeps_the_deadline)
{
    SCRIPT(HANDOFF,
           {"s1 acquire a by=http/p X ttl=50 wait_id=w ticket=8 wait_ttl=50",
            "waiting s3 | queued a http/p X; wanted a http/o X#2"},
           IS_HELD);
}

/* A gateway undoes only a token that a command has returned, and such a command renews the lease. */
TEST(test_late_undo_does_not_release_the_lease)
{
    SCRIPT(HANDOFF, {"s1 release a token=1 untouched", "not_owner"},
           {"s1 acquire a by=http/o X ttl=10 no_less", "ok #2 d1000" RENEWED},
           {"s1 release a token=2 untouched", "not_owner"}, IS_HELD);
}

TEST(test_only_a_detach_or_a_release_gives_up_the_deadline)
{
    SCRIPT(HANDOFF, {"s1 renew a token=2 ttl=10 handover=adopt adopter=p", "ok #2 d1000" RENEWED},
           {"s1 renew a token=2 ttl=10", "ok #2 d1000" RENEWED},
           {"s1 renew a token=2 ttl=10 handover=detach adopter=p", "ok #2 d1000" RENEWED},
           {"s1 renew a token=2 ttl=10 handover=adopt adopter=q", "ok #2 d110" RENEWED});
    SCRIPT(HANDOFF, {"s1 renew a token=2 ttl=10 handover=finish", "ok" RENEWED},
           {"@111 tick", "ok | ended a http/o X#2 expired"});
}

TEST(test_recovered_cluster_keeps_the_deadline)
{
    SCRIPT(HANDOFF,
           {"epoch epoch=1", "ok | s-ended s1; s-ended s2; s-ended s3; ready s1 ticket=0 cursor=0"},
           {"@999 tick", "ok"}, {"@1001 tick", "ok | ended a http/o X#2 expired"});
}

TEST(test_closed_ticket_refuses_a_late_acquire)
{
    SCRIPT(
        HANDOFF,
        {"s1 cancel by=http/o wait_id=w ticket=7", "ok | s-ended s3; ready s1 ticket=0 cursor=0"},
        {"s1 release a by=http/o token=2 owned", "ok | ended a http/o X#2 released"},
        {ACQUIRE " ttl=5000", "conflict"});
}
