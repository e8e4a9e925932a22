/* Handovers, receipts, and the requests that can choose among locks or slots. */
#include "tests/unit/raftstore/lock/lock_script.h"
#include "tests/unit/support/test.h"

/* Two gateways, s1 and s2. */
#define SETUP                                                                                      \
    {"@0 level level=9", "ok"}, {"open ttl=900000", "ok s1 d900000"},                              \
        {"open ttl=900000", "ok s2 d900000"}

TEST(test_lease_has_one_adopter_at_a_time)
{
    SCRIPT(
        SETUP, {"s1 acquire a by=o X ttl=50", "ok #1 d50 | granted a o X#1"},
        {"s1 renew a token=1 ttl=5000 handover=detach", "ok #1 d5000 | renewed a o X#1"},
        {"@10 s2 renew a token=1 ttl=100 handover=adopt adopter=x", "ok #1 d110 | renewed a o X#1"},
        {"s1 renew a token=1 ttl=100 handover=adopt adopter=y", "conflict"},
        {"@20 s1 renew a token=1 ttl=100 handover=adopt adopter=x", "ok #1 d120 | renewed a o X#1"},
        {"s1 renew a token=1 ttl=5000 handover=detach", "ok #1 d120"},
        {"@30 s2 renew a token=1 ttl=100 no_less", "ok #1 d130 | renewed a o X#1"},
        {"s1 renew a token=1 ttl=100 handover=adopt adopter=y", "conflict"},
        {"@40 s1 renew a token=1 ttl=900 handover=detach adopter=x",
         "ok #1 d940 | renewed a o X#1"},
        {"s2 renew a token=1 ttl=100 handover=adopt adopter=x", "conflict"},
        {"@50 s2 renew a token=1 ttl=100 handover=adopt adopter=y",
         "ok #1 d150 | renewed a o X#1"});
}

TEST(test_adoption_does_not_shorten_a_lease_that_is_in_use)
{
    SCRIPT(
        SETUP, {"s1 acquire a by=o X ttl=50", "ok #1 d50 | granted a o X#1"},
        {"s1 renew a token=1 ttl=5000 handover=detach", "ok #1 d5000 | renewed a o X#1"},
        {"s1 renew a token=1 ttl=50 no_less", "ok #1 d5000 | renewed a o X#1"},
        {"s2 renew a token=1 ttl=100 handover=adopt adopter=x", "ok #1 d5000 | renewed a o X#1"});
}

TEST(test_finished_job_keeps_its_lock_only_for_its_period)
{
    SCRIPT(
        SETUP, {"s1 acquire a by=o X ttl=5000", "ok #1 d5000 | granted a o X#1"},
        {"@10 s2 renew a token=1 ttl=90 handover=finish request=r", "ok | renewed a o X#1"},
        {"s1 renew a token=1 ttl=5000 no_less", "not_held"},
        {"@99 s1 renew a token=1 ttl=90 handover=finish", "ok | renewed a o X#1"},
        {"@100 s1 renew a token=1 ttl=90 handover=finish request=r", "ok | ended a o X#1 expired"});
}

TEST(test_only_the_same_release_succeeds_twice)
{
    SCRIPT(SETUP, {"s1 acquire a by=o X ttl=50", "ok #1 d50 | granted a o X#1"},
           {"s1 release a token=1 request=r", "ok | ended a o X#1 released"},
           {"s2 release a token=1 request=r", "ok"},
           {"s2 release a token=1 request=other", "not_held"}, {"s2 release a token=1", "not_held"},
           {"@600000 s2 release a token=1 request=r", "not_held"});
}

TEST(test_finished_wait_is_neither_queued_nor_granted_again)
{
    SCRIPT(SETUP,
           {"s1 acquire a by=o X ttl=50 wait_id=w ticket=1 wait_ttl=99",
            "ok #1 d50 | granted a o X#1"},
           {"s2 acquire a by=o X ttl=50 wait_id=w ticket=1 wait_ttl=99",
            "ok #1 d50 | renewed a o X#1"},
           {"s1 release a token=1", "ok | ended a o X#1 released"},
           {"s2 acquire a by=o X ttl=50 wait_id=w ticket=1 wait_ttl=99", "conflict"},
           {"s1 acquire a by=h X", "ok #2 | granted a h X#2"},
           {"s2 acquire a by=o X ttl=50 wait_id=w ticket=1 wait_ttl=99", "conflict"},
           {"s1 cancel by=o wait_id=w ticket=2", "ok"},
           {"s2 acquire a by=o X ttl=50 wait_id=w ticket=2 wait_ttl=99", "conflict"},
           {"s2 acquire a by=o X ttl=50 wait_id=w ticket=3 wait_ttl=99",
            "waiting s3 | queued a o X; wanted a h X#2"});
}

TEST(test_pool_skips_members_that_cannot_be_locked)
{
    SCRIPT(SETUP, {"s1 acquire d/x by=h X parents", "ok #1 | mkdir d; granted d/x h X#1"},
           {"s1 acquire f by=h X", "ok #2 | granted f h X#2"},
           {"s1 acquire d,f/x,a by=o X ttl=50 any", "ok #3 d50 index=2 | granted a o X#3"},
           {"s1 acquire d,b,f/x,c by=p X ttl=50 any count=2",
            "ok #5 d50 tokens=0,4,0,5 | granted b p X#4; granted c p X#5"},
           {"s1 acquire d,e by=q X ttl=50 any count=2", "is_dir"},
           {"s1 acquire d,f/x by=q X ttl=50 any", "not_dir index=1"},
           {"s1 acquire d,a by=q X ttl=50 any wait=inf",
            "queued index=1 | queued a q X; wanted a o X#3"});
}

TEST(test_waiter_does_not_yield_to_a_slot_that_it_does_not_need)
{
    SCRIPT(SETUP, {"s1 acquire a by=service X limit=2", "ok #1 | granted a service K2#1"},
           {"s1 acquire b by=service X limit=2", "ok #2 | granted b service K2#2"},
           {"s1 acquire a by=j1 X limit=2", "ok #3 | granted a j1 K2#3"},
           {"s2 acquire a,b by=both X limit=2 wait=inf",
            "queued | queued a both K2; queued b both K2; wanted a service K2#1; wanted a j1 K2#3; "
            "wanted b service K2#2"},
           {"@500 tick", "ok"},
           {"@2000 s1 acquire b by=j2 X limit=2", "ok #4 | granted b j2 K2#4; wanted b j2 K2#4"},
           {"@3000 s1 release a by=j1", "ok | ended a j1 K2#3 released"},
           {"s1 acquire a by=j3 X limit=2", "conflict"},
           {"s1 release b by=j2",
            "ok | ended b j2 K2#4 released; granted a both K2#5 s2/1; granted b both K2#6 s2/1"});
}

TEST(test_waiter_does_not_yield_to_a_member_that_it_does_not_need)
{
    SCRIPT(
        SETUP, {"s1 acquire a by=service S", "ok #1 | granted a service S#1"},
        {"s1 acquire b by=j1 S", "ok #2 | granted b j1 S#2"},
        {"s2 acquire a,b by=one X any wait=inf",
         "queued index=1 | queued a one X; queued b one X; wanted a service S#1; wanted b j1 S#2"},
        {"@500 tick", "ok"},
        {"@2000 s1 acquire b by=j2 S", "ok #3 | granted b j2 S#3; wanted b j2 S#3"},
        {"@3000 s1 release b by=j1", "ok | ended b j1 S#2 released"},
        {"s1 acquire b by=j3 S", "conflict"});
}

TEST(test_count_respects_a_lock_delay)
{
    SCRIPT(SETUP, {"s1 acquire a by=h X ttl=50 delay=100", "ok #1 d50 | granted a h X#1"},
           {"@50 s1 acquire a,b by=o X ttl=50 any count=2", "delayed | ended a h X#1 expired"});
}

TEST(test_count_evicts_a_lapsed_holder_of_its_last_member)
{
    SCRIPT(SETUP, {"open ttl=100", "ok s3 d100"},
           {"s1 acquire a by=h X", "ok #1 | granted a h X#1"},
           {"s3 acquire c by=dead X", "ok #2 | granted c dead X#2"},
           {"@100 tick", "ok | lapsed s3; ended c dead X#2 session_ended (others)"},
           {"s1 acquire a,b,c by=o X ttl=50 any count=2",
            "ok #4 d150 tokens=0,3,4 | ended c dead X#2 session_ended (holder); s-ended s3; "
            "granted b o X#3; granted c o X#4"});
}

TEST(test_lapsed_shared_tree_lock_does_not_block_a_waiter)
{
    SCRIPT(SETUP, {"open ttl=100", "ok s3 d100"},
           {"s3 acquire .holdfast by=dead S", "ok #1 | granted .holdfast dead S#1"},
           {"s1 acquire a by=o X wait=inf", "queued | queued a o X"},
           {"@100 tick",
            "ok | ended .holdfast dead S#1 session_ended; s-ended s3; granted a o X#2 s1/1"});
}
