/* Sends a signal to the jobs (fs/sys/job.h) of locks and leases, and starts their grace periods.  A
 * process gets one signal between job_signal_begin() and job_signal_end(), however many locks it has. */
#ifndef HOLDFAST_FS_LOSS_JOB_SIGNAL_H
#define HOLDFAST_FS_LOSS_JOB_SIGNAL_H

#include "fs/flock/lock_owner.h"
#include "fs/sys/job.h"

struct job_signal {
    struct fs *fs;
    struct job_search search;
    enum grace_cause cause;
    struct job_origin since; /* The start of the search. */
    uint64_t kill_boot_ns;   /* The end of the grace period; 0 if there is none. */
    /* The deadline of the lost locks, or 0 to signal even a process that knows of their expiry. */
    uint64_t deadline_boot_ns;
};

/* @number: the signal, or 0 to send none. */
void job_signal_begin(struct job_signal *s, struct fs *fs, int number);

/* Like job_signal_begin(), with the signal and the grace period that the options give a lost lock.
 *
 * @grace_end_boot_ns: 0 starts no grace period. */
void job_signal_begin_loss(struct job_signal *s,
                           struct fs *fs,
                           enum grace_cause cause,
                           uint64_t grace_end_boot_ns);

/* Send SIGKILL instead if the mount itself gives up the lock.  It then releases the lock, and a late
 * grant too, so nothing would exclude other clients during a grace period. */
void job_signal_set_reason(struct job_signal *s, enum loss_reason reason);

/* Return whether a job that loses a lock gets a signal. */
bool job_signal_is_enabled(const struct fs *fs);

/* Return: false if the job has no process that the lock's user may signal. */
bool job_signal_lock(struct job_signal *s, const struct lock_owner *l);
bool job_signal_lease(struct job_signal *s, const struct lease *h);

void job_signal_end(struct job_signal *s);

/* Kill all processes that have a descriptor whose grace period has ended, including those that were
 * started during that period. */
void job_signal_kill_overdue(struct fs *fs, struct job_origin since);

/* Return true if closing the descriptor must not release its locks yet, because the mount's signal may
 * have ended their holder before the rest of the job. */
bool job_signal_keeps_locks(const struct handle *h);

/* Call for FLUSH, before it releases any lock.  @tid: the closing thread. */
void job_signal_on_flush(struct handle *h, uint32_t tid);

#endif
