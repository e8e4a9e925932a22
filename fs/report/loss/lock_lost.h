/* Handles lost locks and leases. The mount detects a loss by its own deadline, before the cluster
 * can grant the lock to another client.
 *
 * When no keepalive is acknowledged within the session's TTL, every lock of the session is in
 * doubt. Handles return ESTALE, and the mount stops each lock's job (fs/host/job/stopping.h) unless it
 * has `noprotect`. If the session resumes, the cluster has kept all its holds: locks whose program
 * was not notified are valid again, and the others are released once their job has exited. If the
 * session has ended, all its locks are lost permanently. */
#ifndef HOLDFAST_FS_REPORT_LOSS_LOCK_LOST_H
#define HOLDFAST_FS_REPORT_LOSS_LOCK_LOST_H

#include "fs/locks/cluster/target.h"
#include "fs/state/fuse/fuse_request.h"

void lock_lost_session(struct fs *fs, enum client_session_event event);

/* After a daemon restart, check whether the session survived. Call this once all state is restored
 * and before replying to any request. */
void lock_lost_restored(struct fs *fs);

/* Give up each lock that the previous daemon was replacing with a lease, if no replayed call waits for
 * that result, and it is due by `until_boot_ns`. */
void lock_lost_by_reinstatement(struct fs *fs, uint64_t until_boot_ns);

/* Release the lost locks and the unheld leases whose stopping jobs have ended. */
void lock_lost_after_jobs(struct fs *fs);

/* Handle the loss of one lock, as opposed to the whole session. May free `l`. */
void lock_lost(struct fs *fs, struct lock_owner *l, struct loss_cause cause);

/* Give up the locks on a name at which no file is stored, because its rename has an unknown outcome.
 * The locks may have moved to the renamed file, and further requests by name would then be granted
 * without excluding that file's holders. */
void lock_lost_by_rename(struct fs *fs, const struct target *name);

/* Handle an event that reports a lock of this mount as broken, renamed or released. */
void lock_lost_on_event(struct fs *fs, const Hf__Event *event);

/* At unmount, report as lost the session's locks, which other clients can acquire immediately, and
 * the auto-renewed leases. Call this before closing the client. A lease that its holder renews
 * explicitly stays valid, and can be renewed through the next mount. */
void lock_lost_close(struct fs *fs);

/* Revalidate all locks and leases after the session has missed events. */
void fs_on_gap(struct fs *fs);

/* Return true if the caller has lost a flock or fcntl lock since its system call began.
 * A path walk must then fail, because it may lead to a change that relies on the lock. */
bool lock_lost_during(const struct fuse_request *r);

/* Like lock_lost_during(), for a GETATTR of `inode`, which must fail if the result is
 * true.  Also stops the rest of the call, in case the kernel ignores that error. */
bool lock_lost_stops_walk(const struct fuse_request *r, uint64_t inode);

#endif
