/* Holds of our session at the cluster that nobody here has: what a daemon before this one was about to give back when
 * it ended, as of a file that was renamed and closed at once.
 *
 * Who only tries to lock makes the cluster ask whether such a one is in use (locking_on_inquiry()); but who waits would
 * wait for as long as the mount lasts. */
#ifndef HOLDFAST_FS_FLOCK_STALE_HOLD_H
#define HOLDFAST_FS_FLOCK_STALE_HOLD_H

#include "fs/core/fs.h"

/* Release those among what the cluster has for our session: see session_recheck(). */
void lock_leftover_judge(struct fs *fs, const Hf__QueryReply *reply);

#endif
