/* Starts and stops a mount's daemon: the embedded store (SOURCE local), the cluster client and the
 * FUSE session. */
#ifndef HOLDFAST_FS_PROGRAM_DAEMON_DAEMON_H
#define HOLDFAST_FS_PROGRAM_DAEMON_DAEMON_H

#include "fs/host/config/options.h"
#include "fs/program/supervisor/supervisor.h"
#include "raftstore/tls/identity.h"

#define DAEMON_EXIT_MOUNT  32 /* mount(8): mount failure. */
#define DAEMON_EXIT_FAILED 4  /* The embedded store has failed. */

struct daemon_config {
    const struct options *options;
    const char *dir;  /* Absolute mount point. */
    const char *data; /* Absolute data directory; NULL unless SOURCE is local. */
    const char *tls;  /* Absolute certificate directory; NULL for plaintext. */
    /* State from the supervisor, including the link on which the daemon reports the result of
     * mounting. */
    const struct inheritance *inherited;
};

/* Store the nodes' addresses, or the socket of the embedded store, in `out`, and return it. */
#define DAEMON_ADDRESSES_BYTES 400u
const char *daemon_addresses(const struct daemon_config *config, char out[DAEMON_ADDRESSES_BYTES]);

/* Mount, or resume a mount whose daemon has died, and serve until it is unmounted or SIGTERM or
 * SIGINT arrives.  SIGHUP reloads the certificates; without TLS and outside systemd, it also
 * unmounts.
 *
 * Return: the exit status, 0 or DAEMON_EXIT_MOUNT.  If the embedded store fails while mounted, the
 * process exits with DAEMON_EXIT_FAILED and leaves a dead mount.  Its paths fail with ENOTCONN, so
 * that no program mistakes a local file for a lock. */
int daemon_run(const struct daemon_config *config);

/* Check that the certificate identity `own` permits the host name in the option `host=`.
 *
 * @tls: the certificate directory, for the error message.
 * @requested: the value of `host=`, or NULL.
 * Return: 0, or -EINVAL with an error message that the caller frees. */
int daemon_check_host(const char *tls,
                      const struct identity *own,
                      const char *requested,
                      char **ret_message);

/* Validate the addresses, the certificates and the installed libfuse, without contacting the
 * cluster.
 *
 * @ret_message: receives a malloc()ed error message on failure.
 * Return: 0, or a negative errno. */
int daemon_check(const struct daemon_config *config, char **ret_message);

#endif
