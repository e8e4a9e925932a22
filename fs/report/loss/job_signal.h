/* Connects the daemon's locks and event loop to the jobs that it stops (fs/host/job/stopping.h). */
#ifndef HOLDFAST_FS_REPORT_LOSS_JOB_SIGNAL_H
#define HOLDFAST_FS_REPORT_LOSS_JOB_SIGNAL_H

#include "fs/locks/flock/lock_owner.h"

void job_signal_init(struct fs *fs, struct job_journal *journal);

/* Return whether the loss of a lock stops its job.  @lease: NULL for an flock or fcntl lock. */
bool job_signal_applies(const struct fs *fs, const struct lease *lease);

/* Return false while the mount has an flock or fcntl lock of a process that it cannot see.  A previous
 * daemon with `noprotect` may have granted one. */
bool job_signal_reaches_all(struct fs *fs);

/* Return the plan for a lost lease or, if `lease` is NULL, for a lock of the session. */
struct stop_plan
job_signal_plan(const struct fs *fs, const struct lease_terms *lease, enum loss_reason reason);

/* Queue the job of a lock. */
void job_signal_lock(struct lock_owner *l, struct stop_plan plan);
void job_signal_lease(struct fs *fs, struct lease *h, struct stop_plan plan);

/* Queue the job of a lost lease, if the mount's options say so.  Return: true if they do. */
bool job_signal_lost_lease(struct fs *fs, const struct lease_effect *loss);

/* Return true if the loss of another lock has already stopped the lease's holder.  A new search may
 * then find no member, because they have exited. */
bool job_signal_has_reached(const struct fs *fs, const struct lease_effect *loss);

/* Continue to stop the jobs, when fs.jobs.stop_timer is due.  Return: true if a job may have ended. */
bool job_signal_step(struct fs *fs);

/* Begin to signal the queued jobs in this turn, unless it has done so for other jobs.
 * @is_urgent: signal all of them, because nothing delays the next grant. */
void job_signal_send(struct fs *fs, bool is_urgent);

/* Call before the reply to an open that succeeds.  @tid: the opening thread. */
void job_signal_on_open(struct handle *h, uint32_t tid);

/* Call for FLUSH, before it releases any lock.  @tid: the closing thread.
 * Return: as stopping_note_close(). */
uint32_t job_signal_on_flush(struct handle *h, uint32_t tid);

/* Call when all locks are restored, and before any ends.
 * Between two supervisors, a standby signals the jobs of expired
 * locks, and no search finds the members that those signals have orphaned. */
void job_signal_restored(struct fs *fs);

#endif
