/* Declarations shared by the files that implement flock and fcntl requests.
 *
 *     request.c            start, completion, session changes, and the table of events
 *     acquire.c            the state machine
 *     request_state.c      its legal states and transitions
 *     grant_check.c        verifying that a grant is the lock that the caller asked for
 *     interrupt_timeout.c  timeouts, interrupts and orphans
 *     rollback.c           undoing grants that no caller receives
 *     release.c            asynchronous releases
 *     holder_probe.c       responses to the leader's holder probes
 *     request_saved.c     restoring requests after a daemon restart */
#ifndef HOLDFAST_FS_FLOCK_REQUEST_INTERNAL_H
#define HOLDFAST_FS_FLOCK_REQUEST_INTERNAL_H

#include "fs/flock/request.h"
#include "holdfast.pb-c.h"

enum step {
    /* Waits for the owner's interrupted requests to finish, or for a rename. */
    STEP_WAIT_FOR_CANCEL,
    STEP_TRY_UPGRADE, /* Tries a non-blocking flock upgrade from shared to exclusive. */
    STEP_DROP_SHARED, /* The upgrade failed; releases the shared lock. */
    STEP_ACQUIRE,     /* Acquires the lock; a blocking request waits in the cluster's queue. */
    /* Met a conflict; retries after this mount's releases on the file complete. */
    STEP_RETRY,
    /* Was granted while the session may have expired; waits until it resumes or is known to be
     * lost. */
    STEP_SESSION,
    STEP_UNLOCK,
    /* The lock was granted after a signal interrupted the wait; waits briefly for the kernel to
     * restart the system call. */
    STEP_AWAIT_RESTART,
    STEP_UNDO, /* Rolls back a grant that the caller no longer waits for. */
};

/* An orphan is a request that is still in progress, although the kernel has its reply. */
enum orphan_state {
    ORPHAN_NO,
    /* A signal has interrupted the wait.  The request keeps its position in the cluster's queue until
     * its timer fires, in case the system call is restarted. */
    ORPHAN_IN_PLACE,
    ORPHAN_FINAL,
};

/* How a request treats the caller's lease: with a precondition, with a later check instead
 * (compat/flock/lease_check.h), or not at all after it has failed to replace another descriptor's. */
enum lease_handling { LEASE_REQUIRED, LEASE_CHECKED, LEASE_IGNORED };

struct lock_request {
    struct fuse_request request;
    struct handle *handle;         /* Holds a reference. */
    struct lock_owner *lock_owner; /* Holds a reference. */
    struct lock_want want;
    enum step step;           /* Only lock_request_set_step() assigns it. */
    bool sent;                /* A command or query is awaiting its response. */
    enum orphan_state orphan; /* Only lock_request_set_orphan() assigns it. */
    /* The request was already retried after a conflict or deadlock, which happens only once. */
    bool retried;
    /* Nonzero after a conflict while the holder's RELEASE may be unread (fs.take_requests). */
    uint64_t unread_goal;
    /* The owner may hold the range without the program's knowledge: through an earlier command, one
     * of the previous daemon, or a rollback that has left the range to this request. */
    bool may_hold;
    /* The cluster has granted the request, but the grant has not been reported or undone yet. */
    bool is_granted;
    bool has_downgraded; /* That grant has made an exclusive range shared, which is final. */
    bool by_name;    /* The last command addressed a name; the result identifies the locked file. */
    bool began_idle; /* The owner held nothing when the last command or query was sent. */
    bool has_waited; /* The cluster queued the last command before it granted the lock. */
    bool is_doubted; /* Another command may have moved or reduced that command's grant. */
    uint64_t doubted_token;   /* The token of a grant that grant_check.c is checking, or 0. */
    uint64_t queried_file_id; /* The file that its query addressed; 0 for a name. */
    /* The session in which the locked path was checked to be the open file's only name, or 0. Only
     * clusters without file IDs (below feature level 4) need this check. */
    uint64_t checked_session_id;
    enum lease_handling lease_handling;
    struct lock_file *retry_file; /* STEP_RETRY: the file whose `retry` list has the request. */
    unsigned n_undo;              /* STEP_UNDO: number of commands in flight. */
    uint64_t command;             /* Identifies the command in flight, for client_cancel(). */
    struct process_id process;    /* The calling process. */
    /* The caller's O_EXCL lease that the lock replaces (holds a reference), or NULL. */
    struct lease *lease;
    /* The pinned lease whose other owner blocks the request (holds a reference), or NULL. */
    struct lease *awaited_lease;
    uint64_t shown_token; /* The hold that the query in lease_lock.c has found, or 0. */
    bool is_target_shown; /* That query has a response. */
    bool is_woken; /* `in_waiters` is in fs.woken_requests instead of that lease's waiters. */
    TAILQ_ENTRY(lock_request) in_waiters;
    /* Fires at the timeout, at the next deadlock check, or when an interrupted wait must give up
     * its queue position. Its `data` is NULL until the first use. */
    uv_timer_t timer;
    uint64_t check_after_ms;              /* The interval before the next deadlock check. */
    LIST_ENTRY(lock_request) in_fs;       /* In fs.lock_requests. */
    TAILQ_ENTRY(lock_request) link;       /* In the lock owner's `requests`. */
    TAILQ_ENTRY(lock_request) retry_link; /* In lock_file.retry. */
};

struct fs *lock_request_fs(const struct lock_request *r);

/* Return true if a close(2) has dropped the request's lock owner, so that the request must restart
 * on a new owner. */
static inline bool lock_request_is_dropped(const struct lock_request *r)
{
    return r->lock_owner->handle == NULL;
}

/* Return true if a request through this descriptor may have ended the lease that it acquired. */
static inline bool is_converting(const struct lock_request *r)
{
    return referent_is(r->handle, REFERENT_CONVERTING);
}

static inline bool is_orphan(const struct lock_request *r)
{
    return r->orphan != ORPHAN_NO;
}

/* ---- request_state.c ---- */

/* Change the state, and count the request in its owner's `n_orphans`. */
void lock_request_set_orphan(struct lock_request *r, enum orphan_state state);

/* Enter state `step`. Aborts if the transition is illegal. */
void lock_request_set_step(struct lock_request *r, enum step step);

/* Record the result of a successful request in its owner.  A grant links the request's descriptor. */
void lock_request_apply(const struct lock_request *r);

/* ---- request.c ---- */

/* Restart a request on a new lock owner after a close (for fcntl, by another thread) dropped its
 * owner. */
void lock_request_restart(struct lock_request *r);

/* Reply with a positive errno or 0, and free the request. A request that was already interrupted or
 * has timed out gets no second reply. */
void lock_request_finish(struct lock_request *r, int error);

/* Return true if the lock owner may start a request. It must wait while the cluster has not
 * responded to one of its interrupted or timed-out requests. It must also wait while its file is
 * being renamed, because the name to use is unknown. */
bool flock_may_begin(const struct lock_owner *l);

/* Start the owner's queued requests, as far as flock_may_begin() allows. */
void flock_run_queue(struct lock_owner *l);

/* ---- acquire.c ---- */

/* Initialize a command for the bytes start..end of a lock owner's target.
 *
 * @path: storage that the command points to. */
void lock_command_fill(Hf__Command *command,
                       ProtobufCBinaryData *path,
                       const struct lock_owner *l,
                       uint32_t op,
                       uint64_t start,
                       uint64_t end);

/* Allocate a zeroed request and add it to the mount's list. lock_request_finish() frees it. */
struct lock_request *lock_request_new(struct fs *fs);

/* Append a request to a lock owner's list. The request takes a reference to the owner. */
void lock_request_join(struct lock_request *r, struct lock_owner *l);

/* Run a request. Its lock owner must be free to send commands: see flock_may_begin(). */
void lock_request_begin(struct lock_request *r);

/* Return the ID of the waiter for deadlock detection, or 0 for none. */
uint64_t lock_request_agent(const struct lock_request *r);

/* Enter state `step` and send its command. */
void lock_request_send_step(struct lock_request *r, enum step step);

/* Enter state `step` and send `command`. Return: false if sending failed and the request was freed.
 */
bool lock_request_send(struct lock_request *r, enum step step, const Hf__Command *command);

/* Repeat a non-blocking request that has met a conflict. */
void lock_request_retry(struct lock_request *r);

/* Complete a request that the cluster has granted. */
void lock_request_granted(struct lock_request *r);

/* ---- rollback.c ---- */

/* Undo an unwanted grant: reduce the owner's hold in the cluster to the ranges that the program
 * holds or is requesting.  The rollback waits for flock_resume_rollbacks() while this mount renames
 * the locked file, and while a restarted daemon replays the requests. */
void lock_request_undo(struct lock_request *r);

/* Reply with a positive errno.  The request continues as an orphan. */
void lock_request_abandon(struct lock_request *r, int error);

/* Reply with a positive errno, and roll back what the request may have been granted earlier. */
void lock_request_fail(struct lock_request *r, int error);

/* ---- interrupt_timeout.c ---- */

/* Start the request's timer. It serves as the timeout, as the time of the next deadlock check, or
 * as the limit on how long an interrupted wait keeps its queue position. */
void lock_request_set_timer(struct lock_request *r, uint64_t ms);

/* Start checking periodically whether a blocking request is deadlocked by a tree lock (a lock on a
 * whole directory) that its own caller holds. */
void lock_request_watch_tree(struct lock_request *r);

/* Apply the request's unlock or downgrade to the local ranges, whether or not the cluster has. */
void lock_request_apply_downgrade(struct lock_request *r);

/* Handle an interrupt of a request that is committed to its command. */
void lock_request_try_cancel(struct fuse_request *request);

/* Handle an interrupt after EINTR has been sent to the kernel. */
void lock_request_interrupted(struct fuse_request *request);

/* Cancel a request that the kernel no longer waits for, and give up its queue position. May free
 * `r`. */
void lock_request_cancel_orphan(struct lock_request *r);

/* Find the interrupted request that keeps the queue position for a restarted call, or return NULL.
 * lock_request_resume() attaches the new FUSE request to it.
 *
 * @thread: the calling thread; a call from another thread is a separate wait. */
struct lock_request *
lock_request_find_interrupted(struct lock_owner *l, const struct lock_want *want, pid_t thread);
void lock_request_resume(struct lock_request *r, fuse_req_t req, struct handle *h);

/* ---- release.c ---- */

/* Send a release or downgrade without a timeout. It is never rejected because of overload.
 * Return: 0 if `cb` will be called; otherwise a positive errno. */
int lock_command_send_release(struct fs *fs,
                              const Hf__Command *command,
                              client_result_cb cb,
                              void *arg);

/* Release the bytes start..end asynchronously. */
void flock_send_release(const struct lock_owner *l, uint64_t start, uint64_t end);

/* Stop `l` from sharing another owner's hold, and reduce that hold in the cluster to the ranges
 * that the other owner still has. */
void flock_uncover(struct lock_owner *l);

/* ---- request_saved.c ---- */

/* How a restored request continues. The values are stored, and must never change. */
enum saved_step {
    SAVED_STEP_ACQUIRE = 1, /* The cluster may still grant the lock. */
    SAVED_STEP_RELEASE = 2, /* The range is being released. */
    SAVED_STEP_UNDO = 3,
    SAVED_STEP_AWAIT_RESTART = 4,
};

/* Return true if the request continues although the kernel does not wait for it. Such a request
 * must be saved, because the kernel resends only pending requests to a restarted daemon. */
static inline bool lock_request_outlives(const struct lock_request *r)
{
    bool is_late_unlock = r->want.mode == RANGE_NONE && !fuse_request_waiting(&r->request);
    return is_orphan(r) || r->step == STEP_DROP_SHARED || r->doubted_token != 0 || is_late_unlock;
}

/* Return true if the previous daemon had already sent this request's command. Such a request must
 * not queue behind the owner's interrupted requests, because it was started before them. */
bool lock_request_was_begun(const struct lock_request *r);

/* The same, but only for a command that waits, or only for one that does not. */
bool lock_request_was_sent(const struct lock_request *r, bool waits);

/* ---- kept_lock.c ---- */

/* Call before a request sends its first command. */
void kept_lock_on_request(struct lock_request *r);

/* Call when a closed lock begins to wait for its job, whose request may already be queued. */
void kept_lock_on_close(const struct lock_owner *kept);

/* ---- grant_check.c ---- */

/* Record that the command of `r` has run, and may have reduced a grant that is in flight to another
 * thread of the same owner. */
void lock_request_doubt_others(const struct lock_request *r);

/* Return true if a grant cannot be reported as it is.  The request then continues, or is freed. */
bool lock_request_doubts_grant(struct lock_request *r, const Hf__Result *result);

/* Ask the cluster whether the grant with this token is a lock on the request's descriptor. */
void lock_request_check_place(struct lock_request *r, uint64_t token);

/* Release a grant to a request whose owner has been dropped. */
void lock_request_release_grant(struct lock_request *r, uint64_t token);

#endif
