/* The kernel's requests that have no answer yet, so that another daemon finds them (fs/state/record.h).
 *
 * The kernel tells each request once.  So read(2) puts it into memory that outlives us; what is not answered when it was
 * dealt with gets a record (or a place aside, which is cheaper: inflight_slots.h), and the answer takes the place of that record:
 *
 *     read -> [landing] -> dealt with, no answer yet -> [SAVED_REQUEST] -> answer -> [SAVED_ANSWER] -> written -> nothing
 *
 * An answer is not written at once, but by inflight_settle(), when everything that led to it is done: together with
 * all that was changed meanwhile it is committed first.  So another daemon finds the request as if nobody had seen it,
 * or the answer, which it writes once more; the kernel refuses what it has already.  An answer for which nothing was changed
 * needs no record: another daemon finds the same one by itself.
 *
 * A FORGET wants no answer, but must count once: SAVED_FORGOTTEN is the number of the last one that did.  An INTERRUPT
 * needs no record, since the kernel repeats it when it is asked to.
 *
 * Whoever kills its daemon again and again gets EIO: a request that was at hand when a daemon died, INFLIGHT_TRIES_MAX
 * times.  But many are not at hand when they do harm, but wait for the cluster.  So when daemons die in a row, the next
 * one is careful: requests that are not old are tried one at a time, and which one it is stands in SAVED_TRIAL.
 *
 * SIGKILL comes from outside, and what is at hand then is there by chance: a lock that is waited for all day may have seen
 * that often.  But a daemon that runs out of memory ends like this, too.  So it counts only for a request that is at hand
 * each time, INFLIGHT_KILLS_MAX times in a row. */
#ifndef HOLDFAST_FS_RECOVERY_INFLIGHT_H
#define HOLDFAST_FS_RECOVERY_INFLIGHT_H

#include "fs/core/fs.h"
#include "raftstore/base/bytes.h"

#include <sys/uio.h>

#define INFLIGHT_TRIES_MAX 3u
#define INFLIGHT_KILLS_MAX 10u

struct inflight;

/* @fd: of /dev/fuse, which does not block; stays the caller's. */
struct inflight *inflight_new(struct fs *fs, int fd);
void inflight_free(struct inflight *in);

/* Take the kernel's next message.
 *
 * @ret: until inflight_done().
 * Return: 0; -EAGAIN: there is none; -ENODEV: the mount is gone; other negative errno. */
int inflight_read(struct inflight *in, struct bytes *ret);

/* What was read has been dealt with; the answer may come later.  Settles, too. */
void inflight_done(struct inflight *in);

/* Has the last one no answer yet? */
bool inflight_waits(const struct inflight *in);

/* libfuse answers.  Return: as writev(2), though it is written later. */
ssize_t inflight_answer(struct inflight *in, struct iovec *parts, int n);

/* Commit what was changed, and write the answers.  Costs next to nothing where there is nothing. */
void inflight_settle(struct inflight *in);

/* The mount goes: from now on there is nobody to answer, and libfuse hears so at once. */
void inflight_close(struct inflight *in);

/* In the place of another daemon, before the first inflight_read(): write the answers that it may have left, and find its
 * requests.
 *
 * @killed: that one was ended by SIGKILL.
 * Return: 0; -EBADMSG: that can't be. */
int inflight_restore(struct inflight *in, bool killed);

/* The next one that the kernel still waits for, in the order in which it asked; to be dealt with as if it had been read.
 *
 * @careful: perhaps it is tried alone: inflight_is_tried().
 * Return: false: that was all. */
bool inflight_next(struct inflight *in, bool careful, struct bytes *ret);

/* Is the last one tried alone, and not answered yet?  Then let some time pass before the next one. */
bool inflight_is_tried(const struct inflight *in);

#endif
