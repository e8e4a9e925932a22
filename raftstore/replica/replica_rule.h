/* Names of the safety rules that the replica enforces around libraft.
 *
 * In production builds replica_rule() is always true. Tests compile the same sources with
 * REPLICA_TEST and disable single rules, to prove that a test or the simulator detects the fault.
 */
#ifndef HOLDFAST_REPLICA_REPLICA_RULE_H
#define HOLDFAST_REPLICA_REPLICA_RULE_H

#include <stdint.h>

enum replica_rule {
    RULE_VOTE_FIRST, /* No message is sent before its term and vote are durable. */
    RULE_READ_ROUND, /* A read waits until a quorum confirms the leader. */
    /* Each command's timestamp is its own arrival time, not that of the log entry in which it is
     * batched. */
    RULE_OWN_STAMP,
    RULE_STALE_TERM,   /* Entries and snapshots from an old term never reach libraft. */
    RULE_RESULT_BOUND, /* AppendEntries results beyond the end of the leader's log are dropped. */
    RULE_SOLE_TERM,    /* A sole voter starts in a new term. */
    RULE_SOLE_TIMEOUT_NOW, /* A sole voter ignores TimeoutNow. */
    RULE_SOLE_TIMEOUT,     /* A sole voter that lost leadership restarts in a new term. */
    RULE_PREV_COMPACTED,   /* Received entries that the local snapshot covers are stripped. */
    /* The leader ignores AppendEntries rejections below the follower's match index. */
    RULE_LATE_REJECTION,
    RULE_VOTE_RESULT, /* Vote results reach candidates only. */
    /* Received entries are split so that a configuration entry is the first of its batch. */
    RULE_CHANGE_FIRST,
    RULE_ONE_SNAPSHOT,       /* At most one snapshot is in flight to a follower. */
    RULE_SNAPSHOT_REJECTION, /* Heartbeats that overtake a snapshot do not abort it. */
    RULE_INSTALLING,         /* A second snapshot is dropped while one is being installed. */
    RULE_HEARTBEAT_RATE,     /* A leader's timeout fires at most once per heartbeat. */
    RULE_SAME_TERM_LEADER,   /* A leader drops messages from another leader of the same term. */
    RULE_CONF_ROLLBACK,      /* After a truncation, libraft's configuration matches the log. */
    RULE_CAP_WRITES,         /* A write in flight does not report truncated entries as persisted. */
    RULE_COMMIT_MAX,         /* The commit index never decreases. */
    RULE_TERM_JUMP,          /* Terms far above the local term are rejected. */
    RULE_SOLE_FOLLOWS,       /* A sole voter neither follows nor votes for another node. */
    RULE_ONE_LEADER,         /* A node follows only the first leader it sees in a term. */
    RULE_COMMITTED,          /* Entries that contradict committed ones are dropped. */
    /* An unresolved lock table digest mismatch stops a node only if its digest differs from the
     * leader's. */
    RULE_DISPUTE_LEADER,
    RULE_LEVEL_OF_ALL,   /* The feature level rises only when all members support it. */
    RULE_LISTEN_FIRST,   /* A stalled node reads pending input before it starts an election. */
    RULE_FEW_STALL,      /* The leader keeps a quorum among nodes that never block on disk. */
    RULE_ABLE_SUCCESSOR, /* A stalled leader gives way only to a node that needs no vote from it. */
    RULE_N,
};

#endif
