/* Restores this host's files and services after a failed `holdfast cluster join`.
 *
 * A process runs at most one join, so the saved state is global.  It is kept in memory: a join that
 * is killed is not rolled back, but resumes when it is repeated.
 *
 * After a failure, `join_rollback()` disables the new services, deletes a new node's data, restores
 * the saved files, and brings back a mount or gateway that the join has stopped.  It removes
 * `/locks` if the join created it, because locks in an ordinary directory would exclude no other
 * host.  The rollback changes nothing in the cluster, and has these limits:
 *
 * - The cluster may have recorded the host's key.
 *     what stays: the key
 *     reason: A retry needs it to get the same name and node ID.
 * - That key replaces another identity.
 *     what stays: everything
 *     reason: The old certificate does not match the key.
 * - The node may be a member.
 *     what stays: everything
 *     reason: The cluster may count on the node, even after an error.
 * - A node joins on a host without systemd.
 *     what stays: everything, once the files are written
 *     reason: The administrator needs the files to start the node.
 * - A node that is still a member has renewed its certificates.
 *     what stays: everything
 *     reason: The running node already uses them. */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_JOIN_ROLLBACK_H
#define HOLDFAST_TOOLS_CLI_SETUP_JOIN_ROLLBACK_H

#include "tools/cli/core/cli.h"

/* Save every file that a join can change, and hold cert_lock() until the commit or rollback.  From
 * now on, the first termination signal only sets cli->interrupted.
 *
 * Return: EXIT_DONE, or another exit code after printing an error. */
[[nodiscard]] int join_begin(struct cli *cli);

/* Exclude DIR/tls.key from the rollback.  Once the cluster has recorded a key, a retry needs it to
 * get the same name and node ID, and to use the join token only once. */
void join_keep_key(const char *dir);

/* Keep or undo the changes since join_begin().  Only the first of these calls has an effect. */
void join_commit(void);
void join_rollback(void);

#endif
