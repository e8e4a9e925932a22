/* Every write to libraft's own fields.  Version 0.22.1 has no function for any of these changes, so
 * each must be checked against the source of another version. */
#ifndef HOLDFAST_REPLICA_LIBRAFT_FIELDS_H
#define HOLDFAST_REPLICA_LIBRAFT_FIELDS_H

#include <stdint.h>

#include <raft.h>

void libraft_disable_tracing(struct raft *core);

/* Set the time from which the election timeout counts. */
void libraft_set_election_start(struct raft *core, uint64_t start_ms);

/* Make a follower forget its leader, so that it votes for other nodes. */
void libraft_forget_leader(struct raft *core);

/* Make a candidate start a new election at its next timeout event.  That election is an ordinary one,
 * because a leadership transfer entitles to one attempt. */
void libraft_expire_candidacy(struct raft *core);

/* Set how long a leader stays without contact with a quorum. */
void libraft_set_leader_timeout(struct raft *core, unsigned timeout_ms);

/* Make a leader send TimeoutNow again after the next response of the transfer's target. */
void libraft_repeat_transfer(struct raft *core);

/* Set the time from which the timeout of a leadership transfer counts. */
void libraft_set_transfer_start(struct raft *core, uint64_t start_ms);

/* Make a leader forget what a follower has stored, which is always safe.
 * Return: false if libraft's records do not have the expected layout. */
bool libraft_forget_progress(struct raft *core, uint64_t id, uint64_t next_index);

#endif
