/* Detects that an O_EXCL lease has ended before its creator's flock or fcntl lock could replace it.
 *
 * Below feature level 7, the command cannot carry the lease as a precondition.  The evidence is then
 * the removal of the lease's file, a command that has to wait, or the event that reports the loss.
 * A tree lock has no file, and a result below level 4 names none.  If such a lock is free, it can be
 * granted after an unreported gap, but still has only one holder. */
#ifndef HOLDFAST_FS_COMPAT_FLOCK_LEASE_CHECK_H
#define HOLDFAST_FS_COMPAT_FLOCK_LEASE_CHECK_H

#include "fs/flock/request_state.h"
#include "holdfast.pb-c.h"

/* Adapt the creator's command to a cluster without preconditions. */
void lease_check_prepare(struct lock_request *r, Hf__Command *command);

/* Return true if the result of such a command shows that the lease is lost. */
bool lease_check_finds_loss(const struct lock_request *r, const struct client_result *result);

#endif
