/* The history's limits, shares and gaps. */
#include "tests/unit/history_harness.h"

#include <stdio.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static const struct lock_record released = {.ending = LOCK_ENDING_RELEASED};
static const struct lock_record expired = {.ending = LOCK_ENDING_EXPIRED};
static const struct lock_record job = {
    .ending = LOCK_ENDING_RELEASED, .job = LOCK_JOB_SCHEDULED, .outcome = LOCK_OUTCOME_EXITED};

static struct history_rig rig;

static uint64_t n_records(const char *path)
{
    return history_rig_search(&rig, path, false).n_records;
}

static unsigned gaps(const char *path, Hf__Gap__Reason reason)
{
    return history_rig_search(&rig, path, false).gaps[reason];
}

static void hold_names(unsigned n, uint64_t held_ns, struct lock_record record)
{
    for (unsigned i = 0; i < n; i++) {
        char path[32];
        (void)snprintf(path, sizeof path, "orders/%u", i);
        history_rig_hold(&rig, path, held_ns, record);
    }
}

static void test_full_history_evicts_only_its_largest_share(void **state)
{
    (void)state;
    history_rig_open(&rig, 2);
    history_rig_hold(&rig, "nightly", NS_PER_MS, job);
    history_rig_hold(&rig, "long", 60 * NS_PER_S, released);
    history_rig_hold(&rig, "lost", NS_PER_S, expired);
    hold_names(15000, NS_PER_S, released);
    assert_int_equal(n_records("nightly") + n_records("long") + n_records("lost"), 3);
    assert_int_equal(n_records("orders/0"), 0);
    assert_int_equal(n_records("orders/14999"), 1);
    assert_int_equal(gaps("orders/0", HF__GAP__REASON__EVICTED), 1u << HF__SHARE__SHARE_SHORT);
    assert_uint_in_range(history_rig_bytes(&rig), 1, 2u << 20);
    history_rig_close(&rig);
}

static void test_hot_lock_is_counted_and_leaves_other_names_complete(void **state)
{
    (void)state;
    history_rig_open(&rig, 256);
    for (unsigned i = 0; i < 20000; i++)
        history_rig_hold(&rig, i % 2000 == 1999 ? "quiet" : "hot", 50 * NS_PER_US, released);
    assert_int_equal(history_rig_search(&rig, "hot", true).n_holds, 19990);
    assert_int_equal(gaps("hot", HF__GAP__REASON__COUNTED), 1u << HF__SHARE__SHARE_FREQUENT);
    assert_int_equal(n_records("quiet"), 10);
    assert_int_equal(gaps("quiet", HF__GAP__REASON__COUNTED), 0);
    history_rig_close(&rig);
}

static void test_flood_of_expiring_names_is_counted_and_jobs_are_stored(void **state)
{
    (void)state;
    history_rig_open(&rig, 256);
    hold_names(50000, 50 * NS_PER_US, expired);
    history_rig_hold(&rig, "nightly", NS_PER_US, job);
    assert_int_equal(n_records("nightly"), 1);
    assert_int_not_equal(gaps("orders/49999", HF__GAP__REASON__COUNTED), 0);
    assert_uint_in_range(history_status(rig.history).size_bytes, 1, 4u << 20);
    history_rig_close(&rig);
}

static void test_records_expire_after_thirty_days(void **state)
{
    (void)state;
    history_rig_open(&rig, 256);
    history_rig_hold(&rig, "nightly", NS_PER_S, job);
    history_rig_hold(&rig, "other", 29 * DAY_NS, released);
    assert_int_equal(n_records("nightly"), 1);
    history_rig_hold(&rig, "other", 2 * DAY_NS, released);
    assert_int_equal(n_records("nightly"), 0);
    assert_int_equal(gaps("nightly", HF__GAP__REASON__EVICTED), 1u << HF__SHARE__SHARE_JOBS);
    history_rig_close(&rig);
}

static void test_replayed_entries_count_once_and_skipped_ones_are_a_gap(void **state)
{
    (void)state;
    history_rig_open(&rig, 256);
    for (unsigned n = 6000; n <= 7000; n += 1000) {
        history_rig_restart(&rig);
        for (unsigned i = 0; i < n; i++)
            history_rig_hold(&rig, "hot", NS_PER_US, released);
        assert_int_equal(history_rig_search(&rig, "hot", true).n_holds, n);
    }
    assert_int_equal(gaps("hot", HF__GAP__REASON__MISSED), 0);
    rig.at = (struct history_position){rig.at.index + 1, DAY_NS};
    history_skip(rig.history, rig.at);
    assert_int_equal(gaps("hot", HF__GAP__REASON__MISSED), 1u << HF__SHARE__SHARE_ALL);
    history_rig_close(&rig);
}

static void test_jobs_that_ran_once_do_not_displace_the_metrics_of_a_daily_job(void **state)
{
    (void)state;
    history_rig_open(&rig, 256);
    for (unsigned day = 0; day < 3; day++)
        history_rig_hold(&rig, "nightly", DAY_NS, job);
    hold_names(HISTORY_JOBS_MAX + 100, NS_PER_S, job);
    assert_int_equal(n_records("nightly"), 3);
    struct history_status status = history_status(rig.history);
    assert_int_equal(status.n_jobs, HISTORY_JOBS_MAX);
    assert_true(bytes_equal(status.jobs[0].path, bytes_str("nightly")));
    assert_int_equal(status.jobs[0].interval_ns, DAY_NS);
    history_rig_close(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_full_history_evicts_only_its_largest_share),
        cmocka_unit_test(test_hot_lock_is_counted_and_leaves_other_names_complete),
        cmocka_unit_test(test_flood_of_expiring_names_is_counted_and_jobs_are_stored),
        cmocka_unit_test(test_records_expire_after_thirty_days),
        cmocka_unit_test(test_replayed_entries_count_once_and_skipped_ones_are_a_gap),
        cmocka_unit_test(test_jobs_that_ran_once_do_not_displace_the_metrics_of_a_daily_job),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
