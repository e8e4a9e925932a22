/* Replica callbacks that discard their output.  A fuzz target overrides those that it checks. */
#ifndef TESTS_FUZZ_QUIET_IO_H
#define TESTS_FUZZ_QUIET_IO_H

#include "raftstore/replica/replica.h"

/* Return: a set of callbacks that do nothing. */
struct replica_io quiet_io(void);

#endif
