/* What the mount does when holds are lost: by its own deadline, before the cluster can grant anew.
 *
 * The session was lost (no keepalive acknowledged in its ttl): every lock that hangs on it is in
 * doubt.  Handles answer ESTALE; `lost=SIGNAL` tells the process that locked, `lost=freeze` stops
 * it.  When the session is resumed, the cluster has kept all its holds: locks whose program was
 * not told are as good as before, and frozen processes go on; the others' are given back.  When it
 * ended, all is lost for ever; frozen processes are killed.
 *
 * With `grace=`, a process that was signalled is killed when the grace period ends (fs/core/grace_period.h), and a
 * resumed session keeps its locks until then. */
#ifndef HOLDFAST_FS_LOSS_LOCK_LOST_H
#define HOLDFAST_FS_LOSS_LOCK_LOST_H

#include "fs/core/fs.h"

void lock_lost_session(struct fs *fs, enum client_session_event event);

/* In the place of another daemon, as soon as everything is there: what became of the session while there was
 * none?  Before anybody is answered. */
void lock_lost_restored(struct fs *fs);

/* The grace period of a lost session has ended: release the locks that were kept for it. */
void lock_lost_grace_ended(struct fs *fs);

/* One lock is gone, though the session lives.  `l` may be, too, afterwards. */
void lock_lost(struct fs *fs, struct locker *l);

/* A lock of this mount's was broken, renamed or released. */
void lock_lost_on_event(struct fs *fs, const Hf__Event *event);

/* Events were missed: ask for what we think we hold. */
void lock_lost_gap(struct fs *fs);

/* A lease was lost. */
void lease_lost(struct fs *fs, struct lease *h);

/* The mount ends, and with it its session, whose locks others may have at once; and nobody renews
 * the leases any more that it kept.  Before the client is closed.  (A lease that its holder renews
 * himself stays until its end, and the next mount lets him go on.) */
void lock_lost_close(struct fs *fs);

/* Events of our session were missed: ask for every hold that we think we have. */
void fs_on_gap(struct fs *fs);

#endif
