/* Processes that `lost=freeze` has stopped: they wait for what becomes of their locks, whichever daemon hears of it. */
#ifndef HOLDFAST_FS_LOSS_FREEZE_H
#define HOLDFAST_FS_LOSS_FREEZE_H

#include "fs/state/record.h"
#include "fs/sys/process.h"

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
