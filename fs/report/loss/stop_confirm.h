/* Tells the cluster that the holder of a broken lock has stopped (LOCK_OP_CONFIRM_STOP), so that the
 * next holder need not wait until the lock would have expired.
 *
 * The mount confirms once it no longer stops the lock's job, and has this evidence:
 *
 * | lock                | evidence                                                                  |
 * |---------------------|---------------------------------------------------------------------------|
 * | flock, OFD or fcntl | An unlock of all lost ranges, or the close that would have released them. |
 * | lease               | The mount has found the job, or the holder has tried to release it.       |
 *
 * The exit of a job closes its descriptors, so a lock that is still open has a user that the mount could
 * not find.  Without evidence, the mount sends nothing, and the lock moves at its expiry.  That also
 * happens to a lease if a live upgrade falls between the signal to its job and the next commit: only the
 * old supervisor's journal shows that the job was found.
 *
 * After an outage, the mount cannot tell a break from another loss, and confirms each.  That has no
 * effect on a lock that was not broken. */
#ifndef HOLDFAST_FS_REPORT_LOSS_STOP_CONFIRM_H
#define HOLDFAST_FS_REPORT_LOSS_STOP_CONFIRM_H

#include "fs/locks/flock/lock_owner.h"

struct stop_confirm *stop_confirm_new(struct fs *fs);
void stop_confirm_free(struct fs *fs);

/* Call after stopping_restore(). */
void stop_confirm_restore(struct fs *fs);

/* Await the stop of a lock's holder.  Call after its job is queued, while the owner has its ranges. */
void stop_confirm_add_lock(const struct lock_owner *l);

/* The same for a lease, before the search for its job.  @was_reached: see job_signal_has_reached(). */
void stop_confirm_add_lease(struct fs *fs, const struct lease_effect *loss, bool was_reached);

/* Confirm the break that an event reports, because the holder had already given the lock up. */
void stop_confirm_add_released(struct fs *fs, const Hf__Event *event);

/* The same for a hold whose release came too late, because a break may have overtaken it. */
void stop_confirm_add_token(struct fs *fs, const char *path, uint64_t token);

/* Call when jobs have ended, before the mount releases the closed locks that they have kept. */
void stop_confirm_on_jobs_ended(struct fs *fs);

/* Call when a search has found the job of the lock with this token. */
void stop_confirm_on_found(struct fs *fs, uint64_t token);

/* Call before a request to release the lease at `path`.  @handle: its descriptor, or NULL. */
void stop_confirm_on_release(const struct fuse_request *r,
                             const char *path,
                             const struct handle *handle);

/* Send the confirmations that are due, in a later turn.  Call at an unlock or a close. */
void stop_confirm_check(struct fs *fs);

#endif
