/* Commands for LOCK_LEVEL_LIVENESS, derived from those of the model's generator like the commands
 * of level5.h.  The generator's jumps in time make sessions lapse and wait leases expire. */
#ifndef HOLDFAST_FUZZ_LEVEL8_H
#define HOLDFAST_FUZZ_LEVEL8_H

#include "raftstore/lock/lock.h"

/* Apply level5_vary(), and add wait leases, confirmed grants and fences.  The result is valid until
 * the next call. */
struct lock_command level8_vary(const struct lock_command *original);

#endif
