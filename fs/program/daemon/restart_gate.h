/* Keeps requests from a restarted daemon until the mount's locks are safe again.
 *
 * The request that hung or crashed the previous daemon is replayed, and its user may repeat it.  If
 * each daemon met it before renewing, the locks would expire.  After a crash, a daemon therefore
 * starts in three steps:
 *
 * 1. It completes the renewals that are due, for its session and the leases that it keeps.
 * 2. It serves the clients of the socket that had a session, until they have renewed it.
 * 3. It replays the FUSE requests, and serves all clients.
 *
 * Every stall thus begins with two thirds of each TTL left, and the watchdog ends it after at most
 * one third.  The first two steps have time limits, because the cluster or a client may be gone. */
#ifndef HOLDFAST_FS_PROGRAM_DAEMON_RESTART_GATE_H
#define HOLDFAST_FS_PROGRAM_DAEMON_RESTART_GATE_H

#include "fs/calls/proxy/proxy.h"

struct restart_gate {
    uv_timer_t timer;
    struct client *client;
    struct proxy *proxy;        /* NULL if the mount has no socket. */
    void (*on_open)(void *arg); /* Starts step 3. */
    void *arg;
    bool is_renewed;   /* Step 1 is complete. */
    uint64_t until_ms; /* Loop time at which the current step ends at the latest. */
};

/* Return the longest time that steps 1 and 2 take. */
uint64_t restart_gate_max_ms(void);

/* Begin step 1.  The caller sets `client`, `proxy`, `on_open` and `arg`, and has initialized
 * `timer`, which it also closes. */
void restart_gate_start(struct restart_gate *g);

#endif
