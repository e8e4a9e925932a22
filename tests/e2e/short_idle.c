/* An LD_PRELOAD library that keeps User-mode Linux 5.10 from freezing for a second.
 *
 * That kernel idles in a sleep of one second, which its timer signal interrupts.  It misses a signal that
 * arrives just before the sleep, and all its processes then stop while their clocks run on.  A mount would
 * kill a job too late, as on any paused host.  The library therefore shortens each sleep. */
#include <errno.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_nanosleep(clockid_t clock, int flags, const struct timespec *time, struct timespec *left)
{
    static const struct timespec idle = {.tv_nsec = 2000000};
    if (flags == 0 && time->tv_sec > 0)
        time = &idle;
    return syscall(SYS_clock_nanosleep, clock, flags, time, left) == 0 ? 0 : errno;
}
