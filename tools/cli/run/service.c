/* Passes systemd's protocols through `holdfast run`, which is the main process of its service. */
#include "tools/cli/run/run.h"

#include "raftstore/base/notify.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define NOTIFY_MS 250u
/* systemd's default TimeoutStartSec=.  It also bounds the start of the command after a wait. */
#define EXTENSION "EXTEND_TIMEOUT_USEC=90000000"

static bool names_process(const char *variable, pid_t pid)
{
    const char *text = getenv(variable);
    uint64_t value;
    return text != NULL && text_number(text, &value) == 0 && value == (uint64_t)pid;
}

static void on_timer(uv_timer_t *timer)
{
    (void)timer;
    notify_systemd(names_process("WATCHDOG_PID", getpid()) ? EXTENSION "\nWATCHDOG=1" : EXTENSION);
}

void service_begin_wait(uv_timer_t *timer)
{
    if (notify_is_wanted())
        (void)uv_timer_start(timer, on_timer, NOTIFY_MS, NOTIFY_MS); /* Cannot fail. */
}

void service_become_command(pid_t run)
{
    char pid[16];
    (void)snprintf(pid, sizeof pid, "%d", (int)getpid());
    if (names_process("WATCHDOG_PID", run))
        (void)setenv("WATCHDOG_PID", pid, 1);
    if (names_process("LISTEN_PID", run)) {
        (void)setenv("LISTEN_PID", pid, 1);
        (void)unsetenv("LISTEN_PIDFDID"); /* An optional second check of the same identity. */
    }
}
