/* Three lock tables that apply the same commands and must agree: a plain one, one that is often
 * replaced by a snapshot of the plain one, and a muted one. */
#ifndef HOLDFAST_TESTS_MODEL_REPLICAS_H
#define HOLDFAST_TESTS_MODEL_REPLICAS_H

#include "raftstore/lock/lock.h"

struct replicas {
    struct lock_table *plain, *imported, *muted;
};

void replicas_init(struct replicas *r);
void replicas_deinit(struct replicas *r);

/* Apply a command to all tables.
 *
 * @ret_effects: those of the plain table.
 * Return: NULL if the tables agree and lock_check() passes, else a description of the failure. */
const char *replicas_step(struct replicas *r,
                          uint64_t index,
                          const struct lock_command *command,
                          struct lock_effects *ret_effects);

#endif
