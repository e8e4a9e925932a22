/* What a leader needs to close the lapsed sessions whose names are never used again. */
#ifndef HOLDFAST_LOCK_LAPSED_H
#define HOLDFAST_LOCK_LAPSED_H

#include "raftstore/lock/lock.h"

/* A position among the lapsed sessions; zeroed = the beginning. */
struct lock_lapsed_cursor {
    uint64_t deadline_ns;
    uint64_t session_id;
};

/* Find lapsed sessions that the leader should close at the cluster time `now_ns`: old ones, and
 * those that take up a scarce quota (lapsed.c).  One call does a bounded amount of work.
 *
 * @cursor: advanced for the next call; it returns to the beginning after the last session.
 * Return: the number of session ids stored in `ret_ids`, at most `n_max`. */
unsigned lock_stale_sessions(const struct lock_table *t,
                             uint64_t now_ns,
                             struct lock_lapsed_cursor *cursor,
                             uint64_t *ret_ids,
                             unsigned n_max);

/* Return the id of the session that a SESSION_OPEN resumes if it is a retry. */
uint64_t lock_session_of_retry(const struct lock_command *open);

#endif
