/* Finds the lock owners that can concern a caller, without visiting those of other processes.
 *
 * An owner's actor is the first of its successors that still runs.  A new owner is unsorted, so
 * a few locks cost nothing here.  A search files it under its actor, and the actor's exit makes it
 * unsorted again.  An owner whose actor cannot be watched stays unsorted, which is only slower. */
#ifndef HOLDFAST_FS_LOCKS_FLOCK_OWNER_INDEX_H
#define HOLDFAST_FS_LOCKS_FLOCK_OWNER_INDEX_H

#include "fs/locks/flock/lock_owner.h"

/* The caller frees the result with free(), after all owners are detached. */
struct owner_index *owner_index_new(struct process_table *processes);

/* Call when an owner is attached or detached, or its process has changed. */
void owner_index_add(struct lock_owner *l);
void owner_index_remove(struct lock_owner *l);
void owner_index_update(struct lock_owner *l);

/* Visit each of these owners once, and possibly others:
 *
 * - Its actor is the caller, an ancestor of the caller, or unknown.
 * - Its locking process has exited, and did not start after the caller's oldest known successor.
 *
 * Return: false if `visit` has returned false, or more than `limit` owners had to be examined. */
bool owner_index_visit(struct fs *fs,
                       const struct lineage *caller,
                       unsigned limit,
                       bool (*visit)(void *arg, const struct lock_owner *l),
                       void *arg);

#endif
