/* A pending search for a job keeps its facts when the supervisor or the next daemon takes it over. */
#include "fs/job/internal.h"
#include "tests/unit/support/test.h"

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
    stopping_restore(&copy, records, &(struct options){0});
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
