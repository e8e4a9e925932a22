/* Ends the jobs that hold locks before the mount stops.  With `noprotect`, it does so only if the host
 * is shutting down.
 *
 * systemd signals the processes that outlive their unit, such as cron's jobs, only after all services
 * have stopped.  The mount therefore sends SIGTERM and later SIGKILL itself.  It keeps serving requests
 * and renewing the locks meanwhile, so that a job can clean up under its lock. */
#ifndef HOLDFAST_FS_PROGRAM_DAEMON_HOST_SHUTDOWN_H
#define HOLDFAST_FS_PROGRAM_DAEMON_HOST_SHUTDOWN_H

#include "fs/calls/proxy/proxy.h"
#include "fs/host/sys/system_state.h"

/* All zeros is the state before host_shutdown_begin(). */
struct host_shutdown {
    struct fs *fs;
    const struct proxy *proxy; /* Its clients include the jobs of `holdfast run`.  May be NULL. */
    uv_work_t query;
    enum system_state state; /* The result of `query`. */
    uv_timer_t timer;
    uint64_t begin_boot_ns;
    struct stop_plan plan;
    bool has_survivors; /* A job may still be running, so the session must be left to expire. */
    void (*done)(void *arg);
    void *arg;
};

/* Call `done` when the mount may stop, possibly before returning.  Further calls have no effect. */
void host_shutdown_begin(struct host_shutdown *s,
                         struct fs *fs,
                         const struct proxy *proxy,
                         void (*done)(void *arg),
                         void *arg);

#endif
