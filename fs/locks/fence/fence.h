/* Decides which flock and fcntl locks a change relies on, and refuses it if one of them is lost.
 *
 * A change relies on the first of these that exists:
 *
 * 1. The lock or lease of its descriptor.
 * 2. The lock that the caller, or its nearest ancestor with such a lock, took on the changed file.
 * 3. All locks that the caller and its ancestors took as the caller's user.
 *
 * In the first two cases, a lost lock refuses every change.  In the third, it refuses only a call
 * that was in progress at the loss.  Such a call may still be waiting in the kernel, so the mount
 * notes which threads are blocked at that time.  If that search takes several turns, it also notes
 * each thread of the holder that sends a request meanwhile.
 *
 * The command lists the locks that are not known to be lost, and the lock table checks them.  It
 * also lists lost locks if only the lock table can tell whether they are on the changed file. */
#ifndef HOLDFAST_FS_LOCKS_FENCE_FENCE_H
#define HOLDFAST_FS_LOCKS_FENCE_FENCE_H

#include "fs/state/fuse/fuse_request.h"

struct fence_list;

/* The caller frees the result with free(), after fence_close() and a turn of the loop. */
struct fence_state *fence_state_new(struct fs *fs);
void fence_close(struct fence_state *s);

/* Account for the losses that the previous daemon saw.  Call after the locks are restored. */
void fence_restored(struct fs *fs);

/* Record the loss of a lock.  @holder: the process that acts for it; {0, 0} if unknown. */
void fence_note_loss(const struct lock_owner *l, struct process_id holder);

/* Record that the daemon has read a request of `thread`.  Once none is left to read, the other threads
 * that awaited a reply during a loss are known to have used another mount. */
void fence_note_request(struct fs *fs, pid_t thread, uid_t uid);

/* Record that the calling thread has no change waiting in the kernel, because it makes this call. */
void fence_note_call(fuse_req_t req);

/* Return true if a lock of the caller may have been lost since its system call began. */
bool fence_saw_loss(const struct fuse_request *r);

/* Make a change conditional on the locks that it relies on.
 *
 * @list: an empty list, to which change->fences may point afterwards.
 * Return: 0; -ESTALE if the lock on the changed file is lost; -EAGAIN if another one is. */
[[nodiscard]] int
fence_change(struct fuse_request *r, Hf__Command *change, struct fence_list *list);

#endif
