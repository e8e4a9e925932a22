/* Initial lock tables and forged rows for the fuzz targets `import` and `image`. */
#ifndef HOLDFAST_FUZZ_ROWS_H
#define HOLDFAST_FUZZ_ROWS_H

#include "raftstore/lock/lock.h"
#include "tests/fuzz/fuzz.h"

/* Return a table with every kind of object, built from the seed `about`. It is never freed. With
 * `at_level5`, the feature level rises to LOCK_LEVEL_FAIRNESS while it is built. */
const struct lock_table *rows_table(uint8_t about, bool at_level5);

/* Check that an accepted import is a valid table, and run further commands from the input on it. */
void rows_accepted(struct lock_table *t, struct feed *f);

#endif
