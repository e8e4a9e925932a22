/* Remembers the last SIGNALED_MAX processes that the mount has signaled, so that the signal for
 * another of their locks does not pass to their ancestors.
 *
 * The list is in memory that the supervisor shares with its daemons, because both send signals.  The
 * mount's saved state carries it across upgrades. */
#ifndef HOLDFAST_FS_SYS_SIGNALED_H
#define HOLDFAST_FS_SYS_SIGNALED_H

#include "fs/sys/process.h"

#include <stddef.h>

#define SIGNALED_MAX 4096u

struct signaled_list {
    size_t n;
    uint32_t pids[SIGNALED_MAX];
    uint64_t starts[SIGNALED_MAX];
};

/* Share the list with the processes that are forked later.  Call before the other functions. */
void signaled_share(void);

void signaled_add(struct process_id id);
bool signaled_has(struct process_id id);

/* Copy the list, oldest process first. */
void signaled_copy(struct signaled_list *out);

/* Fill the list from saved state, unless it has entries already. */
void signaled_restore(const uint32_t *pids, const uint64_t *starts, size_t n);

/* Send the `lost=` signal for a lock with this deadline, unless the supervisor or a daemon has already
 * sent it.  The signal is recorded after it is sent, so a crash can repeat it but never suppress it.
 * Saved state does not include the record.
 *
 * Only a deadline that has passed is recorded, because a lock that is lost earlier may share its
 * deadline with one that is still held.  With a deadline of 0, the signal is always sent.
 *
 * Return: -EALREADY, or the result of process_signal(). */
int signaled_send_once(struct process_id id, uint32_t uid, int number, uint64_t deadline_boot_ns);

/* A signal can orphan the other members of a job, and a daemon can die before it has saved them.  Each
 * member is therefore recorded before the first signal, so that the next search finds it again.
 *
 * @token, @job: the lock's fencing token, and lock_job_name(). */
void signaled_add_member(uint64_t token, uint32_t job, struct process_id member);

/* Return the job's next member, or {0, 0} after the last.  @position: initially 0. */
struct process_id signaled_next_member(uint64_t token, uint32_t job, size_t *position);

/* Until the first daemon of a supervisor is ready, the previous supervisor or its standby may send
 * signals that these lists lack. */
void signaled_set_complete(void);
bool signaled_is_complete(void);

#endif
