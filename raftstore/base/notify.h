/* Sends service status notifications to systemd (Type=notify). */
#ifndef HOLDFAST_BASE_NOTIFY_H
#define HOLDFAST_BASE_NOTIFY_H

/* Return true if $NOTIFY_SOCKET is set, which means that the program runs as a service. */
bool notify_is_wanted(void);

/* Send a state such as "READY=1". Does nothing if $NOTIFY_SOCKET is not set. */
void notify_systemd(const char *state);

/* Send a state together with a descriptor for systemd's store (FDSTORE=1). */
void notify_systemd_fd(const char *state, int fd);

#endif
