/* Commands for LOCK_LEVEL_FAIRNESS, derived from those of the model's generator.  The reference
 * model does not implement that level, so only invariants and replicas can check them. */
#ifndef HOLDFAST_FUZZ_LEVEL5_H
#define HOLDFAST_FUZZ_LEVEL5_H

#include "raftstore/lock/lock.h"

/* A command that raises the level.  Half of all seeds also set low quotas. */
struct lock_command level5_raise(uint64_t seed);

/* Add users and pools to a command, and slow it down so that waiters have time to yield.  The
 * choices depend only on the session and the sequence number, so a retry stays a retry. */
struct lock_command level5_vary(const struct lock_command *original);

#endif
