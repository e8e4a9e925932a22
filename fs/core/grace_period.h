/* The mount option `grace=`: kill a process that is still running when the grace period of its lost
 * lock ends.
 *
 * The cluster keeps an expired lock until then.  The session's ttl includes the grace period, and
 * leases are acquired with it as their lock-delay.  Pending kills are saved, so they survive a
 * daemon restart. */
#ifndef HOLDFAST_FS_CORE_GRACE_PERIOD_H
#define HOLDFAST_FS_CORE_GRACE_PERIOD_H

#include "fs/state/record.h"
#include "fs/sys/process.h"

struct fs;
struct pending_kill;

enum grace_cause {
    GRACE_LOCK,    /* A single lock or lease was lost. */
    GRACE_SESSION, /* The session was lost; it may still be resumed. */
};

struct grace {
    LIST_HEAD(, pending_kill) kills;
    void (*on_kill)(struct fs *fs); /* Called before each SIGKILL. */
    /* Called when the last grace period of a lost session ends. */
    void (*on_session_end)(struct fs *fs);
};

/* Schedule SIGKILL for `process`, which has lost a lock of the user `uid`, at `end_boot_ns`. An
 * earlier time that is already scheduled stays. Does nothing without the mount option `grace=`. */
void grace_begin(struct fs *fs,
                 struct process_id process,
                 uint32_t uid,
                 enum grace_cause cause,
                 uint64_t end_boot_ns);

/* Return whether a grace period that began with the loss of the session is running. */
bool grace_session_pending(const struct fs *fs);

/* Return the time of the next kill, or UINT64_MAX if none is pending. */
uint64_t grace_next_kill_boot_ns(const struct fs *fs);

/* Cancel the SIGKILLs that were scheduled because the mount's session was lost. */
void grace_session_cancel(struct fs *fs);

/* Restore the pending kills of the previous daemon.  Return: 0. */
int grace_restore(struct fs *fs);

/* Block until every process has exited or has been killed at the end of its grace period.  Call
 * after lock_lost_close() and before closing the client, which releases the session's locks. */
void grace_finish(struct fs *fs);

/* Free the pending kills without sending them. The cluster client must already be closed. */
void grace_free(struct fs *fs);

#endif
