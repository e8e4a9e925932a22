/* Lets a call that creates or removes a name wait for the cluster outside the directory's lock.
 *
 * The kernel holds a directory's lock during CREATE, MKDIR, SYMLINK, LINK, UNLINK and RMDIR, which
 * would limit each directory to one commit at a time.  After ESTALE, however, it drops the lock and
 * retries the system call once, starting with the path walk.  The mount uses that to detach a call
 * if another thread has just used the directory, or if the cluster is slow:
 *
 *     first walk   [locked: LOOKUP, CREATE: send the command, reply ESTALE]
 *     second walk  GETATTR of the directory: held until the cluster responds
 *                  [locked: LOOKUP as in the first walk, CREATE: the stored reply]
 *
 * The handlers know nothing of this.  They reply to the first request, and that reply is stored.  An
 * error is returned to the held GETATTR, which fails the system call, and a signal that interrupts
 * the GETATTR interrupts the operation.
 *
 * Safety does not depend on the kernel.  A program sees success only in a reply that a handler
 * produced after the commit, and a lease is checked again when that reply is delivered.
 *
 *     If                                   then
 *     no GETATTR arrives                   the second CREATE waits under the lock.
 *     the thread exits or does not return  its lease is released.  A late retry starts afresh.
 *     the thread has had ESTALE already    the call is not detached: the kernel retries only once.
 *     the caller is a kernel thread, or    the call is not detached.
 *       outside the mount's PID namespace
 *     the name has a detached call         the new call is queued: it gets ESTALE without being
 *                                          started, and its GETATTR waits for the first call.
 *     the daemon restarts                  the call is restored and its first request is replayed.
 *
 * The queue keeps local calls on one name, and their inotify events, in order. */
#ifndef HOLDFAST_FS_DETACH_DETACH_H
#define HOLDFAST_FS_DETACH_DETACH_H

#include "fs/core/fs.h"

#include <linux/fuse.h>

/* A directory is contended for this long after two threads have looked up names in it. */
#define DETACH_CONTENDED_MS 100u
/* A call in an uncontended directory is detached after it has waited this long. */
#define DETACH_SLOW_MS 25u
/* Time for the retry to reach the directory, after which a granted lease is released. */
#define DETACH_RETURN_MS 1000u
/* Time for the retry to collect the reply.  It may wait long for the directory's lock. */
#define DETACH_COLLECT_MS 30000u
/* With this many detached calls in a directory, callers wait longer for its lock than for the
 * cluster.  Their commands then wait for each other, which saves commits: 1 ms for every
 * DETACH_CALLS_PER_MS calls, up to DETACH_GATHER_MS_MAX. */
#define DETACH_CROWD         6u
#define DETACH_CALLS_PER_MS  3u
#define DETACH_GATHER_MS_MAX 8u
/* Further calls wait under the directory's lock. */
#define DETACH_CALLS_MAX 4096u

struct detach {
    struct fs *fs;
    uv_timer_t timer;  /* Runs while any call has a name. */
    bool is_replaying; /* The previous daemon's requests are being replayed. */
    bool has_news;     /* A held request may be ready for its reply. */
};

/* Initialize `d` once the mount has its in-flight table.  In a restarted daemon, call
 * detach_replay_begin() before and detach_replay_end() after the replay of saved requests. */
void detach_init(struct detach *d, struct fs *fs);
void detach_replay_begin(struct detach *d);
void detach_replay_end(struct detach *d);
void detach_close(struct detach *d);

/* Examine a request before it is dispatched.  An INTERRUPT may be redirected to another request.
 *
 * Return: true if the request has been answered or is held, and must not be dispatched. */
bool detach_intercept(struct detach *d, struct fuse_in_header *request);

/* Detach the call of request `unique` if it is waiting in a contended directory.  Call after the
 * request has been dispatched and saved. */
void detach_consider(struct detach *d, uint64_t unique);

/* Examine a reply before it is queued, and store it if its call is detached.  The kernel rejects
 * such a reply, because the request has already had ESTALE. */
void detach_on_reply(struct detach *d, const struct iovec *parts, int n);

/* Reply to the held requests that are ready.  Call outside of handlers, before the loop blocks. */
void detach_flush(struct detach *d);

#endif
