/* Decides which process gets the signal for a lease whose descriptor is closed.
 *
 * That is the process that acquired the lease, unless it is a *helper*: it exits with status 0, or an
 * unknown one, within two seconds of the grant, and its parent is in its process group, or in its
 * session with a terminal.  The same rule then applies to that parent.  After any other exit, the lease
 * has no process until one renews it, which counts as acquiring it.
 *
 * If the daemon is stopped or absent from before the end of the two seconds until the exit, it cannot
 * tell when the process exited, and treats it as a helper.
 *
 * This decides neither who may renew the lease (lease_table.h) nor how long it is kept (auto_renew.h). */
#ifndef HOLDFAST_FS_STATE_LEASE_LEASE_JOB_H
#define HOLDFAST_FS_STATE_LEASE_LEASE_JOB_H

#include "fs/host/job/stopping.h"
#include "raftstore/client/boot_timer.h"

#include "saved_locks.pb-c.h"

struct lease;

struct lease_job {
    struct job_mark mark;
    /* The process that has renewed a lease without a process, then its ancestors; owned, or NULL. */
    struct process_id *renewers;
    unsigned n_renewers;
    uint32_t renewer_uid;
    unsigned n_holders;           /* See lock_job.n_holders. */
    struct boot_timer timer;      /* The end of the two seconds. */
    struct process_watch *helper; /* Until then: the process that may be a helper, or NULL. */
    unsigned helper_index;
    LIST_ENTRY(lease) in_helper;
};

/* Call when the lease is granted. */
void lease_job_begin(struct lease *h);

/* Call when the thread `tid` has renewed the lease, and still waits for the reply. */
void lease_job_renewed(struct lease *h, uint32_t uid, uint32_t tid);

/* Make the caller's job the one that a loss stops. */
void lease_job_move(struct lease *h, uint32_t uid, const struct lineage *caller);

/* Return true if the caller or an ancestor has taken the lease over with `keep TOKEN`. */
bool lease_job_is_kept_by(const struct lease *h, uint32_t uid, const struct lineage *caller);

/* Take note of the helpers that have exited. */
void lease_job_update(struct lease *h);

/* Stop watching the helpers. */
void lease_job_end(struct lease *h);

/* Describe the job, without its descriptor. */
struct lock_job lease_job_describe(struct lease *h);

/* Return lock_job.n_holders for a record of any version. */
unsigned lease_job_saved_holders(const Saved__Lease *record);
void lease_job_restore(struct lease *h, const Saved__Lease *record);

#endif
