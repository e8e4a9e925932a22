/* Follows the members of signaled jobs until they have exited, and kills them when their grace period
 * ends.  That is the period of the mount option `grace=`, or the one of a shutdown.
 *
 * The cluster keeps an expired lock until then.  The session's ttl includes the grace period, and
 * leases are acquired with it as their lock-delay.  Pending kills are saved, so they survive a
 * daemon restart. */
#ifndef HOLDFAST_FS_CORE_GRACE_PERIOD_H
#define HOLDFAST_FS_CORE_GRACE_PERIOD_H

#include "fs/saved/saved.h"
#include "fs/sys/process.h"
#include "raftstore/client/boot_timer.h"

struct fs;
struct pending_kill;

enum grace_cause {
    GRACE_LOCK,    /* A single lock or lease was lost. */
    GRACE_SESSION, /* The session was lost; it may still be resumed. */
};

struct grace {
    LIST_HEAD(, pending_kill) kills;
    struct boot_timer poll;
    struct pending_kill *next_polled;
    /* Called before each SIGKILL.  @since: when its job was signaled. */
    void (*on_kill)(struct fs *fs, struct job_origin since);
    void (*on_exit)(struct fs *fs); /* Called when grace_has_member() may have become false. */
    /* Called when the last grace period of a lost session ends. */
    void (*on_session_end)(struct fs *fs);
};

struct grace_member {
    /* {0, 0} stands for unknown members.  If `job` is set, they count as running until the period ends. */
    struct process_id process;
    uint32_t uid; /* The user who held the lock. */
    uint32_t job; /* lock_job_name() */
    enum grace_cause cause;
    struct job_origin since; /* When the job was signaled.  Later children are members too. */
    uint64_t end_boot_ns;
};

/* Schedule SIGKILL for a process.  An earlier time that is already scheduled stays. */
void grace_begin(struct fs *fs, struct grace_member member);

/* Return whether a member of a signaled job, other than the process `except`, may still be running. */
bool grace_has_member(const struct fs *fs, uint32_t job, uint32_t except);
bool grace_has_any_member(const struct fs *fs);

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
