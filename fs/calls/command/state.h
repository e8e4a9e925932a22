/* What the commands remember between calls.  All zeros is the initial state. */
#ifndef HOLDFAST_FS_CALLS_COMMAND_STATE_H
#define HOLDFAST_FS_CALLS_COMMAND_STATE_H

#include "fs/calls/command/mkstemp_guard.h"

#include <bsd/sys/queue.h>

struct mount_commands {
    LIST_HEAD(, reinstatement) reinstatements; /* See fs/calls/command/lease_reinstate.h. */
    struct mkstemp_guard mkstemp_guard;
};

#endif
