/* Finds the connected gateways that are too old for the logins of the cluster's users. */
#ifndef HOLDFAST_TOOLS_CLI_STATUS_OLD_GATEWAYS_H
#define HOLDFAST_TOOLS_CLI_STATUS_OLD_GATEWAYS_H

#include "tools/cli/status/query_nodes.h"

/* Query all nodes, and print a warning on stderr for each such gateway.  Nodes that do not respond
 * are skipped.
 *
 * @connected: a client that has just received a response from the cluster, with the TLS settings
 * of `cli`. */
void old_gateways_warn(struct cli *cli, const struct client *connected);

#endif
