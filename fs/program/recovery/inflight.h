/* Saves the FUSE requests that have no reply yet, so that a restarted daemon can replay them.
 *
 * The kernel delivers each request only once, so read(2) places it in shared memory that outlives
 * the daemon.  A request that has no reply after processing gets a record (fs/host/saved/saved.h) or a
 * cheaper slot (inflight_slots.h).  The reply later replaces that record:
 *
 *     read buffer -> SAVED_REQUEST -> SAVED_REPLY -> written to the kernel -> removed
 *
 * inflight_settle() writes a reply only after committing it together with all state changes that
 * led to it.  A restarted daemon therefore finds either the untouched request or the reply, which
 * it writes again; the kernel rejects duplicates.  A reply that changed no state needs no record,
 * because it can be recomputed.
 *
 * A FORGET has no reply but must be applied exactly once, so SAVED_FORGOTTEN holds the ID of the
 * last one applied.  An INTERRUPT needs no record, because the kernel resends it on request.
 *
 * A request fails if the daemon has crashed or hung INFLIGHT_TRIES_MAX times while processing it:
 * with EIO if it only reads, and otherwise with ETIMEDOUT, because its command may have run.  A
 * request can also cause a crash later, when the cluster responds.  After consecutive crashes, the
 * next daemon therefore replays requests one at a time and records the current one in SAVED_TRIAL.
 *
 * SIGKILL usually comes from outside and is unrelated to the current request, and a long wait for a
 * lock may span many kills.  But the OOM killer also sends SIGKILL, so a request fails if it was
 * being processed during INFLIGHT_KILLS_MAX consecutive kills. */
#ifndef HOLDFAST_FS_PROGRAM_RECOVERY_INFLIGHT_H
#define HOLDFAST_FS_PROGRAM_RECOVERY_INFLIGHT_H

#include "fs/state/core/fs.h"
#include "raftstore/base/bytes.h"

#define INFLIGHT_TRIES_MAX 3u
#define INFLIGHT_KILLS_MAX 10u

/* Which requests are replayed one at a time, so that a crash can be attributed to one of them. */
enum replay_isolation {
    ISOLATE_NONE,
    ISOLATE_RECENT, /* Spares the long waits for a lock, of which there can be thousands. */
    ISOLATE_ALL,
};

struct inflight;

/* Create the table of in-flight requests.  `fd` is the non-blocking /dev/fuse descriptor, which the
 * caller still owns. */
struct inflight *inflight_new(struct fs *fs, int fd);
void inflight_free(struct inflight *in);

/* Read the next request from the kernel.
 *
 * @ret: valid until inflight_done().
 * Return: 0; -EAGAIN if there is none; -ENODEV if the mount is gone; another negative errno. */
int inflight_read(struct inflight *in, struct bytes *ret);

/* Finish processing the current request: save it if it has no reply yet, and call
 * inflight_settle(). */
void inflight_done(struct inflight *in);

/* Return whether the last request read still needs a reply. */
bool inflight_waits(const struct inflight *in);

/* Commit the changed state, then write the replies in fs.fuse.outbox.  Cheap if there is nothing to do. */
void inflight_settle(struct inflight *in);

/* Flush the queued replies at unmount.  Later replies fail immediately. */
void inflight_close(struct inflight *in);

/* In a restarted daemon, write the previous daemon's saved replies and load its requests.  Call
 * before the first inflight_read().
 *
 * @killed: the previous daemon died of SIGKILL.
 * Return: 0, or -EBADMSG if a record is corrupt. */
[[nodiscard]] int inflight_restore(struct inflight *in, bool killed);

/* Get the next restored request that the kernel still waits for, in the original order. The caller
 * processes it like the result of inflight_read().
 *
 * Return: false if no request remains. */
bool inflight_next(struct inflight *in, enum replay_isolation isolation, struct bytes *ret);

/* Return whether the last request is being replayed in isolation and has no reply yet.  If so, the
 * caller should wait briefly before replaying the next one. */
bool inflight_is_tried(const struct inflight *in);

#endif
