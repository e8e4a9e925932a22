/* The running daemon: store (SOURCE local), client, mount; from start to a clean end. */
#ifndef HOLDFAST_FS_DAEMON_DAEMON_H
#define HOLDFAST_FS_DAEMON_DAEMON_H

#include "fs/config/options.h"
#include "fs/supervisor/supervisor.h"
#include "raftstore/tls/identity.h"

#define DAEMON_EXIT_MOUNT  32 /* mount(8): mount failure. */
#define DAEMON_EXIT_FAILED 4  /* The embedded store can't go on. */

struct daemon_config {
    const struct options *options;
    const char *dir;  /* Absolute. */
    const char *data; /* Absolute; NULL unless SOURCE is local. */
    const char
        *tls; /* Absolute: directory of certificates; NULL = the cluster speaks in the clear. */
    /* From the keeper, which hears whether the mount is there, or won't be. */
    const struct inheritance *inherited;
};

/* Mount, or go on with a mount whose daemon has died; run until it is gone, or a signal (SIGTERM, SIGINT; without certificates SIGHUP too) ends
 * it. With certificates SIGHUP reads them anew.
 *
 * Return: the exit status: 0, DAEMON_EXIT_MOUNT.  When the embedded store fails under a mount that
 * is in use, the process ends here with DAEMON_EXIT_FAILED and the mount stays, dead: its paths
 * fail with ENOTCONN, and nobody takes a plain local file for a lock. */
int daemon_run(const struct daemon_config *config);

/* May a mount with this certificate speak for the host that `host=` names?
 *
 * @tls:   its directory.
 * @asked: NULL = there is no such option.
 * Return: 0; -EINVAL, and *ret_message (the caller's). */
int daemon_check_host(const char *tls,
                      const struct identity *own,
                      const char *asked,
                      char **ret_message);

/* Judge addresses and certificates only; the cluster is not asked.
 *
 * @ret_message: on failure, malloc()ed.
 * Return: 0; negative errno. */
int daemon_check(const struct daemon_config *config, char **ret_message);

#endif
