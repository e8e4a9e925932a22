/* Detects the exit of the processes that hold auto-renewed leases, and of their ancestors.
 *
 * A watch normally waits on a pidfd, which reports the exit immediately and preserves the exit
 * status.  All leases share one watch per process, and its pidfd is closed at the exit.
 *
 * Watches use at most a third of the daemon's descriptors, because the mount's socket may use half.
 * Each pidfd is charged to the user who first needed it, and a user may hold at most twice as many
 * as remain free.  Every user therefore leaves some to the next.
 *
 * process_watches_admit() lets the mount refuse a lease beyond that share.  A lease that is already
 * granted must be renewed regardless, so a watch that gets no pidfd checks /proc periodically. */
#ifndef HOLDFAST_FS_HOST_SYS_PROCESS_WATCH_H
#define HOLDFAST_FS_HOST_SYS_PROCESS_WATCH_H

#include "fs/host/sys/process.h"

#include <bsd/sys/queue.h>
#include <sys/types.h>
#include <uthash.h>
#include <uv.h>

struct process_watch {
    struct process_id id;
    TAILQ_HEAD(, lease) leases; /* Leases renewed for this process (fs/state/lease/auto_renew.c). */
    LIST_HEAD(, lease) helped;  /* Leases whose helper it may be (fs/state/lease/lease_job.h). */

    /* Private. */
    uint64_t key[2]; /* Hash key: the pid and start time of `id`, without padding bytes. */
    struct process_watches *all;
    uid_t uid;
    unsigned n_refs;
    enum { WATCH_PIDFD, WATCH_PERIODIC, WATCH_EXITED } state;
    /* In state WATCH_PIDFD: a reference to the process's cache entry. */
    struct process_entry *entry;
    uv_poll_t *poll; /* In state WATCH_PIDFD: polls the pidfd. */
    /* In state WATCH_PERIODIC: link in process_watches.periodic. */
    TAILQ_ENTRY(process_watch) periodic;
    enum process_end end; /* In state WATCH_EXITED: how the process ended. */
    UT_hash_handle hh;
};

/* All process watches of a daemon.  Owns no memory or handle once the last watch is released. */
struct process_watches {
    uv_loop_t *loop;
    struct process_table *processes;
    void (*on_exit)(struct process_watch *w);
    struct process_watch *by_process; /* uthash. */
    struct watch_user *users;         /* uthash: the users that hold pidfds. */
    unsigned n_pidfds;
    /* Watches without a pidfd, in the order of their next check. */
    TAILQ_HEAD(, process_watch) periodic;
    unsigned n_periodic;
    uv_timer_t *timer; /* NULL while `periodic` is empty. */
};

/* Initialize an empty set of watches.
 * @on_exit: called from the event loop when a watched process exits.  It may release the watch. */
void process_watches_init(struct process_watches *all,
                          uv_loop_t *loop,
                          struct process_table *processes,
                          void (*on_exit)(struct process_watch *w));

/* Check that a user can get pidfds for these processes.  Nothing is reserved.
 *
 * Return: 0; -EDQUOT if that exceeds the user's share; -EMFILE, -ENFILE or -ENOMEM. */
int process_watches_admit(struct process_watches *all,
                          uid_t uid,
                          const struct process_id *ids,
                          unsigned n);

/* Find or create the watch of a process.  This cannot fail.
 *
 * Return: with a reference; NULL if the process has exited and its exit status was not recorded. */
struct process_watch *
process_watch_get(struct process_watches *all, struct process_id id, uid_t uid);

void process_watch_ref(struct process_watch *w);
void process_watch_unref(struct process_watch *w); /* NULL is ignored. */

/* Return whether the watched process has exited, which may be true before `on_exit` is called. */
bool process_watch_has_exited(const struct process_watch *w);

/* Return how the process ended.  Valid only after its exit. */
enum process_end process_watch_end(const struct process_watch *w);

#endif
