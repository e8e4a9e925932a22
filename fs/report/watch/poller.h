/* Implements poll(2), select(2) and epoll(7) on open lock files.
 *
 *     POLLIN          Another descriptor or client changed the lock since this descriptor last read
 *                     or opened it: the lock was granted, ended, converted or renamed, or got a
 *                     note.  Also set while a waiter wants what this descriptor holds.  Renewals
 *                     and other waiters are not changes.  From the first poll on, another mount's
 *                     write to the file or removal of it is a change.
 *                     Also set until the descriptor has read to the end of the file once, because
 *                     busybox and io_uring poll before they read.  This does not apply to a
 *                     descriptor that created the file or requested a lock.
 *     POLLOUT         Always set: a write never waits for a lock.
 *     POLLPRI         Jeopardy: no renewal of the descriptor's lease or session has been
 *                     acknowledged for half the TTL.
 *     POLLERR POLLHUP The descriptor's lock is lost, and its operations fail with ESTALE.
 *
 * A descriptor that was never polled costs nothing. The first poll subscribes to the path's events
 * and queries the lock once, so changes since the open are included. */
#ifndef HOLDFAST_FS_REPORT_WATCH_POLLER_H
#define HOLDFAST_FS_REPORT_WATCH_POLLER_H

#include "fs/locks/file/handle.h"
#include "holdfast.pb-c.h"

/* Return the poll(2) event mask of a descriptor.
 *
 * @wants_wakeup: the caller may block, so notify the kernel of changes until the file is closed. */
unsigned poll_events(struct handle *h, bool wants_wakeup);

/* Record the lock state that a read returned, and its log index. */
void poll_on_read(struct handle *h, const Hf__Node *node, uint64_t index);

/* Record that an existing name was opened with the open(2) @flags. */
void poll_on_open(struct handle *h, int flags);

/* Record a read of up to @size bytes at @off from h->report.  For the descriptor's first read, call
 * this before setting h->has_report. */
void poll_on_slice(struct handle *h, size_t size, off_t off);

/* Wake the pollers of `h` (may be NULL) after its lock was lost, or after its renewal became
 * overdue (POLLPRI) or recovered. */
void poll_wake(struct handle *h);

/* Wake the pollers of all descriptors that hold this lease. */
void poll_wake_lease(struct fs *fs, const struct lease *lease);

/* Wake the pollers of all descriptors with flock or fcntl locks after a session state change. */
void poll_wake_session(struct fs *fs);

/* After a daemon restart, wake all blocked pollers so that they poll again. The mount must be
 * serving. */
void poll_restored(struct fs *fs);

/* Free the poller of a file that is closed, if it has one. */
void poll_free(struct handle *h);

/* Stop all poll timers at unmount, including those of files that are still open. */
void poll_close(struct fs *fs);

#endif
