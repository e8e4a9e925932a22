/* Restores this host's files and services after a failed `holdfast cluster join`.
 *
 * A process runs at most one join, so the saved state is global.  It is kept in memory: a join that
 * is killed is not rolled back, but resumes when it is repeated. */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_JOIN_ROLLBACK_H
#define HOLDFAST_TOOLS_CLI_SETUP_JOIN_ROLLBACK_H

#include "tools/cli/core/cli.h"

/* Save every file that a join can change, and hold cert_lock() until the commit or rollback.  From
 * now on, the first termination signal only sets cli->interrupted.
 *
 * Return: EXIT_DONE, or another exit code after printing an error. */
int join_begin(struct cli *cli);

/* Exclude DIR/tls.key from the rollback.  Once the cluster has recorded a key, a retry needs it to
 * get the same name and node ID, and to use the join token only once. */
void join_keep_key(const char *dir);

/* Keep or undo the changes since join_begin().  Only the first of these calls has an effect. */
void join_commit(void);
void join_rollback(void);

#endif
