#include "fs/program/supervisor/watchdog.h"

#include "raftstore/base/clock.h"
#include "raftstore/base/proc.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

struct thread_sample {
    /* The thread's state letter from proc(5); '?' if unknown, which counts as blocked. */
    char state;
    uint64_t cpu_ms;
};

static struct thread_sample sample_main_thread(pid_t pid)
{
    char name[32], text[PROC_STAT_BYTES];
    (void)snprintf(name, sizeof name, "task/%d/stat", (int)pid);
    (void)proc_read((uint32_t)pid, name, text, sizeof text);
    /* The parent differs if this /proc belongs to another PID namespace. */
    if (proc_stat_number(text, PROC_STAT_PARENT) != (uint64_t)getpid())
        return (struct thread_sample){.state = '?'};
    uint64_t ticks = proc_stat_number(text, PROC_STAT_USER_TICKS) +
                     proc_stat_number(text, PROC_STAT_SYSTEM_TICKS);
    return (struct thread_sample){proc_stat_field(text, PROC_STAT_STATE)[0],
                                  ticks * 1000 / (uint64_t)sysconf(_SC_CLK_TCK)};
}

uint64_t watchdog_timeout_ms(uint64_t deadline_boot_ns, uint64_t now_boot_ns)
{
    uint64_t ms =
        deadline_boot_ns > now_boot_ns ? (deadline_boot_ns - now_boot_ns) / NS_PER_MS / 2 : 0;
    if (ms < WATCHDOG_TIMEOUT_MIN_MS)
        return WATCHDOG_TIMEOUT_MIN_MS;
    return ms < WATCHDOG_TIMEOUT_MAX_MS ? ms : WATCHDOG_TIMEOUT_MAX_MS;
}

static uint64_t interval_ns(const struct watchdog *w)
{
    return w->timeout_ms * NS_PER_MS / WATCHDOG_CHECKS;
}

static void schedule_check(struct watchdog *w, uint64_t now_boot_ns)
{
    w->check_boot_ns = now_boot_ns + interval_ns(w);
}

void watchdog_start(struct watchdog *w, pid_t pid, uint64_t ready_boot_ns, uint64_t now_boot_ns)
{
    *w = (struct watchdog){.pid = pid, .restoring = true};
    if (ready_boot_ns != 0)
        w->timeout_ms = watchdog_timeout_ms(ready_boot_ns, now_boot_ns);
    schedule_check(w, now_boot_ns);
}

void watchdog_stop(struct watchdog *w)
{
    w->timeout_ms = 0;
}

void watchdog_heartbeat(struct watchdog *w, uint64_t timeout_ms, uint64_t now_boot_ns)
{
    if (w->restoring)
        w->restore_cpu_ms = sample_main_thread(w->pid).cpu_ms;
    w->restoring = false;
    w->timeout_ms = timeout_ms;
    w->n_missed = 0;
    schedule_check(w, now_boot_ns);
}

uint64_t watchdog_due_boot_ns(const struct watchdog *w)
{
    return w->timeout_ms != 0 ? w->check_boot_ns : UINT64_MAX;
}

static enum watchdog_verdict check_runnable(const struct watchdog *w, uint64_t cpu_ms)
{
    uint64_t used_ms = cpu_ms - w->missed_cpu_ms;
    bool is_late = w->n_missed * w->timeout_ms / WATCHDOG_CHECKS >= WATCHDOG_LATE_MS;
    if (used_ms >= (is_late ? WATCHDOG_CPU_LATE_MS : WATCHDOG_CPU_MIN_MS) &&
        used_ms >= w->restore_cpu_ms)
        return WATCHDOG_STUCK;
    return WATCHDOG_OK;
}

enum watchdog_verdict watchdog_check(struct watchdog *w, uint64_t now_boot_ns)
{
    if (now_boot_ns < watchdog_due_boot_ns(w))
        return WATCHDOG_OK;
    schedule_check(w, now_boot_ns);
    struct thread_sample sample = sample_main_thread(w->pid);
    bool was_runnable = w->was_runnable; /* One sample can hit a brief wait, as for a page fault. */
    w->was_runnable = sample.state == 'R';
    if (w->n_missed++ == 0)
        w->missed_cpu_ms = sample.cpu_ms;
    if (w->n_missed < WATCHDOG_CHECKS)
        return WATCHDOG_OK;
    if (sample.state == 'T' || sample.state == 't')
        return WATCHDOG_STOPPED;
    if (w->restoring)
        return WATCHDOG_OK;
    return w->was_runnable || was_runnable ? check_runnable(w, sample.cpu_ms) : WATCHDOG_STUCK;
}

const char *watchdog_verdict_name(enum watchdog_verdict verdict)
{
    static const char *const names[] = {
        [WATCHDOG_OK] = "ok", [WATCHDOG_STOPPED] = "stopped", [WATCHDOG_STUCK] = "stuck"};
    return names[verdict];
}
