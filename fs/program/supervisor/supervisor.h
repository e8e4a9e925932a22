/* The supervisor: the parent process that restarts a mount's daemon when it dies.
 *
 * The supervisor's pid, signals and exit status are those of the mount.  It has no threads and
 * never accesses the mounted file system.  It holds /dev/fuse, the saved state (fs/host/saved/saved.h)
 * and the listening socket (fs/calls/proxy/socket_dir.h) across daemon restarts:
 *
 *     supervisor -- fork() --> daemon: mounts, sends /dev/fuse, serves, dies
 *                -- fork() --> daemon: restores the state, resumes with /dev/fuse
 *
 * - SIGUSR2 requests a live upgrade.  The supervisor kills the daemon and executes the installed
 *   program if that program accepts the saved state (live_upgrade.h).
 * - SIGUSR1 announces that the next SIGTERM is a restart by systemd.  systemd stores the
 *   descriptors, so the mount survives until the new program starts.
 * - A daemon's death is detected by EOF on a socket, not by waitpid(2), because one of its threads
 *   may be blocked in the mount until the next daemon replies (fs/report/watch/inotify_thread.h).
 * - Another program may take over the mount (mount_takeover.h).  The supervisor then idles until it
 *   is stopped, because a container runtime would restart it if it exited.
 * - A daemon that stops making progress is killed and replaced (watchdog.h).
 * - If no daemon is ready, or the daemon is late, the supervisor stops the jobs (lost_signal.h).
 *   During a live upgrade or a restart by systemd, a standby process does so (standby.h).
 * - If the supervisor dies, the mount ends.  The daemon first stops the jobs.
 * - The supervisor gives up if no daemon is ready by the session's deadline.  The mount then ends
 *   before the cluster can grant its locks to other clients.
 * - It also gives up after SUPERVISOR_DEATHS_MAX consecutive early deaths, unless the daemons still
 *   become ready and keep the session alive.  A crash in a request is not an early death.  Any user
 *   could otherwise end the mount by repeating a request. */
#ifndef HOLDFAST_FS_PROGRAM_SUPERVISOR_SUPERVISOR_H
#define HOLDFAST_FS_PROGRAM_SUPERVISOR_SUPERVISOR_H

#include "fs/host/config/options.h"
#include "fs/host/sys/crash_context.h"
#include "fs/program/supervisor/live_upgrade.h"
#include "raftstore/base/records.h"

#include <sys/types.h>

#define SUPERVISOR_DEATHS_MAX 20u
#define SUPERVISOR_YOUNG_MS   100u   /* A daemon that serves for less than this died early. */
#define SUPERVISOR_SOUND_MS   10000u /* Serving for this long resets the crash count. */
/* Time allowed for a new daemon to become ready if the mount has no live session, and the minimum
 * after the watchdog has killed a stalled daemon. */
#define SUPERVISOR_RESTART_MS 10000u

struct daemon_link;

/* The state that the supervisor passes to a new daemon. */
struct inheritance {
    struct daemon_link *link;
    pid_t supervisor;
    struct job_journal *journal;
    /* The mount's saved state. If NULL, this daemon cannot be replaced when it dies. */
    struct records *records;
    int fuse_fd;   /* /dev/fuse; -1 if the daemon must mount first. */
    int socket_fd; /* The mount's listening socket; -1: none. */
    const char *socket_path;
    /* Another mount.holdfast program, perhaps of another version, wrote the saved state. */
    bool foreign;
    bool killed;            /* The previous daemon died of SIGKILL. */
    unsigned n_crashes;     /* Consecutive crashes of previous daemons. */
    unsigned n_unexplained; /* How many of the latest crashes happened outside any request. */
    /* How many of the latest deaths, also by SIGKILL, happened in a request. */
    unsigned n_explained;
    struct active_request fatal; /* The request that the previous daemon crashed or hung in. */
};

struct supervisor_config {
    /* Runs the daemon in a child process.  Return: its exit status. */
    int (*run)(void *arg, const struct inheritance *inherited);
    /* Called at most once, in the supervisor, when the mount is usable or mounting has failed. */
    void (*on_ready)(void *arg, bool mounted, const char *message);
    void *arg;
    const struct live_upgrade_call *call; /* How this program was invoked, for a live upgrade. */
    int fuse_fd;     /* /dev/fuse of an inherited mount, or -1.  Ownership is transferred. */
    int records_fd;  /* Saved state of the inherited mount, or -1. */
    int socket_fd;   /* Listening socket of the inherited mount, or -1. */
    const char *dir; /* The absolute mount point. */
    const struct options *options;
};

/* Supervise a mount until it ends.  SIGTERM, SIGINT and SIGHUP are forwarded to the daemon.
 *
 * Return: the exit status, both in the supervisor and in each forked daemon.  If a signal kills the
 * last daemon, the supervisor dies of the same signal. */
int supervisor_run(const struct supervisor_config *config);

#endif
