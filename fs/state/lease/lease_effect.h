/* What the rest of the mount must do about a change of a lease.
 *
 * The lease table only changes its own state, and queues these effects.  A caller that finds a lease
 * expired therefore continues undisturbed: no job is signaled, and no lease is freed, until
 * fs/report/loss/loss_queue.h runs the effects between two requests. */
#ifndef HOLDFAST_FS_STATE_LEASE_LEASE_EFFECT_H
#define HOLDFAST_FS_STATE_LEASE_LEASE_EFFECT_H

#include "fs/host/job/loss_log.h"
#include "fs/host/sys/process.h"
#include "raftstore/client/lease.h"

#include <bsd/sys/queue.h>

struct lease;
struct lease_table;

enum lease_effect_type {
    /* Queued in lease_table.losses. */
    LEASE_LOST,         /* Stop the job, and report the loss. */
    LEASE_VACATED,      /* The lease has ended, so start its `lock_waiters` again. */
    LEASE_LATE_RELEASE, /* A release in the background found that the hold had already ended. */
    /* Queued in lease_table.commands. */
    LEASE_UNHELD,       /* Release the auto-renewed lease, because its holder has exited. */
    LEASE_NOT_RELEASED, /* Query the lease, which is live again and may have missed an event. */
    LEASE_PLAIN,        /* Remove the lock-delay of a lock file that has become a plain lease. */
};

/* The facts that decide whether and when a lease's job is stopped.  The end of the lease erases them. */
struct lease_terms {
    bool is_renewed; /* The mount renews the lease, or did until a lock replaced it. */
    bool may_be_directory;
    bool has_deadline;
    struct client_lease_state deadline;
    uint64_t grace_ms;
    struct process_id keeper; /* The process for which the mount renews the lease, or {0, 0}. */
};

struct lease_effect {
    enum lease_effect_type type;
    struct lease *lease; /* Holds a reference; NULL for LEASE_LATE_RELEASE. */
    char *path;          /* Owned: the lease's path at that time. */
    uint64_t token;
    /* For LEASE_LOST: */
    struct loss_cause cause; /* Its texts are owned. */
    struct lease_terms terms;
    bool is_known;     /* The loss was already reported, so only its grace period ends. */
    bool is_relied_on; /* The holder has not planned to let the lease expire. */
    STAILQ_ENTRY(lease_effect) link;
};
STAILQ_HEAD(lease_effects, lease_effect);

struct lease_terms lease_terms_of(const struct lease *h);

struct lease_effect *lease_effect_add(struct lease *h, enum lease_effect_type type);
void lease_effect_add_loss(struct lease *h, struct loss_cause cause);

/* The hold can also be a flock or fcntl lock, or a lease that the table does not have. */
void lease_effect_add_late_release(struct lease_table *t, const char *path, uint64_t token);

/* Remove the oldest effect from a queue.  Return: NULL if there is none; otherwise call
 * lease_effect_free(), which may free the lease. */
struct lease_effect *lease_effect_take(struct lease_effects *queue);
void lease_effect_free(struct lease_effect *e);

#endif
