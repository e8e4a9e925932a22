/* Sends the command that creates, changes or removes a directory, and replies to the FUSE request. */
#ifndef HOLDFAST_FS_CALLS_COMMAND_DIR_COMMAND_H
#define HOLDFAST_FS_CALLS_COMMAND_DIR_COMMAND_H

#include "fs/locks/cluster/errno_table.h"
#include "fs/locks/cluster/target.h"
#include "fs/state/core/fs.h"

/* The second step of a two-step request, saved so that a restarted daemon continues there
 * (fs/state/fuse/request_progress.h): query the resulting directory, retry the operation as one on a
 * lock, or retry it as one on an ordinary directory. */
enum { DIR_STEP_SHOW = 1, DIR_STEP_LOCK, DIR_STEP_DIRECTORY };

/* Send a directory command.
 * @number: inode number of the directory to change or, for MKDIR, of the parent. */
void dir_command_start(fuse_req_t req,
                       const struct target *target,
                       Hf__Command *command,
                       enum errno_context context,
                       fuse_ino_t number);

/* Remove a directory, or release a lock that appears as one.  Each falls back to the other. */
void dir_command_remove(fuse_req_t req, const struct target *name);
void dir_command_release(fuse_req_t req, const struct target *name);

#endif
