/* Remembers when each user last lost a lock, for the metrics of nodes and mounts.
 *
 * A series has the time of the latest loss instead of a count.  Prometheus can then tell that the first
 * sample of a series is a recent loss, and that several nodes report the same one.
 *
 * The number of series is bounded, but no loss is dropped: the excess shares a series whose host, or whose
 * host and user, is "other".  The module reads no clock and belongs to one thread. */
#ifndef HOLDFAST_TELEMETRY_LOCK_LOSSES_H
#define HOLDFAST_TELEMETRY_LOCK_LOSSES_H

#include "raftstore/base/buf.h"

#define LOCK_LOSSES_MAX      256u /* Series in a table. */
#define LOCK_LOSSES_PER_USER 8u /* From this many series on, a user's further hosts are "other". */
#define LOCK_LOSSES_KEPT_S   86400u /* How long a series is exported. */
#define LOCK_LOSSES_RECENT_S 3600u  /* How long a series is safe from being replaced. */

enum lock_loser { LOSER_MOUNT, LOSER_RUN, LOSER_LIBRARY, LOCK_LOSERS };

struct lock_loss {
    struct bytes user; /* The name of a quota account, such as "web1:1000" or "http/alice". */
    struct bytes host;
    enum lock_loser holder;
    bool is_broken;   /* Another client has ended the hold on purpose. */
    uint64_t wall_ns; /* The time of the loss. */
};

/* A zeroed struct is an empty table. */
struct lock_losses {
    struct loss_series *series; /* LOCK_LOSSES_MAX slots, or NULL before the first loss. */
    unsigned n;
};

void lock_losses_deinit(struct lock_losses *t);

/* Record a loss.  The texts are copied. */
void lock_losses_add(struct lock_losses *t, const struct lock_loss *loss);

/* Append the metric family `name`, unless it has no samples. */
void lock_losses_metrics(const struct lock_losses *t,
                         const char *name,
                         uint64_t now_wall_ns,
                         struct buf *out);

#endif
