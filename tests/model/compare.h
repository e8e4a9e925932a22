/* Compares the results, effects and state of the real lock table with those of the model. */
#ifndef HOLDFAST_TESTS_MODEL_COMPARE_H
#define HOLDFAST_TESTS_MODEL_COMPARE_H

#include "tests/model/model.h"

/* Each prints what differs on stdout and returns false. */
bool compare_step(const struct model *m,
                  const struct lock_result *want,
                  const struct lock_effects *got);
bool compare_state(struct model *m, const struct lock_table *t);

/* Print the holds and waiters. */
void print_state(const struct model *m);
void print_command(const struct lock_command *c);

#endif
