/* Timers on CLOCK_BOOTTIME, which keeps counting during suspend.
 *
 * libuv timers use CLOCK_MONOTONIC, so a lease timed with one would appear valid after a resume.
 * Each client has one timerfd and calls boot_timers_run() first at every wakeup, so that
 * expirations are handled before any other event. Use these timers only on the loop thread. */
#ifndef HOLDFAST_CLIENT_BOOT_TIMER_H
#define HOLDFAST_CLIENT_BOOT_TIMER_H

#include "raftstore/base/clock.h"
#include "raftstore/client/boot_alarm.h"

#include <bsd/sys/tree.h>
#include <stdint.h>
#include <uv.h>

struct boot_timer {
    RB_ENTRY(boot_timer) link; /* In boot_timers.tree while armed. */
    uint64_t due_ns;           /* Expiry, in boot time. */
    uint64_t order;            /* Timers with equal expiry fire in the order they were set. */
    bool armed;                /* The timer is in the tree. */
    /* Called at expiry, with the timer disarmed. The callback may set or stop any timer. */
    void (*cb)(struct boot_timer *t);
    void *arg; /* User data. */
};
RB_HEAD(boot_timer_tree, boot_timer);

struct boot_timers {
    struct boot_timer_tree tree; /* Armed timers, by expiry. */
    const struct clock *clock;   /* Source of boot time. */
    uint64_t n_set;              /* Counts boot_timer_set() calls; gives each timer its `order`. */
    uint64_t next_ns;            /* Earliest expiry; UINT64_MAX = none. */
    uint64_t alarm_due_ns;       /* Expiry of the alarm; UINT64_MAX = disarmed. */
    struct boot_alarm alarm;
    bool running;     /* Inside boot_timers_run(). */
    uint64_t seen_ns; /* Last clock reading of boot_timers_run(); 0 = none. */
    void (*on_closed)(void *arg);
    void *arg;
};

/* Initialize an empty timer set. Return: 0, or an error of boot_alarm_init(). */
int boot_timers_init(struct boot_timers *ts, uv_loop_t *loop, const struct clock *clock);

/* Close the timer set. The loop then calls `on_closed`. Armed timers never fire. */
void boot_timers_close(struct boot_timers *ts, void (*on_closed)(void *arg), void *arg);

/* Run the callbacks of expired timers. Cheap if no timer has expired. */
void boot_timers_run(struct boot_timers *ts);

/* Arm or reschedule a timer. A time in the past fires in the next loop iteration. */
void boot_timer_set(struct boot_timers *ts, struct boot_timer *t, uint64_t due_ns);

/* Disarm a timer, if it is armed. */
void boot_timer_stop(struct boot_timers *ts, struct boot_timer *t);

#endif
