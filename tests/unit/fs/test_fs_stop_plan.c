/* The plan for stopping a job, and the journal that carries it between processes. */
#include "fs/host/job/journal.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/clock.h"
#include "tests/unit/support/test.h"

#include <signal.h>
#include <stdlib.h>

#define NOW_NS (100 * NS_PER_S)

static const struct options term = {.lost_signal = SIGTERM, .grace_ms = 5000};

TEST(test_late_plan_kills_before_the_next_grant)
{
    struct stop_cause cause = {
        .reason = LOSS_EXPIRED, .deadline_boot_ns = NOW_NS, .grace_ms = 5000};
    for (uint64_t late_s = 0; late_s < 10; late_s++) {
        struct stop_plan p = stop_plan(&term, cause, NOW_NS + late_s * NS_PER_S);
        assert_int_equal(p.signal, SIGTERM);
        assert_true(p.event_boot_ns == NOW_NS);
        assert_true(p.kill_boot_ns > NOW_NS + 4 * NS_PER_S &&
                    p.kill_boot_ns < NOW_NS + 4800 * NS_PER_MS);
    }
}

TEST(test_cause_selects_the_signal)
{
    const struct options none = {.is_unprotected = true},
                         hup = {.lost_signal = SIGHUP, .grace_ms = 5000};
    const struct {
        const struct options *options;
        struct stop_cause cause;
        int signal;
        uint64_t kill_s;
    } cases[] = {
        {&hup, {.reason = LOSS_BROKEN, .grace_ms = 5000}, SIGHUP, 5},
        {&hup, {.reason = LOSS_BROKEN}, SIGHUP, 0},
        {&hup, {.reason = LOSS_SHUTDOWN}, SIGHUP, 5},
        {&term, {.reason = LOSS_UNCONFIRMED, .grace_ms = 5000}, SIGKILL, 0},
        {&term, {.reason = LOSS_UNKNOWN, .grace_ms = 5000, .is_past_grace = true}, SIGTERM, 0},
        {&none, {.reason = LOSS_SHUTDOWN}, SIGTERM, 20},
        {&none, {.reason = LOSS_EXPIRED}, SIGKILL, 0},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct stop_plan p = stop_plan(cases[i].options, cases[i].cause, NOW_NS);
        assert_int_equal(p.signal, cases[i].signal);
        assert_int_equal((p.kill_boot_ns - NOW_NS + NS_PER_S / 2) / NS_PER_S, cases[i].kill_s);
    }
}

TEST(test_reader_skips_unfinished_and_overwritten_orders)
{
    struct job_journal *j = xcalloc(1, sizeof *j);
    struct stop_order order;
    uint64_t position = 0;
    j->n_orders++; /* A writer has died after it reserved a slot. */
    journal_add_order(j, &(struct stop_order){.job = 7});
    assert_true(journal_next_order(j, &position, &order));
    assert_int_equal(order.job, 7);
    assert_false(journal_next_order(j, &position, &order));
    for (uint32_t i = 0; i < JOURNAL_ORDERS + 5; i++)
        journal_add_order(j, &(struct stop_order){.job = i});
    for (uint32_t i = 5; i < JOURNAL_ORDERS + 5; i++) {
        assert_true(journal_next_order(j, &position, &order));
        assert_int_equal(order.job, i);
    }
    free(j);
}

TEST(test_receipt_covers_one_process_and_event)
{
    struct job_journal *j = xcalloc(1, sizeof *j);
    const struct process_id process = {7, 70};
    journal_receipt(j, process, 1, NOW_NS)->until_boot_ns = STOP_NEVER;
    assert_false(journal_has_signaled(j, process));
    journal_receipt(j, process, 0, NOW_NS)->until_boot_ns = STOP_NEVER;
    assert_true(journal_has_signaled(j, process));
    assert_false(journal_has_signaled(j, (struct process_id){7, 71}));
    assert_true(journal_receipt(j, process, 0, NOW_NS)->until_boot_ns == STOP_NEVER);
    assert_true(journal_receipt(j, process, 0, NOW_NS + 1)->until_boot_ns == 0);
    free(j);
}

/* Return true if readers get an order that follows the departure of process 7 at NOW_NS. */
static bool outlasts_departure(struct stop_order order)
{
    struct job_journal *j = xcalloc(1, sizeof *j);
    uint64_t position = 1;
    journal_add_order(
        j, &(struct stop_order){.process.pid = 7, .plan.event_boot_ns = NOW_NS, .role = ROLE_NONE});
    journal_add_order(j, &order);
    bool is_read = journal_next_order(j, &position, &order);
    free(j);
    return is_read;
}

TEST(test_departure_cancels_only_outdated_orders_for_its_holder)
{
    const struct stop_order outdated = {
        .process.pid = 7, .plan.event_boot_ns = NOW_NS, .role = ROLE_HOLDER};
    struct stop_order other_process = outdated, later_loss = outdated, member = outdated,
                      informed = outdated;
    other_process.process.pid = 8;
    later_loss.plan.event_boot_ns++;
    member.role = ROLE_MEMBER;
    informed.basis = 1;
    assert_false(outlasts_departure(outdated));
    assert_true(outlasts_departure(other_process));
    assert_true(outlasts_departure(later_loss));
    assert_true(outlasts_departure(member));
    assert_true(outlasts_departure(informed));
}
