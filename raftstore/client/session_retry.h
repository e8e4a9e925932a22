/* The rule for retrying a command that failed because its session ended.
 *
 * The client opens a new session automatically, but only the caller knows whether its command is
 * still wanted and how much of its wait is left.  The caller therefore sends the command again. */
#ifndef HOLDFAST_CLIENT_SESSION_RETRY_H
#define HOLDFAST_CLIENT_SESSION_RETRY_H

#include "raftstore/base/protocol.h"

#define CLIENT_ATTEMPTS_MAX 3u /* Attempts for one command, including the first. */

/* Return true if a result code (enum lock_code) means that the command's session has ended. */
static inline bool client_is_session_loss(uint32_t code)
{
    return code == LOCK_NO_SESSION || code == LOCK_SESSION_ENDED;
}

/* Return true if the caller should send a command again after `n_attempts` attempts. */
static inline bool client_should_retry(uint32_t code, unsigned n_attempts)
{
    return client_is_session_loss(code) && n_attempts < CLIENT_ATTEMPTS_MAX;
}

#endif
