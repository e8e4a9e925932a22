/* A simulated mount: the real file system code and client library, with a simulated kernel and
 * simulated processes.
 *
 * Processes create, renew, read and unlink leases, take flock and fcntl locks, and are interrupted
 * and killed.  The daemon is killed, restarted, stopped and partitioned.  A process counts as
 * relying on a lock if fsync(2) would currently confirm that lock. */
#ifndef HOLDFAST_SIM_MOUNT_H
#define HOLDFAST_SIM_MOUNT_H

#include "raftstore/lock/view.h"
#include "tests/sim/app.h"

#define MOUNT_PROCESSES 3u

struct mount;

/* @number: of the client that is its first process; the next ones are the others. */
struct mount *mount_new(struct world *w, unsigned number, unsigned n_paths);
void mount_stop(struct mount *m);
void mount_free(struct mount *m);

/* Time for one of its processes to do something. */
void mount_think(struct mount *m, unsigned process);
/* It is told that somebody closed what may have been locked.
 *
 * Return: it tries to lock that path at once, without waiting. */
bool mount_try(struct mount *m, unsigned process, unsigned path);
struct app_belief mount_believes(const struct mount *m, unsigned process, unsigned path);
/* The flock and fcntl locks that a process relies on, if they are locks of a file and not a name. */
struct app_belief
mount_believes_of_file(const struct mount *m, unsigned process, uint64_t *ret_file_id);
uint64_t mount_asleep_ns(const struct mount *m);
void mount_check_end(struct mount *m, const struct lock_table *t);

struct mount_counts {
    uint64_t calls, leases, renamed, flocks, ranges, refused, deadlocks, waits, renewals,
        interrupts, kills, daemon_kills, stale, timeouts, written, removed, taken_over,
        done_after_heal, killed_daemons, gone_on, given_up, kept;
};
struct mount_counts mount_counts(const struct mount *m);

#endif
