/* Holds that this mount believes in and that may be gone: events were missed, or somebody with its
 * token released one.
 *
 * The cluster is asked about each, LOCK_RECHECKS_ASKED_MAX at a time, and again until it has answered: no
 * answer is no reason to go on believing.  Whoever has lost something is told: `on_gone`, leases_ended(). */
#ifndef HOLDFAST_FS_LOSS_REVALIDATE_H
#define HOLDFAST_FS_LOSS_REVALIDATE_H

#include <bsd/sys/queue.h>
#include <stdbool.h>
#include <uv.h>

#define LOCK_RECHECKS_ASKED_MAX 256u /* Questions under way: what programs ask goes beside them. */

struct lock_recheck;
struct fs;
struct lease;
struct locker;
TAILQ_HEAD(lock_recheck_list, lock_recheck);

struct lock_rechecks {
    struct lock_recheck_list waiting; /* To be asked. */
    unsigned n_asked;                 /* Without an answer yet. */
    uv_timer_t again;                 /* While it runs, nothing is asked. */
    bool closed;
    /* The cluster does not have what this locker holds; it may be gone behind the call. */
    void (*on_gone)(struct fs *fs, struct locker *l);
};

/* The caller frees the result with free() once the loop has closed its timer. */
struct lock_rechecks *lock_rechecks_new(struct fs *fs,
                                        void (*on_gone)(struct fs *fs, struct locker *l));

/* Nothing is asked any more.  Before the client is closed. */
void lock_rechecks_close(struct lock_rechecks *all);

/* Events were missed: everything is going to be in doubt, and asked about anew. */
void lock_rechecks_clear(struct lock_rechecks *all);

/* Does the cluster still have what this locker holds?  (Nothing happens if it has no hold of its
 * own when its turn comes.) */
void lock_recheck(struct fs *fs, struct locker *l);

/* Does it still have this lease? */
void lease_recheck(struct fs *fs, const struct lease *h);

/* What does our session hold that nobody here has?  For fs/flock/stale_hold.c, which judges the answer. */
void session_recheck(struct fs *fs);

#endif
