/* A pending search for a job keeps its facts when the supervisor or the next daemon takes it over. */
#include "fs/host/job/internal.h"
#include "raftstore/wire/pack.h"
#include "tests/unit/support/test.h"

#include "saved_locks.pb-c.h"

#include <signal.h>
#include <stdlib.h>

#define HOLDER 4711u

static void check_restored_search(struct lock_job lock)
{
    struct job_journal *journal = calloc(1, sizeof *journal);
    struct records *records;
    struct saved_state saved, unsaved;
    struct stopping daemon, copy;
    assert_non_null(journal);
    assert_int_equal(records_new(&records), 0);
    saved_init(&saved, records);
    stopping_init(&daemon, journal, &saved, (struct stopping_hooks){0});
    search_queue(&daemon, &lock, (struct stop_order){.job = HOLDER, .role = ROLE_MEMBER});
    saved_write(&saved);

    saved_init(&unsaved, NULL);
    stopping_init(&copy, journal, &unsaved, (struct stopping_hooks){0});
    stopping_restore(&copy, records);
    const struct pending_search *restored = TAILQ_FIRST(&copy.searches);
    assert_non_null(restored);
    assert_int_equal(restored->lock.token, lock.token);
    assert_int_equal(restored->lock.is_lost_alone, lock.is_lost_alone);
    assert_int_equal(restored->lock.has_acquirer_closed, lock.has_acquirer_closed);

    stopping_deinit(&copy);
    stopping_deinit(&daemon);
    saved_deinit(&unsaved);
    saved_deinit(&saved);
    records_close(records);
    free(journal);
}

TEST(test_restored_search_knows_that_other_holds_remain_valid)
{
    check_restored_search((struct lock_job){.token = 1, .is_lost_alone = true});
}

TEST(test_restored_search_knows_that_the_acquirer_has_closed)
{
    check_restored_search((struct lock_job){.token = 2, .has_acquirer_closed = true});
}

static const ProtobufCMessage *old_record;

static void pack_old_record(const struct saved *s, struct buf *out)
{
    (void)s;
    pack_add(out, old_record);
}

/* Check that the process in a record of version 1.0.0 gets `number`, and SIGKILL without a delay. */
static void check_killed_now(enum saved_kind kind, const ProtobufCMessage *message, int number)
{
    struct job_journal *journal = xcalloc(1, sizeof *journal);
    const struct saved_type type = {.kind = kind, .pack = pack_old_record};
    struct records *records;
    struct saved_state saved, unsaved;
    struct saved old = {0};
    struct stopping s;
    assert_int_equal(records_new(&records), 0);
    saved_init(&saved, records);
    old_record = message;
    saved_begin(&saved, &old, &type, 0);
    saved_write(&saved);

    saved_init(&unsaved, NULL);
    stopping_init(&s, journal, &unsaved, (struct stopping_hooks){0});
    stopping_restore(&s, records);
    const struct member *m = member_find(&s, HOLDER);
    assert_non_null(m);
    assert_int_equal(m->order.plan.signal, number);
    assert_true(m->order.plan.kill_boot_ns <= clock_boot_ns(clock_system()));

    stopping_deinit(&s);
    saved_end(&saved, &old);
    saved_deinit(&unsaved);
    saved_deinit(&saved);
    records_close(records);
    free(journal);
}

TEST(test_job_that_version_1_froze_or_only_notified_is_killed)
{
    Saved__Process process = SAVED__PROCESS__INIT;
    Saved__PendingKill order = SAVED__PENDING_KILL__INIT;
    Saved__Frozen frozen = SAVED__FROZEN__INIT;
    process.pid = order.job = HOLDER;
    process.start = 1;
    frozen.process = order.process = &process;
    frozen.order = &order;
    order.end_boot_ns = STOP_NEVER;
    check_killed_now(SAVED_FROZEN, &frozen.base, SIGKILL);
    order.signal = SIGCONT;
    check_killed_now(SAVED_PENDING_KILL, &order.base, SIGKILL);
    order.signal = SIGHUP;
    check_killed_now(SAVED_PENDING_KILL, &order.base, SIGHUP);
}
