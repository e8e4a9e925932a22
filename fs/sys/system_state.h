/* Asks systemd whether the host is shutting down. */
#ifndef HOLDFAST_FS_SYS_SYSTEM_STATE_H
#define HOLDFAST_FS_SYS_SYSTEM_STATE_H

#include <stdbool.h>

bool system_has_systemd(void);

enum system_state {
    SYSTEM_UNKNOWN,
    SYSTEM_RUNNING,
    SYSTEM_STOPPING, /* A poweroff or reboot is in progress. */
};

/* Runs systemctl(1), and can block for 15 seconds. */
enum system_state system_state(void);

#endif
