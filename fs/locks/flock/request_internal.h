/* Declarations shared by the files that implement flock and fcntl requests.
 *
 *     request.c            start, completion, session changes, and the table of events
 *     acquire.c            the state machine
 *     grant_check.c        verifying that a grant is the lock that the caller asked for
 *     interrupt_timeout.c  timeouts, interrupts and orphans
 *     interrupted_grant.c  rivals of a wait that was granted after its interrupt
 *     rollback.c           undoing grants that no caller receives
 *     release.c            asynchronous releases
 *     holder_probe.c       responses to the leader's holder probes
 *     request_saved.c     restoring requests after a daemon restart */
#ifndef HOLDFAST_FS_LOCKS_FLOCK_REQUEST_INTERNAL_H
#define HOLDFAST_FS_LOCKS_FLOCK_REQUEST_INTERNAL_H

#include "fs/locks/flock/lock_command.h"
#include "fs/locks/flock/request.h"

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

/* Allocate a zeroed request and add it to the mount's list. lock_request_finish() frees it. */
struct lock_request *lock_request_new(struct fs *fs);

/* Append a request to a lock owner's list. The request takes a reference to the owner. */
void lock_request_join(struct lock_request *r, struct lock_owner *l);

/* Run a request. Its lock owner must be free to send commands: see flock_may_begin(). */
void lock_request_begin(struct lock_request *r);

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

/* ---- interrupted_grant.c ---- */

/* If the lock owner with the text `holder` has a grant that awaits a repeated call, arrange for
 * `on_settled` to run when the call has claimed the grant or the mount has begun to release it.
 * Return: false if the owner has no such grant. */
bool interrupted_grant_await(struct fs *fs,
                             struct bytes holder,
                             void (*on_settled)(struct fs *fs, void *arg),
                             void *arg);

/* Run the remaining callbacks of a closed mount. */
void interrupted_grant_close(struct fs *fs);

/* ---- release.c ---- */

/* Send a release or downgrade without a timeout. It is never rejected because of overload.
 * Return: 0 if `cb` will be called; otherwise a positive errno. */
int lock_command_send_release(struct fs *fs,
                              const Hf__Command *command,
                              client_result_cb cb,
                              void *arg);

/* Release the bytes start..end asynchronously. */
void flock_send_release(const struct lock_owner *l, uint64_t start, uint64_t end);

/* If the lock owner with the text `holder` has a grant that awaits a repeated call, count that grant as
 * a release in flight until it is settled.  Return: the file that has this release, or NULL. */
struct lock_file *flock_expect_release(struct fs *fs, struct bytes holder);

/* Stop `l` from sharing another owner's hold, and reduce that hold in the cluster to the ranges
 * that the other owner still has. */
void flock_uncover(struct lock_owner *l);

/* ---- kept_lock.c ---- */

/* Call before a request sends its first command. */
void kept_lock_on_request(struct lock_request *r);

/* Call when the cluster reports a deadlock.  If the mount keeps a lock that the calling process has
 * closed, the request waits for the end of a kept lock.  Return: false if the deadlock stands. */
bool kept_lock_defers(struct lock_request *r);

/* Call before the owner of a closed lock is detached. */
void kept_lock_on_end(const struct lock_owner *kept);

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
