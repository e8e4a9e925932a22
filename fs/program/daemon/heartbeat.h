/* The daemon's heartbeats to its supervisor (fs/program/supervisor/watchdog.h).
 *
 * A timer of the event loop sends them, so they stop when the loop does.  Each one carries the time
 * at which a job may need a signal, and a timeout for the earliest deadline that depends on this daemon:
 *
 * - the deadline of the mount's session, which covers flock and fcntl locks;
 * - the deadline of each lease that the mount renews, and with `lost=` of every lease;
 * - the deadline of each lock that is becoming a lease again;
 * - the earliest time at which the session of a client of the socket can expire. */
#ifndef HOLDFAST_FS_PROGRAM_DAEMON_HEARTBEAT_H
#define HOLDFAST_FS_PROGRAM_DAEMON_HEARTBEAT_H

#include "fs/calls/proxy/proxy.h"
#include "fs/program/supervisor/daemon_link.h"
#include "fs/state/core/fs.h"

struct heartbeat {
    uv_timer_t timer;
    struct daemon_link *link; /* NULL: not started, or closed. */
    struct fs *fs;
    const struct proxy *proxy;    /* The proxy for local clients, or NULL. */
    uint64_t alert_until_boot_ns; /* Until then, a stall is detected quickly. */
    uint64_t deadline_boot_ns;    /* The deadline sent in the last heartbeat. */
};

/* Send the first heartbeat.  `h` must stay in place until it is closed and the loop has run.
 * @follows_crash: the previous daemon crashed or hung, so this one may soon do the same. */
void heartbeat_start(struct heartbeat *h,
                     struct daemon_link *link,
                     struct fs *fs,
                     const struct proxy *proxy,
                     bool follows_crash);

/* heartbeat_send(), heartbeat_check_leases() and heartbeat_close() do nothing on a zeroed or closed
 * heartbeat. */

/* Send a heartbeat now, because the earliest deadline has changed. */
void heartbeat_send(struct heartbeat *h);

/* Send a heartbeat if a lease expires before the deadline in the last heartbeat.  Cheap enough to
 * call before each response to the kernel, so that the supervisor knows a lease's deadline before
 * the holder learns of the grant. */
void heartbeat_check_leases(struct heartbeat *h);

void heartbeat_close(struct heartbeat *h);

#endif
