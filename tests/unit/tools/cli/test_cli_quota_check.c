/* Tests when `holdfast status --check` reports a quota. */

#include "tests/unit/support/test.h"
#include "tools/cli/status/quota_check.h"

/* Return the problems with a quota of 100 per user and 400 in total.  @user: NULL = hidden. */
static json_t *
problems_of(Hf__Counts counts, enum lock_resource resource, const char *user, uint64_t used)
{
    Hf__Usage usage = HF__USAGE__INIT, *users[] = {&usage};
    Hf__Quota quota = HF__QUOTA__INIT, *quotas[] = {&quota};
    json_t *problems = json_array();
    usage.user = pack_binary(bytes_str(user != NULL ? user : ""));
    usage.used = used;
    quota.resource = resource;
    quota.quota = 100;
    quota.total = 400;
    quota.users = users;
    quota.n_users = user != NULL;
    counts.quotas = quotas;
    counts.n_quotas = 1;
    quota_check(problems, &counts);
    return problems;
}

static void assert_none(json_t *problems)
{
    assert_int_equal(json_array_size(problems), 0);
    json_decref(problems);
}

static void assert_one(json_t *problems, const char *keyword)
{
    assert_int_equal(json_array_size(problems), 1);
    const json_t *text = json_object_get(json_array_get(problems, 0), "text");
    assert_non_null(strstr(json_string_value(text), keyword));
    json_decref(problems);
}

TEST(test_a_user_is_reported_from_80_percent_of_the_quota)
{
    assert_none(problems_of((Hf__Counts){.files = 79}, LOCK_RESOURCE_FILES, "web1:7", 79));
    assert_one(problems_of((Hf__Counts){.files = 80}, LOCK_RESOURCE_FILES, "web1:7", 80), "web1:7");
}

TEST(test_a_total_is_reported_from_80_percent_even_without_names)
{
    const Hf__Counts below = {.holds = 300, .waiters = 19}, at = {.holds = 300, .waiters = 20};
    assert_none(problems_of(below, LOCK_RESOURCE_HOLDS, "web1:7", 9));
    assert_one(problems_of(at, LOCK_RESOURCE_HOLDS, "web1:7", 9), "web1:7");
    assert_one(problems_of(at, LOCK_RESOURCE_HOLDS, NULL, 0), "holds");
}

TEST(test_expired_sessions_and_those_of_mounts_are_not_reported)
{
    const Hf__Counts counts = {.sessions = 400, .lapsed = 300};
    assert_none(problems_of(counts, LOCK_RESOURCE_SESSIONS, "web1:system", 100));
    assert_one(problems_of(counts, LOCK_RESOURCE_SESSIONS, "web1:7", 100), "web1:7");
}

TEST(test_control_characters_in_a_name_are_escaped)
{
    assert_one(problems_of((Hf__Counts){0}, LOCK_RESOURCE_FILES, "\x1b[2J:7", 80), "\\x1b[2J:7");
}
