/* Checks that the cluster still has this mount's holds, after missed events or a release by token.
 *
 * At most REVALIDATE_IN_FLIGHT_MAX queries are in flight. Each is retried until the cluster
 * responds, because a missing response does not show that the hold is valid. Losses are reported
 * through lock_lost() and leases_gone(). */
#ifndef HOLDFAST_FS_REPORT_LOSS_REVALIDATE_H
#define HOLDFAST_FS_REPORT_LOSS_REVALIDATE_H

#include "fs/host/job/loss_log.h"

#include <bsd/sys/queue.h>
#include <uv.h>

/* Limit on queries in flight; leaves room for other requests. */
#define REVALIDATE_IN_FLIGHT_MAX 256u

struct revalidation;
struct fs;
struct lease;
struct lock_owner;
TAILQ_HEAD(revalidation_list, revalidation);

struct revalidation_queue {
    struct revalidation_list waiting; /* Checks that have not been sent yet. */
    unsigned n_in_flight;             /* Number of queries in flight. */
    unsigned n_suspects;              /* Unfinished checks of lock owners after missed events. */
    uv_timer_t again;                 /* Retry delay; no query is sent while it runs. */
    bool closed;
};

/* The caller frees the result with free() once the loop has closed its timer. */
struct revalidation_queue *revalidate_new(struct fs *fs);

/* Stop sending queries. Call this before closing the client. */
void revalidate_close(struct revalidation_queue *all);

/* Discard the queued checks of locks and leases, before the caller queues all of them again. */
void revalidate_clear(struct revalidation_queue *all);

/* Queue a check of a lock owner's ranges. The check is skipped if the owner holds nothing when its
 * turn comes. */
void revalidate_lock_owner(struct fs *fs, struct lock_owner *l, enum loss_reason reason);

/* Return true if the mount may have missed the loss of a flock or fcntl lock, and is still checking. */
bool revalidate_is_checking(const struct fs *fs);

/* Queue a check that the cluster still has this lease. */
void revalidate_lease(struct fs *fs, const struct lease *h);

/* Queue a search for holds of the session that have no local owner. */
void revalidate_session(struct fs *fs);

/* Like leases_gone().  The cluster also releases the lease of a new directory when that gets its first
 * entry.  That is not a loss, so a query decides whether the directory remains. */
void revalidate_gone_lease(struct fs *fs, struct lease *h, struct loss_cause cause);

#endif
