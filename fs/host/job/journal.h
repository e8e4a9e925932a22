/* Memory through which a supervisor and its daemons tell each other about the jobs that they stop.
 *
 * A signal is not part of a commit, and it can orphan the other members of its job.  Each member is
 * therefore written here before the first signal.  Either process can stall or die at any instruction,
 * so the journal has no lock.  All zeros is an empty journal, and new entries replace the oldest.
 *
 * The supervisor works from a copy of the saved state, in which a holder can still have a lock that it
 * has since unlocked or closed.  The daemon therefore writes that departure here, as an order with
 * ROLE_NONE.  It covers the losses up to its `event_boot_ns`.  Both processes skip an order whose
 * author has missed the departure.  The supervisor reads the journal after it has listed children or
 * searched for a job, so it adds no child that the holder has started since.
 *
 * Only fork(2) passes the journal on, so no two versions of the program share one. */
#ifndef HOLDFAST_FS_HOST_JOB_JOURNAL_H
#define HOLDFAST_FS_HOST_JOB_JOURNAL_H

#include "fs/host/job/plan.h"
#include "fs/host/sys/process.h"

#include <stdatomic.h>

#define JOURNAL_ORDERS   32768u /* The default of pid_max. */
#define JOURNAL_RECEIPTS 8192u

enum member_role {
    ROLE_MEMBER,
    ROLE_HOLDER, /* It is a member only because it has lost flock or fcntl locks. */
    ROLE_NONE,   /* It has given those up, and has left the job. */
};

/* An order to stop one process. */
struct stop_order {
    struct process_id process;
    uint32_t uid;            /* The user who held the lock. */
    uint32_t job;            /* The PID of any member of the same job. */
    struct job_origin since; /* Later children are members too; all children if `ticks` is 0. */
    struct stop_plan plan;
    enum member_role role;
    uint64_t basis; /* The author's view of the locks lacks any departure from this position on. */
};

/* Shows that a process has had the signal for an event, or that the job of its lock was searched. */
struct stop_receipt {
    struct process_id process;
    uint64_t lock; /* Identifies that lock and its descriptor; 0 for a signal. */
    uint64_t event_boot_ns;
    /* STOP_NEVER once the work is done.  Until then, the time at which another process takes over. */
    uint64_t until_boot_ns;
};

struct job_journal {
    /* A restart cannot pass the locks on, so the daemon must stop all jobs before it unmounts. */
    _Atomic bool has_no_successor;
    _Atomic uint64_t n_orders, n_receipts;
    _Atomic uint64_t n_saved; /* The mount's saved state reflects this many orders. */
    /* The previous supervisor or its standby may have sent signals that this journal lacks. */
    atomic_bool is_incomplete;
    atomic_bool has_copy; /* The supervisor has a copy of the saved state. */
    struct {
        _Atomic uint64_t stamp;
        struct stop_order order;
    } slots[JOURNAL_ORDERS];
    struct stop_receipt receipts[JOURNAL_RECEIPTS];
};

void journal_add_order(struct job_journal *j, const struct stop_order *order);

/* Read the order at or after `*position`, and advance that.  An order for a holder is skipped if it
 * follows a departure that covers its loss, and that its author has missed.
 * Return: false at the end. */
bool journal_next_order(struct job_journal *j, uint64_t *position, struct stop_order *ret);

/* Return the receipt for this work.  A new one has an `until_boot_ns` of 0. */
struct stop_receipt *journal_receipt(struct job_journal *j,
                                     struct process_id process,
                                     uint64_t lock,
                                     uint64_t event_boot_ns);

bool journal_has_signaled(const struct job_journal *j, struct process_id process);

#endif
