/* The guarantees of file identity, checked on the states before and after each command. */
#ifndef HOLDFAST_TESTS_MODEL_IDENTITY_ORACLE_H
#define HOLDFAST_TESTS_MODEL_IDENTITY_ORACLE_H

#include "tests/model/identity/state.h"

#define ORACLE_NAMES_MAX 1024

/* Initialize with zeros. */
struct oracle {
    size_t n_names;
    struct entry highest[ORACLE_NAMES_MAX]; /* `id` is the highest token shown for the name. */
};

struct step {
    const struct state *before, *after;
    const struct lock_command *command;
    const struct lock_effects *effects;
};

/* Return: NULL, or a description of the violation in static storage. */
const char *oracle_check(struct oracle *o, const struct step *step);

#endif
