/* Asks systemd whether the host is shutting down. */
#ifndef HOLDFAST_FS_SYS_SYSTEM_STATE_H
#define HOLDFAST_FS_SYS_SYSTEM_STATE_H

#include <stdbool.h>

bool system_has_systemd(void);

/* Return true during a poweroff or reboot.  Runs systemctl(1), and can block for a few seconds. */
bool system_is_stopping(void);

#endif
