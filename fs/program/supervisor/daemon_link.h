/* The messages that a mount's daemon sends to its supervisor (supervisor.h) over a socket pair. */
#ifndef HOLDFAST_FS_PROGRAM_SUPERVISOR_DAEMON_LINK_H
#define HOLDFAST_FS_PROGRAM_SUPERVISOR_DAEMON_LINK_H

#include <stdint.h>

#define DAEMON_LINK_TEXT_BYTES 2048u

enum daemon_link_message_type {
    DAEMON_LINK_MOUNTED = 1, /* The daemon has mounted; carries the /dev/fuse descriptor. */
    /* Startup has finished. `number` is 1 if the mount is usable, with an optional warning in
     * `text`; or 0 if mounting failed, with the error in `text`. */
    DAEMON_LINK_READY,
    DAEMON_LINK_STOPPING, /* The mount is shutting down: do not restart the daemon. */
    /* The daemon is making progress. `number` is the time in milliseconds within which the
     * supervisor expects the next heartbeat (watchdog.h). */
    DAEMON_LINK_HEARTBEAT,
};

struct daemon_link_message {
    uint32_t type;
    uint32_t has_text;
    uint64_t number;
    /* Heartbeats only: the earliest time at which a job may need a signal. */
    uint64_t deadline_boot_ns;
    char text[DAEMON_LINK_TEXT_BYTES]; /* NUL-terminated; only the used part is sent. */
};

/* The daemon's end of the socket pair to its supervisor. */
struct daemon_link {
    int fd;              /* The socket.  The supervisor detects the daemon's death by its EOF. */
    int stat_fd;         /* The supervisor's /proc/self/stat, which shows whether it is stopped. */
    uint64_t event_ms;   /* Time of the last call to daemon_link_follow(). */
    uint64_t checked_ms; /* Time at which the supervisor's state was last read. */
};

/* Initialize the daemon's end of the link to its supervisor.  Both descriptors stay open until the
 * process exits.
 * @stat_fd: the result of daemon_link_stat() in the supervisor. */
void daemon_link_open(struct daemon_link *l, int fd, int stat_fd);

void daemon_link_mounted(struct daemon_link *l, int fuse_fd);
void daemon_link_ready(struct daemon_link *l, bool mounted, const char *message);
void daemon_link_stopping(struct daemon_link *l);

/* Send a heartbeat without blocking.  It is dropped if a stopped supervisor has let the socket
 * fill. */
void daemon_link_heartbeat(struct daemon_link *l, uint64_t timeout_ms, uint64_t deadline_boot_ns);

/* Block while the supervisor is stopped, so that SIGSTOP to the mount's pid also pauses the daemon.
 * Call before handling an event.  The supervisor's state is read after an idle period, and
 * periodically under load.
 *
 * @now_ms: the loop time.
 * Return: true if the call blocked, in which case the loop time is stale. */
bool daemon_link_follow(struct daemon_link *l, uint64_t now_ms);

/* ---- The supervisor's end ---- */

/* Open the supervisor's /proc/self/stat for its daemons to read.  They cannot open it by pid,
 * because a container's /proc may belong to another PID namespace.
 * Return: a descriptor, or -1. */
int daemon_link_stat(void);

/* Receive one message from the daemon without blocking.
 *
 * @ret_fd: the descriptor of DAEMON_LINK_MOUNTED, which the caller must close; otherwise -1.
 * Return: 1; 0 at end of file; -EAGAIN; another negative errno. */
int daemon_link_receive(int fd, struct daemon_link_message *ret, int *ret_fd);

#endif
