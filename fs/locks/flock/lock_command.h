/* Builds the commands of flock and fcntl requests, and recognizes those of a previous daemon. */
#ifndef HOLDFAST_FS_LOCKS_FLOCK_LOCK_COMMAND_H
#define HOLDFAST_FS_LOCKS_FLOCK_LOCK_COMMAND_H

#include "fs/locks/flock/request_state.h"
#include "holdfast.pb-c.h"

/* Initialize a command for the bytes start..end of a lock owner's target.
 *
 * @path: storage that the command points to. */
void lock_command_fill(Hf__Command *command,
                       ProtobufCBinaryData *path,
                       const struct lock_owner *l,
                       uint32_t op,
                       uint64_t start,
                       uint64_t end);

/* Return the ID of the waiter for deadlock detection, or 0 for none. */
uint64_t lock_request_agent(const struct lock_request *r);

/* Return true if the previous daemon had already sent this request's command. Such a request must
 * not queue behind the owner's interrupted requests, because it was started before them. */
bool lock_request_was_begun(const struct lock_request *r);

/* The same, but only for a command that waits, or only for one that does not. */
bool lock_request_was_sent(const struct lock_request *r, bool waits);

#endif
