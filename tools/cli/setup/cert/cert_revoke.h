/* `holdfast cert revoke`, and the advice to use it after a node is removed. */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_CERT_REVOKE_H
#define HOLDFAST_TOOLS_CLI_SETUP_CERT_REVOKE_H

#include "tools/cli/core/cli.h"

/* Revoke identities, given as KIND/NAME.  Return: an exit code. */
int cert_revoke(struct cli *cli, bool force, int n, char **names);

/* Revoke the keys of the mounts and gateways that match --unseen.  Return: an exit code. */
int cert_revoke_unseen(struct cli *cli, const struct cli_admin_options *opt);

/* Return a message that lists the other identities of a member's host and how to revoke them, or
 * NULL if there is nothing to report.  The caller frees it.  Call this before the removal, which
 * can invalidate the caller's own certificate.  It restarts the timeout of the connected `cli`. */
char *cert_revoke_advice(struct cli *cli, uint64_t node_id);

#endif
