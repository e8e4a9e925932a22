/* The process that outlives a mount's daemons.
 *
 * It is the one that was started, or the one that went into the background: its pid, its signals and its exit status are
 * the mount's.  It has no threads and never touches the mount,
 * holds /dev/fuse, the mount's records (fs/state/record.h) and its listening socket (fs/proxy/socket_dir.h), and
 * starts another daemon when one has died:
 *
 *     mount.holdfast (keeper) -- fork() --> daemon: mounts, sends /dev/fuse, serves ... is killed
 *                             -- fork() --> daemon: opens the records, goes on with /dev/fuse
 *
 * - SIGUSR2 asks it to go on with the program that is installed now.  If that one says that it can, the keeper kills the
 *   daemon and executes it.
 * - SIGUSR1 says that the next SIGTERM is that of a restart by systemd, which has the descriptors meanwhile: then the mount
 *   stays, for the program that it starts.
 * - The death shows at the end of a socket and not by waitpid(2): a thread of the dead may sit in the mount until
 *   another daemon answers it (fs/watch/inotify_thread.h).
 * - Another program may ask for the mount (mount_takeover.h).  Then this one stays, without it, until it is told to end: where it
 *   is a container's, that would be started again.
 * - A daemon that stops making progress is killed and replaced (watchdog.h).
 * - While no daemon is ready, the supervisor sends the `lost=` signal itself (lost_signal.h).
 * - When the keeper ends, the daemon is killed.  Then nobody has /dev/fuse any more, and the kernel ends the mount.
 * - It gives up when no other daemon is ready by the deadline of the mount's session, or when KEEPER_DEATHS_MAX in a row
 *   died young: then the mount ends, before the cluster can grant its locks to others. */
#ifndef HOLDFAST_FS_SUPERVISOR_SUPERVISOR_H
#define HOLDFAST_FS_SUPERVISOR_SUPERVISOR_H

#include "fs/config/options.h"
#include "fs/supervisor/live_upgrade.h"
#include "raftstore/base/records.h"

#include <stdbool.h>

#define KEEPER_DEATHS_MAX  20u
#define KEEPER_YOUNG_MS    100u   /* So long a daemon must serve to count as one that works. */
#define KEEPER_SOUND_MS    10000u /* And so long, to end a row of faults. */
#define KEEPER_PATIENCE_MS 10000u /* Without a session to lose, and after a stall. */

struct keeper_link;

/* What a daemon begins with. */
struct inheritance {
    struct keeper_link *link;
    struct records *records; /* NULL: the mount ends with this daemon. */
    int fuse_fd;             /* -1: there is no mount yet. */
    int socket_fd;           /* The mount's listening socket; -1: none. */
    const char *socket_path;
    bool foreign;       /* Another program wrote the records, perhaps of another version. */
    bool killed;        /* The daemon before this one was, by SIGKILL. */
    unsigned n_crashes; /* Of daemons before this one, in a row: ends that look like a fault. */
};

struct keeper_config {
    /* The daemon, in a process of its own.  Return: its exit status. */
    int (*run)(void *arg, const struct inheritance *inherited);
    /* In the keeper: the mount is usable, or there will be none; comes at most once. */
    void (*on_ready)(void *arg, bool mounted, const char *sentence);
    void *arg;
    const struct handover_call *call; /* How this program was called. */
    int fuse_fd;                      /* Of a mount that is there already; taken over; -1: none. */
    int records_fd;                   /* Its records, likewise. */
    int socket_fd;                    /* Its listening socket, likewise. */
    const char *dir;                  /* The absolute mount point. */
    const struct options *options;
};

/* Keep a mount until it ends; SIGTERM, SIGINT and SIGHUP are the daemon's.
 *
 * Return: the exit status, in the keeper and in each daemon.  Where a daemon was killed and nobody goes on, the keeper
 * ends by the same signal. */
int keeper_run(const struct keeper_config *config);

#endif
