/* Requests for flock and fcntl locks: acquiring, waiting in the cluster's queue, and releasing.
 *
 * A request starts in WAIT_FOR_CANCEL and can finish in any state. request_state.c enforces these
 * transitions, and request.c describes interrupts.
 *
 *     WAIT_FOR_CANCEL -+- unlock ---------------------------------------> UNLOCK
 *                      +- flock upgrade --------------------------------> TRY_UPGRADE
 *                      +- any other lock -------------------------------> ACQUIRE
 *     TRY_UPGRADE ------- conflict (as on Linux) -----------------------> DROP_SHARED
 *     DROP_SHARED ------- released, and the call blocks ----------------> ACQUIRE
 *     TRY_UPGRADE, ----+- retry, or confirmation of a grant ------------> TRY_UPGRADE, ACQUIRE
 *     ACQUIRE          +- conflict while this mount releases the file --> RETRY
 *                      +- granted while the session may have expired ---> SESSION
 *     RETRY ------------- releases complete ----------------------------> TRY_UPGRADE, ACQUIRE
 *     SESSION ----------- session resumed or ended ---------------------> ACQUIRE
 *     ACQUIRE ----------- granted after an interrupt -------------------> AWAIT_RESTART
 *     AWAIT_RESTART ----- the kernel restarts the call -----------------> ACQUIRE
 *     ACQUIRE ----------- deadlock while the caller has a kept lock ----> WAIT_FOR_CANCEL
 *     any but UNDO ------ a possible grant has no caller ---------------> UNDO
 *     any with a caller - a close drops the lock owner -----------------> WAIT_FOR_CANCEL
 *
 * The kernel gets exactly one reply. A request that is replied to before the cluster responds
 * (EINTR, ETIMEDOUT) becomes an orphan. An orphan is canceled, and any grant that it still receives
 * is released; until then its lock owner sends no other request. A request that gives something up
 * cannot be rolled back, so it waits for its result after a signal. An interrupted wait briefly keeps
 * its queue position, because the kernel restarts the call after a handled signal. */
#ifndef HOLDFAST_FS_LOCKS_FLOCK_REQUEST_H
#define HOLDFAST_FS_LOCKS_FLOCK_REQUEST_H

#include "fs/locks/flock/request_state.h"
#include "saved_locks.pb-c.h"

#define FLOCK_RESTART_WAIT_MS 40u /* How long an interrupted wait keeps its queue position. */

/* Start a lock or unlock request. The FUSE reply is sent now or later. */
void flock_start(fuse_req_t req, struct handle *h, uint64_t owner, const struct lock_want *want);

/* Return true if this call restarts an interrupted wait that still has its queue position. */
bool flock_has_queue_position(const struct handle *h,
                              uint64_t owner,
                              const struct lock_want *want,
                              pid_t thread);

/* Release a process's fcntl locks on a file, asynchronously, because it closed a descriptor.
 * @job: the result of stopping_note_close().  The release waits for that job. */
void flock_flush(const struct handle *h, uint64_t owner, uint32_t job);

/* Finish the releases on `h` whose jobs have ended.  @is_released: the file has had its last close.
 * Return: true if a stopping job still keeps a lock. */
bool flock_awaits_job(struct handle *h, bool is_released);

/* Release all locks of an open file after its last close. */
void flock_release_handle(struct handle *h);

/* Release an owner's locks and detach it.  Its requests restart on a new owner.  May free `l`. */
void flock_drop_owner(struct lock_owner *l);

/* Close a handle whose open has failed, so that no RELEASE follows.  May free `h`. */
void flock_drop_handle(struct handle *h);

/* Fail the flock request that waits on a handle.  Return: false if there is none. */
bool flock_end_wait(const struct handle *h, int error);

/* Release all ranges of a lock owner, and of any owner that shares its hold. The caller checks
 * authorization. Pending requests restart on a new lock owner, and `l` may be freed. */
void flock_release_owner(struct lock_owner *l);

/* Release `first` and the caller's other locks through the same inode, because a search for each of
 * them would take quadratic time.  @unlinks: the caller has removed the name. */
void flock_release_alike(struct lock_owner *first,
                         uid_t uid,
                         const struct lineage *caller,
                         bool unlinks);

/* If the caller has too many such locks for one turn, release some of them, but not `kept`.
 * Return: false if nothing was released. */
bool flock_release_batch(const struct lock_owner *kept,
                         uid_t uid,
                         const struct lineage *caller,
                         bool unlinks);

/* Track and resend a release that the previous daemon left in flight.
 * @path: the command's only path. */
void flock_restore_release(struct fs *fs, const char *path, const Hf__Command *command);

/* Let a restored rollback wait for a downgrade that the previous daemon left in flight, because the
 * two daemons may divide the range differently.
 * Return: false if no rollback is in progress, or the command could reduce a lock of the owner. */
bool flock_restore_rollback(struct lock_owner *l, const Hf__Command *command);

/* If another lock owner shares the hold of `l`, clear that owner's ranges and separate the two. The
 * caller must hold a reference to `l`. */
void flock_drop_covered(struct lock_owner *l);

/* Respond to the leader's query whether a lock of this mount, which another client requests, is
 * still in use. The leader asks because the file may be closed already while its release has not
 * been sent yet. */
void holder_probe_respond(struct fs *fs, const Hf__Event *event);

/* Continue with the probes that wait for unread FUSE requests.  After fs_close(), drop them. */
void holder_probe_resume(struct fs *fs);

/* Start the requests on `f` (may be NULL) that waited for a rename to finish. */
void flock_resume_after_rename(struct lock_file *f);

/* Return true if a request of this lock owner has already sent a command. */
bool flock_has_sent_command(const struct lock_owner *l);

/* Return true if the owner has neither a lock nor a lease that one of its requests replaces. */
bool flock_only_waits(const struct lock_owner *l);

/* Return true if an unlock of this owner is in flight. The cluster may have applied it already. */
bool flock_is_unlocking(const struct lock_owner *l);

/* Return true if `want` and the pending unlocks cover all that the owner holds, or has lost. */
bool flock_unlocks_all(const struct lock_owner *l, const struct lock_want *want);

/* Return true if the owner holds a byte before or after all of its unlocks that are in flight. */
bool flock_keeps_range(const struct lock_owner *l);

/* Return true if a lock on the name that `inode` stands for may have followed a rename, so that it
 * is not on the file that has the name now.
 *
 * @node: that file, for its holders and waiters; may be NULL. */
bool flock_may_have_left(const struct fs *fs, const struct inode *inode, const Hf__Node *node);

/* Send the rollbacks that have waited for a rename, or for the replay in a restarted daemon. */
void flock_resume_rollbacks(struct fs *fs);

/* Continue the requests that wait for the session to resume or end. */
void flock_session_resumed(struct fs *fs);
void flock_session_ended(struct fs *fs);

/* Return the number of blocking lock calls that await a reply. */
uint64_t flock_n_waiting(const struct fs *fs);

/* Continue a request that the previous daemon has saved with its owner. */
void flock_orphan_restore(struct lock_owner *l, const Saved__Orphan *m);

/* At shutdown, fail the lock requests that have no command in flight. The other requests finish
 * when the cluster client closes. No request may wait for a timer afterward, because the client may
 * be freed first. */
void flock_close(struct fs *fs);

#endif
