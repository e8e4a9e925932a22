/* Validates a FUSE reply that a dead daemon saved but may not have sent.
 *
 * The next daemon sends the reply.  If it grants a lock that has been lost in the meantime and may
 * have another holder, the calling program receives an error instead. */
#ifndef HOLDFAST_FS_PROGRAM_RECOVERY_REPLY_REPLAY_H
#define HOLDFAST_FS_PROGRAM_RECOVERY_REPLY_REPLAY_H

#include "fs/state/core/fs.h"

/* Check that the lock granted by a dead daemon's saved reply is still held.  Call after all locks
 * have been restored.
 * Return: 0 if the reply is still valid, or the errno to send instead. */
int reply_replay_error(struct fs *fs, const struct reply_grant *grant);

/* Undo a saved reply that is replaced by an error. */
void reply_replay_undo(struct fs *fs, const struct reply_grant *grant);

#endif
