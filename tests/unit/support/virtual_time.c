/* Virtual monotonic time for tests that use real sockets, threads and libuv loops.
 *
 * Linking this file replaces clock_gettime(), poll(), epoll_wait() and the timerfd
 * functions for the whole process, including libuv.  CLOCK_MONOTONIC and CLOCK_BOOTTIME advance only
 * while the main thread waits for I/O and every other thread is blocked.  Computation, disk I/O and
 * preemption therefore take no time, and timeouts, TTLs and bounds on elapsed time have the same
 * effect on a slow machine as on a fast one.  CLOCK_REALTIME is unchanged.
 *
 * The product's random_system() returns a fixed sequence, so jitter and election timeouts are the same
 * in every run.
 *
 * Only the main thread may run an event loop or use a timerfd, and the test must not wait for another
 * process. */
#undef _FORTIFY_SOURCE /* It defines poll() as an inline function. */

#include "raftstore/base/clock.h"
#include "raftstore/base/random.h"
#include "tests/unit/support/idle_threads.h"

#include <assert.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#define EXPORTED [[gnu::visibility("default")]]

#define TIMER_FDS 1024
/* A non-blocking poll that finds no event takes this long, so that polling loops terminate. */
#define EMPTY_POLL_NS (NS_PER_MS / 5)
/* TCP's timers run in real time.  To let them fire, the clock advances at most STEP_NS for each real
 * pause of PAUSE_NS. */
#define STEP_NS  (8 * NS_PER_MS)
#define PAUSE_NS (2 * NS_PER_MS)

#define RANDOM_SEED 1

static uint64_t advanced_since_pause_ns;
static uint64_t timer_expiry_ns[TIMER_FDS]; /* Indexed by descriptor; 0 if disarmed. */

/* Advance the clock and return the new time.  Relaxed ordering keeps the clock from synchronizing
 * threads, which would hide data races from ThreadSanitizer. */
static uint64_t advance(uint64_t ns)
{
    static _Atomic uint64_t clock_ns = 1000000 * NS_PER_S;
    return atomic_fetch_add_explicit(&clock_ns, ns, memory_order_relaxed) + ns;
}

static uint64_t now_ns(void)
{
    return advance(0);
}

uint64_t __wrap_random_system(void);

uint64_t __wrap_random_system(void)
{
    static _Atomic uint64_t n_calls;
    uint64_t n = atomic_fetch_add_explicit(&n_calls, 1, memory_order_relaxed);
    if (n == 0)
        (void)printf("random seed: %d\n", RANDOM_SEED);
    return random_next(&(struct random){((uint64_t)RANDOM_SEED << 32) + n});
}

EXPORTED int clock_gettime(clockid_t id, struct timespec *ret)
{
    if (id != CLOCK_MONOTONIC && id != CLOCK_MONOTONIC_COARSE && id != CLOCK_MONOTONIC_RAW &&
        id != CLOCK_BOOTTIME)
        return (int)syscall(SYS_clock_gettime, id, ret);
    uint64_t ns = advance(1); /* Successive readings differ, as they do on a real clock. */
    ret->tv_sec = (time_t)(ns / NS_PER_S);
    ret->tv_nsec = (long)(ns % NS_PER_S);
    return 0;
}

static int real_poll(struct pollfd *fds, nfds_t n, uint64_t timeout_ns)
{
    struct timespec timeout = {(time_t)(timeout_ns / NS_PER_S), (long)(timeout_ns % NS_PER_S)};
    return ppoll(fds, n, &timeout, NULL);
}

/* Set the kernel's timer to expire in `ns` nanoseconds; 0 disarms it. */
static int real_timer_set(int fd, long ns)
{
    struct itimerspec spec = {.it_value.tv_nsec = ns};
    return (int)syscall(SYS_timerfd_settime, fd, 0, &spec, NULL);
}

EXPORTED int timerfd_create(int id, int flags)
{
    int fd = (int)syscall(SYS_timerfd_create, id, flags);
    assert(fd < TIMER_FDS);
    if (fd >= 0)
        timer_expiry_ns[fd] = 0;
    return fd;
}

EXPORTED int
timerfd_settime(int fd, int flags, const struct itimerspec *spec, struct itimerspec *old)
{
    assert(fd >= 0 && fd < TIMER_FDS && flags == 0 && old == NULL);
    assert(spec->it_interval.tv_sec == 0 && spec->it_interval.tv_nsec == 0);
    uint64_t ns = (uint64_t)spec->it_value.tv_sec * NS_PER_S + (uint64_t)spec->it_value.tv_nsec;
    timer_expiry_ns[fd] = ns == 0 ? 0 : now_ns() + ns;
    return real_timer_set(fd, 0);
}

/* Make each expired timerfd readable.  Return the next expiry, or UINT64_MAX. */
static uint64_t fire_timers(void)
{
    uint64_t now = now_ns(), next = UINT64_MAX;
    for (int fd = 0; fd < TIMER_FDS; fd++) {
        uint64_t expiry = timer_expiry_ns[fd];
        if (expiry > now && expiry < next)
            next = expiry;
        if (expiry == 0 || expiry > now)
            continue;
        timer_expiry_ns[fd] = 0;
        if (real_timer_set(fd, 1) == 0) /* This fails if the timer has been closed. */
            (void)real_poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, 60 * NS_PER_S);
    }
    return next;
}

static uint64_t earlier(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

EXPORTED int poll(struct pollfd *fds, nfds_t n, int timeout_ms)
{
    if (gettid() != getpid()) /* Only the main thread advances the clock. */
        return timeout_ms < 0 ? ppoll(fds, n, NULL, NULL)
                              : real_poll(fds, n, (uint64_t)timeout_ms * NS_PER_MS);
    uint64_t wait_ns = timeout_ms > 0 ? (uint64_t)timeout_ms * NS_PER_MS : EMPTY_POLL_NS;
    uint64_t deadline = timeout_ms < 0 ? UINT64_MAX : now_ns() + wait_ns;
    for (;;) {
        uint64_t next_timer = fire_timers();
        int ready = real_poll(fds, n, 0);
        if (ready != 0 || now_ns() >= deadline)
            return ready;
        bool idle = threads_are_idle();
        if (!idle && timeout_ms == 0)
            return 0;
        /* Poll again in any case: a thread may have sent an event just before it blocked. */
        bool pause = !idle || advanced_since_pause_ns >= STEP_NS;
        ready = real_poll(fds, n, pause ? PAUSE_NS : 0);
        if (ready != 0)
            return ready;
        if (!idle)
            continue;
        if (pause)
            advanced_since_pause_ns = 0;
        uint64_t now = now_ns(), until = earlier(deadline, next_timer);
        uint64_t step = until > now ? earlier(until - now, STEP_NS) : 0;
        advanced_since_pause_ns += step;
        (void)advance(step);
    }
}

EXPORTED int
epoll_pwait(int fd, struct epoll_event *events, int n, int timeout_ms, const sigset_t *mask)
{
    assert(mask == NULL);
    int ready;
    do {
        ready = poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, timeout_ms);
        if (ready <= 0)
            return ready;
        ready = (int)syscall(SYS_epoll_pwait, fd, events, n, 0, NULL, 0);
    } while (ready == 0);
    return ready;
}

EXPORTED int epoll_wait(int fd, struct epoll_event *events, int n, int timeout_ms)
{
    return epoll_pwait(fd, events, n, timeout_ms, NULL);
}
