/* Processes that `lost=freeze` has stopped: they wait for what becomes of their locks, whichever daemon hears of it. */
#ifndef HOLDFAST_FS_FROZEN_H
#define HOLDFAST_FS_FROZEN_H

#include "fs/process.h"
#include "fs/saved.h"

struct fs;

/* Stop it, unless it is stopped. */
void frozen_add(struct fs *fs, struct process_id process);

/* They go on (SIGCONT), or end (SIGKILL). */
void frozen_signal(struct fs *fs, int number);

/* Forget them. */
void frozen_free(struct fs *fs);

/* Those of another daemon, from its records. */
void frozen_restore(struct fs *fs);

#endif
