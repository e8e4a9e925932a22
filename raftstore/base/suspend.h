/* Decides whether the `boot_ns` clock of clock_system() counts the time that the host is suspended.
 *
 * By default it is CLOCK_BOOTTIME, because a cluster expires locks meanwhile.  A store on the same host
 * is suspended too, and expires nothing, so its clients use CLOCK_MONOTONIC plus a constant offset.
 * Such a time must not be passed to the kernel as an absolute time, or compared with the start time
 * of a process. */
#ifndef HOLDFAST_BASE_SUSPEND_H
#define HOLDFAST_BASE_SUSPEND_H

#include <stdint.h>

/* Return the offset with which the clock continues from the present CLOCK_BOOTTIME.  It is never 0. */
uint64_t suspend_offset_now_ns(void);

/* Ignore later suspends or, if `offset_ns` is 0, count them all.  Call before starting a thread.
 * Processes that share deadlines must use the same offset. */
void suspend_set_offset(uint64_t offset_ns);
uint64_t suspend_offset_ns(void);

#endif
