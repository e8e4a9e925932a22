/* An oracle for the order of grants.  It sees only commands and their effects, and shares no code
 * with the lock table.  The model test and the simulator both use it.
 *
 * Exclusion:  conflicting locks are never held together, and an owner holds no more locks of a pool
 *             than it requested.
 * Order:      a request overtakes a conflicting waiter only if one hold has blocked that waiter for
 *             1.5 s.  The time doubles whenever the waiter is overtaken because of a newer hold.
 *             After that hold has ended, overtaking may continue for as long as it blocked the
 *             waiter beyond 1.5 s.
 * Progress:   if nothing changes for 2.5 s plus the time that the oldest waiter has waited, no
 *             request is queued or refused unless it conflicts with a holder.
 * Starvation: the oldest waiter is granted within (n + 4) * H of becoming the oldest.  H is the
 *             longest hold time so far, and n counts the terms of 1.5 s, 3 s, 6 s, ... up to H.
 *
 * From LOCK_LEVEL_PRECONDITIONS on, let S be the shortest life of a hold that blocked the waiter
 * for 1.5 s. A second round of overtaking needs a hold that blocks for 2 * S. If H < 2 * S, there is
 * thus one round, and the oldest waiter is granted within 2 * H. Progress may take four times the
 * time since the first of those holds was granted. A waiter for several locks of a pool can stop
 * yielding before its blocker ends, so only the doubling applies to it.
 *
 * The workload must use a new owner for each request except the retry of a pool request, and must
 * not rename or convert holds, release a part of one, or use lock delays. */
#ifndef HOLDFAST_TESTS_MODEL_FAIRNESS_ORACLE_H
#define HOLDFAST_TESTS_MODEL_FAIRNESS_ORACLE_H

#include "raftstore/lock/lock.h"

struct fairness;

struct fairness *fairness_new(void);
void fairness_free(struct fairness *f); /* NULL is accepted. */

/* Return: NULL, or a description of the violation that is valid until the next call. */
const char *fairness_check(struct fairness *f,
                           const struct lock_command *command,
                           const struct lock_effects *effects);

/* How often a waiter has been overtaken. */
uint64_t fairness_overtakings(const struct fairness *f);

#endif
