#include "raftstore/base/suspend.h"

#include "raftstore/base/clock.h"

#include <time.h>

static uint64_t the_offset_ns;

uint64_t suspend_offset_now_ns(void)
{
    struct timespec mono, boot;
    (void)clock_gettime(CLOCK_MONOTONIC, &mono); /* Cannot fail: Linux always has these clocks. */
    (void)clock_gettime(CLOCK_BOOTTIME, &boot);
    /* The difference may wrap around in a time namespace, and the sum then wraps back. */
    uint64_t offset_ns =
        (uint64_t)(boot.tv_sec - mono.tv_sec) * NS_PER_S + (uint64_t)(boot.tv_nsec - mono.tv_nsec);
    return offset_ns != 0 ? offset_ns : 1;
}

void suspend_set_offset(uint64_t offset_ns)
{
    the_offset_ns = offset_ns;
}

uint64_t suspend_offset_ns(void)
{
    return the_offset_ns;
}
