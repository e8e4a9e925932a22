/* poll(2), select(2), epoll(7) on open lock files.
 *
 *     POLLIN          the lock changed since this descriptor last read it (or was opened): it was
 *                     granted, ended, converted, noted or renamed, by whomever but this descriptor;
 *                     or somebody waits for what this descriptor holds.  Renewals and waiters are
 *                     no change.  What another mount writes into a file, and that it removes it, is
 *                     one from the first poll on.
 *                     Also set until the descriptor has read to the end of the file once, because
 *                     busybox and io_uring poll before they read.  This does not apply to a
 *                     descriptor that created the file or requested a lock.
 *     POLLOUT         always: a write never waits for a lock.
 *     POLLPRI         jeopardy: for half the ttl no renewal of what this descriptor holds was
 *                     acknowledged (a lease's own, or the session's).
 *     POLLERR POLLHUP what this descriptor held is lost: it answers ESTALE for ever.
 *
 * A descriptor that was never polled costs nothing.  From its first poll on the mount follows its
 * path and looks once at how things are; what happened since it was opened counts. */
#ifndef HOLDFAST_FS_WATCH_POLLER_H
#define HOLDFAST_FS_WATCH_POLLER_H

#include "fs/file/handle.h"
#include "holdfast.pb-c.h"

/* The kernel asks what poll(2) shall say of this descriptor.
 *
 * @wake_by: NULL, or through what to say that it should ask again, since somebody waits.  The
 *           newest one serves, any number of times, until the file is closed.
 * Return: POLLIN, ... */
unsigned poll_events(struct handle *h, struct fuse_pollhandle *wake_by);

/* The descriptor has read: what it was shown, at which log index. */
void poll_on_read(struct handle *h, const Hf__Node *node, uint64_t index);

/* Record that an existing name was opened with the open(2) @flags. */
void poll_on_open(struct handle *h, int flags);

/* Record a read of up to @size bytes at @off from h->report.  For the descriptor's first read, call
 * this before setting h->has_report. */
void poll_on_slice(struct handle *h, size_t size, off_t off);

/* What it holds is lost, or in jeopardy, or not any more. */
void poll_wake(struct handle *h);

/* The same for all that hold a lease. */
void poll_wake_lease(struct fs *fs, const struct lease *lease);

/* Our session's state has changed: for all that hold something on it. */
void poll_wake_session(struct fs *fs);

/* In another daemon, once the mount is served: who waits asks again, and is told how things are. */
void poll_restored(struct fs *fs);

/* The same by the kernel's number; 0: nobody waits. */
void poll_wake_number(const struct fs *fs, uint64_t number);

/* The mount ends: no timer may be left, with whatever is open. */
void poll_close(struct fs *fs);

#endif
