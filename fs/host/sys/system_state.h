/* Asks systemd whether the host is shutting down, and what it has stored for this service. */
#ifndef HOLDFAST_FS_HOST_SYS_SYSTEM_STATE_H
#define HOLDFAST_FS_HOST_SYS_SYSTEM_STATE_H

bool system_has_systemd(void);

enum system_state {
    SYSTEM_UNKNOWN,
    SYSTEM_RUNNING,
    SYSTEM_STOPPING, /* A poweroff or reboot is in progress. */
};

/* Runs systemctl(1), and can block for 15 seconds. */
enum system_state system_state(void);

/* Return how many descriptors systemd keeps for this service, or 0 if it does not tell.  Blocks likewise. */
unsigned system_stored_descriptors(void);

#endif
