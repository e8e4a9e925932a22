/* The read-only control directory `.holdfast/` in the mount's root, which describes the mount and
 * its cluster.
 *
 *     status    key=value lines about this mount and the node that it is connected to
 *     metrics   this mount's metrics in Prometheus format
 *     events    the cluster's events; grows while the file is open
 *     sessions  one line for each session of the cluster
 *     members   one line for each member of the cluster
 *     locks/    a mirror of the lock tree that shows each lock's holders
 *
 * The root does not list the directory, so find, rm -r and backups skip it, but it can be opened by
 * name. It is local to the mount and is not replicated.
 *
 * Changing entries (create, mkdir, unlink, rename, ...) fails with EPERM, changing a file (open for
 * writing, chmod, touch, ...) with EROFS, and locking with ENOLCK. Its requests are recognized by
 * inode number before the ordinary handlers run.
 *
 * Without a quorum, `status`, `metrics` and `members` report the mount's local state. `sessions`
 * and `locks/` fail with ETIMEDOUT after timeout=. */
#ifndef HOLDFAST_FS_REPORT_CONTROL_CONTROL_H
#define HOLDFAST_FS_REPORT_CONTROL_CONTROL_H

#include "fs/state/core/fs.h"

struct lock_owner;

struct control *control_new(struct fs *fs);

/* Shut down at unmount. Call this before closing the client. */
void control_close(struct control *c);
void control_free(struct control *c);

/* After a daemon restart, control_restore() loads the saved inodes and handles and returns 0;
 * restore the subscriptions first. Once the mount is serving, control_restored() wakes blocked
 * pollers. */
int control_restore(struct fs *fs);
void control_restored(struct fs *fs);

/* Append the content of `.holdfast/metrics`, except for the build and process metrics.
 * @with_totals: include the numbers of locks, waiters, losses and events. */
void control_metrics(struct fs *fs, bool with_totals, struct buf *out);

/* ---- Local events for `events` and `metrics` ---- */

/* Record a change of the mount's session state. */
void control_session(struct fs *fs, enum client_session_event event);

/* Record the loss of a lease, or of all ranges of a lock owner. */
void control_lease_lost(struct fs *fs, const struct lease *h, const char *path);
void control_lock_lost(struct fs *fs, const struct lock_owner *l);

/* Record for the metrics that a program of the user `uid` has lost a lock that it relied on. */
void control_real_loss(struct fs *fs, uid_t uid, enum loss_reason reason);

#endif
