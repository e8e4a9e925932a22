/* Tracks the processes that `lost=freeze` has stopped until their session resumes or ends. The list
 * survives a daemon restart. */
#ifndef HOLDFAST_FS_LOSS_FREEZE_H
#define HOLDFAST_FS_LOSS_FREEZE_H

#include "fs/saved/saved.h"
#include "fs/sys/process.h"

struct fs;

/* Send SIGSTOP to a process on behalf of the user `uid`, unless it is already frozen. */
void freeze_process(struct fs *fs, struct process_id process, uint32_t uid);

/* Send signal `number` (SIGCONT or SIGKILL) to all frozen processes, and clear the list. */
void freeze_signal_all(struct fs *fs, int number);

/* Clear the list of frozen processes without signaling them. */
void freeze_clear(struct fs *fs);

/* Restore the previous daemon's list of frozen processes. */
void freeze_restore(struct fs *fs);

#endif
