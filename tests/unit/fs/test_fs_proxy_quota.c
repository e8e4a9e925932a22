/* Limits on the connections to a mount's socket. */
#include "fs/calls/proxy/quota.h"
#include "tests/unit/support/test.h"

#include <stdlib.h>
#include <string.h>

/* Connect until a refusal, which must name `quota`.  Return: the number of connections. */
static unsigned fill(struct proxy_quota *q, uid_t uid, const char *quota)
{
    unsigned n = 0;
    char *refusal;
    while ((refusal = proxy_quota_acquire(q, uid)) == NULL)
        assert_uint_in_range(++n, 1, PROXY_QUOTA_TOTAL_MAX);
    assert_non_null(strstr(refusal, quota));
    free(refusal);
    return n;
}

static void release(struct proxy_quota *q, uid_t uid, unsigned n)
{
    while (n-- > 0)
        proxy_quota_release(q, uid);
}

TEST(test_one_user_gets_an_eighth_of_the_descriptors)
{
    static const uint64_t cases[][2] = {{64, 8}, {1024, 128}, {8192, 1024}, {UINT64_MAX, 1024}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct proxy_quota q;
        proxy_quota_init(&q, cases[i][0]);
        assert_int_equal(fill(&q, 1, "per-user quota"), cases[i][1]);
        assert_null(proxy_quota_acquire(&q, 2));
        release(&q, 1, (unsigned)cases[i][1]);
        release(&q, 2, 1);
        assert_null(q.users);
    }
}

TEST(test_busy_users_leave_a_reserve)
{
    static const unsigned expected[] = {128, 80, 8, 8, 8, 8, 8, 8, 0};
    struct proxy_quota q;
    proxy_quota_init(&q, 1024);
    for (int round = 0; round < 2; round++) {
        for (uid_t uid = 0; uid < 9; uid++) {
            const char *quota = uid == 0 ? "per-user" : uid < 8 ? "shared" : "total";
            assert_int_equal(fill(&q, uid, quota), expected[uid]);
        }
        for (uid_t uid = 0; uid < 9; uid++)
            release(&q, uid, expected[uid]);
    }
    /* The same connections fit in the reverse order. */
    for (uid_t uid = 9; uid-- > 0;)
        for (unsigned i = 0; i < expected[uid]; i++)
            assert_null(proxy_quota_acquire(&q, uid));
    for (uid_t uid = 0; uid < 9; uid++)
        release(&q, uid, expected[uid]);
}

TEST(test_upkeep_reserve_is_small_and_shared_between_users)
{
    static const uint64_t cases[][2] = {{64, 1}, {128, 2}, {1024, 16}, {UINT64_MAX, 32}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct proxy_quota regular, q;
        proxy_quota_init(&regular, cases[i][0]);
        proxy_quota_init_upkeep(&q, &regular);
        assert_int_equal(fill(&q, 1, "per-user quota"), cases[i][1]);
        assert_null(proxy_quota_acquire(&q, 2));
        release(&q, 1, (unsigned)cases[i][1]);
        release(&q, 2, 1);
    }
}

static unsigned count_frames(struct proxy_budget *all, struct proxy_budget *own, size_t size_bytes)
{
    unsigned n = 0;
    while (n < 100000 && proxy_budget_spend(all, own, size_bytes))
        n++;
    return n;
}

TEST(test_turn_admits_one_large_frame_and_a_few_small_ones_per_client)
{
    struct proxy_budget all = {.turn = 1}, busy = {0}, other = {0};
    assert_int_equal(count_frames(&all, &busy, 65536), 1);
    assert_int_equal(count_frames(&all, &busy, 0), 0);
    assert_int_equal(count_frames(&all, &other, 65536), 0);
    assert_int_equal(count_frames(&all, &other, 32), 6);
    all = (struct proxy_budget){.turn = 2};
    assert_int_equal(count_frames(&all, &other, 0), 256);
    assert_int_equal(count_frames(&all, &busy, 32), 6);
}
