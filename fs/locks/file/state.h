/* The open files and directories of a mount.  All zeros is the initial state. */
#ifndef HOLDFAST_FS_LOCKS_FILE_STATE_H
#define HOLDFAST_FS_LOCKS_FILE_STATE_H

#include "fs/host/job/reach.h"

#include <bsd/sys/queue.h>
#include <stdint.h>

struct file_state {
    LIST_HEAD(, handle) handles;      /* All open files; freed at unmount. */
    struct handle *handles_by_number; /* uthash: the open files, by number. */
    struct dir_handle *dir_handles;   /* uthash: the open directories, by number. */
    struct {
        uint64_t n;
        enum job_obstacle last;
    } refusals; /* Calls that this daemon has refused (fs/locks/file/caller_check.h). */
};

#endif
