

#include "fs/state/inode/dircache.h"
#include "tests/unit/support/test.h"

static const struct options adapts = {.dircache_ms = OPTIONS_DIRCACHE_ADAPTS};

/* Return the period in milliseconds after `n` consecutive reads. */
static uint64_t
after_reads(struct dircache *d, const struct options *o, unsigned n, uint64_t took_us)
{
    for (unsigned i = 0; i < n; i++)
        dircache_on_read(d, d->sampled_mono_ns, d->sampled_mono_ns + took_us * NS_PER_US);
    return dircache_period_ns(d, o) / NS_PER_MS;
}

TEST(test_default_follows_the_latency_within_its_bounds)
{
    struct dircache d = {0};
    assert_int_equal(after_reads(&d, &adapts, 3, 30000), 10);
    assert_int_equal(after_reads(&d, &adapts, 1, 30000), 300);
    assert_int_equal(after_reads(&d, &adapts, 4, 5000000), 1000);
    assert_int_equal(after_reads(&d, &adapts, 1, 200), 10);
}

TEST(test_one_stall_does_not_raise_the_default)
{
    struct dircache d = {0};
    (void)after_reads(&d, &adapts, 4, 200);
    for (uint64_t i = 0; i < 100; i++)
        dircache_on_read(&d, NS_PER_S + i, 5 * NS_PER_S + i);
    assert_int_equal(dircache_period_ns(&d, &adapts), 10 * NS_PER_MS);
}

TEST(test_explicit_value_is_exact)
{
    struct dircache d = {0};
    for (uint64_t ms = 0; ms <= 2000; ms += 10)
        assert_int_equal(after_reads(&d, &(struct options){.dircache_ms = ms}, 4, 30000), ms);
}
