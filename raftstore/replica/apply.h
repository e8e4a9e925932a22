/* Applies one Raft log entry to a lock table. The replica and the shadow table (used for snapshots)
 * share this code so that they reach the same state. */
#ifndef HOLDFAST_REPLICA_APPLY_H
#define HOLDFAST_REPLICA_APPLY_H

#include "raftstore/lock/lock.h"
#include "raftstore/wire/pack.h"

/* Unpack a LogEntry (the data of a RAFT_COMMAND entry) and apply its commands in order.
 *
 * @a: scratch arena; reset on entry, which invalidates earlier allocations.
 * @each: optional; called after each command with its position in the entry, the timestamped
 * command and its effects. Both pointers are valid only during the callback.
 * Return: 0, or -EBADMSG if the entry or one of its commands is malformed. That error is fatal:
 * earlier commands may already have been applied. */
[[nodiscard]] int apply_log_entry(struct lock_table *t,
                                  struct arena *a,
                                  uint64_t index,
                                  struct bytes entry,
                                  void (*each)(void *arg,
                                               unsigned position,
                                               const struct lock_command *command,
                                               const struct lock_effects *effects),
                                  void *arg);

#endif
