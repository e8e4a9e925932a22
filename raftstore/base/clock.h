/* The clock interface, which tests and the simulator replace with a virtual clock.
 *
 * The suffix of a time variable names its clock: `mono_ns` is CLOCK_MONOTONIC, which stops during
 * suspend; `boot_ns` is CLOCK_BOOTTIME, which includes suspend and times leases; `wall_ns` is
 * CLOCK_REALTIME, which never times a lease. */
#ifndef HOLDFAST_BASE_CLOCK_H
#define HOLDFAST_BASE_CLOCK_H

#include <stdckdint.h>
#include <stdint.h>

#define NS_PER_US UINT64_C(1000)
#define NS_PER_MS UINT64_C(1000000)
#define NS_PER_S  UINT64_C(1000000000)

/* Return the time `by_ns` after `ns`, or UINT64_MAX, which means never, if the sum overflows. */
static inline uint64_t clock_later_ns(uint64_t ns, uint64_t by_ns)
{
    return ckd_add(&ns, ns, by_ns) ? UINT64_MAX : ns;
}

struct clock {
    uint64_t (*mono_ns)(const struct clock *c); /* Monotonic. */
    uint64_t (*boot_ns)(const struct clock *c); /* Monotonic; includes suspend. */
    uint64_t (*wall_ns)(const struct clock *c); /* Time since 1970; jumps when the clock is set. */
};

/* Return the system clocks, a static object. */
const struct clock *clock_system(void);

static inline uint64_t clock_mono_ns(const struct clock *c)
{
    return c->mono_ns(c);
}

static inline uint64_t clock_boot_ns(const struct clock *c)
{
    return c->boot_ns(c);
}

static inline uint64_t clock_wall_ns(const struct clock *c)
{
    return c->wall_ns(c);
}

#endif
