/* The daemon's state, which the daemon*.c files share.
 *
 * Startup proceeds in this order: store, client, root directory, mount, FUSE_INIT. */
#ifndef HOLDFAST_FS_PROGRAM_DAEMON_DAEMON_INTERNAL_H
#define HOLDFAST_FS_PROGRAM_DAEMON_DAEMON_INTERNAL_H

#include "fs/host/sys/signals.h"
#include "fs/program/daemon/daemon.h"
#include "fs/program/daemon/fuse_session.h"
#include "fs/program/daemon/heartbeat.h"
#include "fs/program/daemon/host_shutdown.h"
#include "fs/program/daemon/restart_gate.h"
#include "fs/state/core/fs.h"
#include "raftstore/client/outage.h"
#include "raftstore/client/user_report.h"
#include "raftstore/tls/renewal.h"

struct daemon {
    const struct daemon_config *config;
    uv_loop_t loop;
    char cluster[DAEMON_ADDRESSES_BYTES]; /* Node addresses for the client and the CLI. */
    char host[256];
    struct node *node; /* The embedded store for SOURCE local, or NULL. */
    struct client *client;
    struct tls_context *tls; /* NULL: plaintext. */
    struct fs fs;
    /* Serves local CLI clients on the mount's Unix socket; NULL before mounting or without a
     * socket. */
    struct proxy *proxy;
    struct fuse_channel channel;
    struct endpoint *endpoint; /* Metrics and health endpoint, or NULL. */
    struct otlp *otlp;         /* Trace exporter, or NULL. */
    struct spans *spans;       /* Span buffer, or NULL. */
    struct signals signals;
    struct heartbeat heartbeat;
    struct restart_gate gate;
    struct host_shutdown shutdown;
    struct user_report user_report;
    struct client_outage outage;
    struct buf warnings; /* Startup warnings for the user, separated by "; ". */
    /* Retries starting the embedded store, or polls whether every node has refused this mount. */
    uv_prepare_t end_turn; /* Runs the queued effects before the loop blocks. */
    uv_timer_t next_turn;
    uv_timer_t retry;
    uv_timer_t look; /* Polls for a renewed certificate.  Does not keep the loop alive. */
    struct renewal renewal;
    uv_timer_t late; /* Detects a slow shutdown.  Does not keep the loop alive. */
    unsigned n_retries;
    /* Why the mount is not ready, as last reported to the HTTP health endpoint. */
    char unready[CLIENT_REASON_BYTES + 32];
    bool ready; /* The supervisor has received the result of mounting. */
    bool had_session;
    bool stopping; /* daemon_stop() was called. */
    int status;
};

/* ---- daemon.c ---- */

/* Tell the supervisor whether mounting has succeeded.  Only the first call has an effect. */
void daemon_report_result(struct daemon *d, bool mounted, const char *message);

/* Return whether this daemon resumes a mount that a previous daemon created. */
bool daemon_is_restarted(const struct daemon *d);

/* Log a startup warning, and queue it for the user who runs the mount command. */
[[gnu::format(printf, 2, 3)]] void daemon_warn(struct daemon *d, const char *format, ...);

/* Report that mounting has failed, and stop the daemon. */
[[gnu::format(printf, 2, 3)]] void daemon_fail(struct daemon *d, const char *format, ...);

/* Stop the jobs, and exit without unmounting, so that no program mistakes a local file for a lock. */
void daemon_exit_mounted(struct daemon *d, int status);

void daemon_on_unmounted(void *arg);

/* Before handling an event, block while the supervisor process is stopped by a signal such as
 * SIGSTOP. */
void daemon_on_wake(void *arg);

/* ---- daemon_tls.c ---- */

/* Load or reload the certificates.  Return: 0, or a negative errno with an error message. */
int daemon_load_tls(struct daemon *d, char **ret_message);

void daemon_reload_tls(struct daemon *d);

void daemon_on_renewed(void *arg);

void daemon_on_certificate_timer(uv_timer_t *timer);

/* ---- daemon_telemetry.c ---- */

int daemon_open_endpoint(struct daemon *d, char **ret_message);

int daemon_open_spans(struct daemon *d, char **ret_message);

/* ---- daemon_cluster.c ---- */

/* Return an allocated error message for an invalid `source`. */
char *daemon_no_addresses(const char *source);

void daemon_start_client(struct daemon *d);

/* Start the embedded store: a single voter that listens on a socket in its data directory. */
void daemon_start_node(struct daemon *d);

/* ---- daemon_mount.c ---- */

void daemon_mount(struct daemon *d);

/* End the mount because its saved state cannot be restored safely. */
void daemon_refuse_state(struct daemon *d, int error);

/* Restore the previous daemon's state and resume its mount, in the order that
 * raftstore/client/resume.h requires. */
void daemon_adopt(struct daemon *d);

#endif
