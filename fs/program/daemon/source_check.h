/* Checks that a new process can reach the cluster of the mount that it is about to serve.  Otherwise a
 * wrong address would cost the mount all its locks.
 *
 * A cluster is the same one if it knows the mount's session, whose ID is random. */
#ifndef HOLDFAST_FS_PROGRAM_DAEMON_SOURCE_CHECK_H
#define HOLDFAST_FS_PROGRAM_DAEMON_SOURCE_CHECK_H

#include "fs/program/daemon/daemon.h"

/* Before a takeover, wait until the cluster responds, or until no process serves the mount. */
void source_check_await(const struct daemon_config *config);

/* In a restart or live upgrade, check addresses or certificates that have changed while the mount has
 * locks.  Return: false, after logging the cause, if the mount must keep its previous configuration. */
bool source_check_saved(const struct daemon_config *config, int records_fd);

#endif
