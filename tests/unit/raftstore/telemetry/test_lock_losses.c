/* Tests the table of losses: its samples, how long they stay, and the bounds on their number. */
#include "raftstore/telemetry/lock_losses.h"

#include "raftstore/base/clock.h"
#include "tests/unit/support/test.h"

#include <stdio.h>
#include <string.h>

static void add(struct lock_losses *t, const char *user, const char *host, uint64_t wall_s)
{
    lock_losses_add(t, &(struct lock_loss){bytes_str(user), bytes_str(host), LOSER_LIBRARY, false,
                                           wall_s * NS_PER_S});
}

/* Return how often `part` occurs in the metrics at the time `wall_s`. */
static unsigned count(const struct lock_losses *t, uint64_t wall_s, const char *part)
{
    struct buf out = BUF_INIT;
    unsigned n = 0;
    lock_losses_metrics(t, "loss", wall_s * NS_PER_S, &out);
    buf_add(&out, "", 1);
    for (const char *p = (const char *)out.data; (p = strstr(p, part)) != NULL; p++)
        n++;
    buf_deinit(&out);
    return n;
}

TEST(test_a_series_has_the_latest_time_and_stays_for_a_day)
{
    struct lock_losses t = {0};
    assert_int_equal(count(&t, 0, "loss"), 0);
    add(&t, "http/a", "h", 100);
    add(&t, "http/a", "h", 300);
    add(&t, "http/a", "h", 200);
    assert_int_equal(count(&t, 300, "loss{"), 1);
    assert_int_equal(
        count(&t, 299 + LOCK_LOSSES_KEPT_S,
              "{user=\"http/a\",host=\"h\",holder=\"library\",reason=\"expired\"} 300"),
        1);
    assert_int_equal(count(&t, 300 + LOCK_LOSSES_KEPT_S, "loss"), 0);
    lock_losses_deinit(&t);
}

TEST(test_a_user_with_many_hosts_leaves_room_for_other_users)
{
    struct lock_losses t = {0};
    char host[16];
    for (unsigned i = 0; i < 1000; i++) {
        (void)snprintf(host, sizeof host, "pod%u", i);
        add(&t, "http/a", host, 100);
    }
    add(&t, "http/b", "h", 100);
    assert_int_equal(count(&t, 100, "user=\"http/a\""), LOCK_LOSSES_PER_USER + 1);
    assert_int_equal(count(&t, 100, "user=\"http/a\",host=\"other\""), 1);
    assert_int_equal(count(&t, 100, "user=\"http/b\",host=\"h\""), 1);
    lock_losses_deinit(&t);
}

TEST(test_excess_users_share_a_series_until_others_are_old)
{
    struct lock_losses t = {0};
    char user[16];
    for (unsigned i = 0; i < 1000; i++) {
        (void)snprintf(user, sizeof user, "h:%u", i);
        add(&t, user, "h", 100 + i);
    }
    assert_uint_in_range(count(&t, 1100, "loss{"), 250, LOCK_LOSSES_MAX);
    assert_int_equal(count(&t, 1100, "user=\"h:0\""), 1);
    assert_int_equal(
        count(&t, 1100, "\"other\",host=\"other\",holder=\"library\",reason=\"expired\"} 1099"), 1);
    add(&t, "late", "h", 100 + LOCK_LOSSES_RECENT_S);
    assert_int_equal(count(&t, 4000, "user=\"late\""), 1);
    assert_int_equal(count(&t, 4000, "user=\"h:0\""), 0);
    lock_losses_deinit(&t);
}

TEST(test_names_that_are_not_utf8_get_different_labels)
{
    struct lock_losses t = {0};
    add(&t, "a", "\xfe", 100);
    add(&t, "a", "\xff", 100);
    assert_int_equal(count(&t, 100, "loss{"), 2);
    assert_int_equal(count(&t, 100, "host=\"?\""), 0);
    lock_losses_deinit(&t);
}
