/* Tells the real losses of locks from planned expiries, in the commands that a node applies.
 *
 * Everything is derived from the log, so all nodes report a loss with the same time, also after a replay.
 * Nothing here is replicated state.  docs/internals/telemetry.md has the rules. */
#ifndef HOLDFAST_NODE_NODE_LOSSES_H
#define HOLDFAST_NODE_NODE_LOSSES_H

#include "raftstore/lock/lock.h"
#include "raftstore/telemetry/lock_losses.h"

#define NODE_LOSSES_CACHE 1024u

/* A zeroed struct is ready for use.  Free it with lock_losses_deinit(&l->table). */
struct node_losses {
    struct lock_losses table;
    /* Two caches, in which a value replaces any other with the same remainder: the tokens of jobs that
     * have reported a result, and the hashes of owners that have had a hold broken. */
    uint64_t finished[NODE_LOSSES_CACHE];
    uint64_t broken[NODE_LOSSES_CACHE];
};

/* Record the losses of one applied command.
 *
 * @offset_ns: the wall clock minus cluster time at this command, or 0 if unknown.  A loss is then left to
 * the other nodes, because a wrong date could report an old loss again. */
void node_losses_effects(struct node_losses *l,
                         const struct lock_table *table,
                         const struct lock_command *command,
                         const struct lock_effects *effects,
                         int64_t offset_ns);

#endif
