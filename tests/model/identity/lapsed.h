/* Check that the holds of lapsed sessions look released, by comparing a table with a copy in which
 * those sessions were closed. */
#ifndef HOLDFAST_TESTS_MODEL_IDENTITY_LAPSED_H
#define HOLDFAST_TESTS_MODEL_IDENTITY_LAPSED_H

#include "raftstore/lock/lock.h"

/* Compare the views and the command's result.  The command runs only on copies of the table.
 * Return: NULL if they agree, else a description of the difference. */
const char *lapsed_check(const struct lock_table *t, uint64_t index, const struct lock_command *c);

#endif
