/* Times as users type them. */
#include "raftstore/base/clock.h"
#include "raftstore/base/wall_time.h"
#include "tests/unit/support/test.h"

#include <errno.h>
#include <stdlib.h>
#include <time.h>

#define THREE_S UINT64_C(1798599600) /* 2026-12-30T03:00:00Z */
#define NOW_NS  ((THREE_S + 3600) * NS_PER_S)

static struct wall_time parse(const char *text)
{
    struct wall_time time;
    if (wall_time_parse(bytes_str(text), NOW_NS, &time) != 0)
        fail_msg("%s is rejected", text);
    return time;
}

TEST(test_all_forms_give_the_same_time)
{
    static const char *const forms[] = {"2026-12-30T03:00:00Z",
                                        "2026-12-29T22:00:00-05:00",
                                        "2026-12-30 04:00",
                                        "04:00",
                                        "03:00:00Z",
                                        "1h",
                                        "@1798599600"};
    for (size_t i = 0; i < sizeof forms / sizeof forms[0]; i++)
        assert_int_equal(parse(forms[i]).first_ns, THREE_S * NS_PER_S);
}

TEST(test_later_time_of_day_means_yesterday)
{
    assert_int_equal(parse("22:00Z").first_ns, (THREE_S - 18000) * NS_PER_S);
}

TEST(test_yesterday_and_weeks_are_accepted)
{
    assert_int_equal(parse("yesterday").first_ns, parse("2026-12-29").first_ns);
    assert_int_equal(parse("yesterday 03:00").first_ns, parse("2026-12-29 03:00").first_ns);
    assert_int_equal(parse("1w").first_ns, parse("7d").first_ns);
    assert_int_equal(parse("2w1d").first_ns, parse("15d").first_ns);
}

TEST(test_time_without_a_fraction_covers_its_second)
{
    assert_int_equal(parse("03:00:00Z").last_ns, (THREE_S + 1) * NS_PER_S - 1);
    assert_int_equal(parse("2026-12-30T03:00:00.250Z").last_ns / NS_PER_MS, THREE_S * 1000 + 250);
}

TEST(test_invalid_times_are_rejected)
{
    static const char *const forms[] = {
        "",           "soon",   "25:00", "03:60", "2026-02-30",
        "2026-13-01", "03:00x", "-1h",   "@",     "@99999999999999999999"};
    struct wall_time time;
    for (size_t i = 0; i < sizeof forms / sizeof forms[0]; i++) {
        if (wall_time_parse(bytes_str(forms[i]), NOW_NS, &time) != -EINVAL)
            fail_msg("%s is accepted", forms[i]);
    }
}

static int set_time_zone(void **state)
{
    (void)state;
    (void)setenv("TZ", "CET-1", 1);
    tzset();
    return 0;
}

TEST_GROUP_FIXTURES(set_time_zone, NULL);
