#include "fs/host/sys/pending_signal.h"

#include "raftstore/base/proc.h"

#include <signal.h>
#include <stdlib.h>

#define BIT_OF(signal)     (UINT64_C(1) << ((signal) - 1))
#define IGNORED_BY_DEFAULT (BIT_OF(SIGCHLD) | BIT_OF(SIGCONT) | BIT_OF(SIGURG) | BIT_OF(SIGWINCH))

static uint64_t mask(const char *status, const char *key)
{
    return strtoull(proc_value(status, key), NULL, 16);
}

bool pending_signal_is_harmless(uint32_t tid)
{
    char status[8192];
    /* A very long list of groups can push the masks out of the buffer. */
    if (tid == 0 || proc_read(tid, "status", status, sizeof status) <= 0 ||
        proc_value(status, "CapInh")[0] == '\0')
        return false;
    uint64_t harmless = mask(status, "SigBlk") | mask(status, "SigIgn") | mask(status, "SigCgt") |
                        IGNORED_BY_DEFAULT;
    return ((mask(status, "SigPnd") | mask(status, "ShdPnd")) & ~harmless) == 0;
}
