/* `holdfast cluster join`: joins with a token (join.c), or moves a node to another cluster that has
 * the same CA (rejoin.c). */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_JOIN_H
#define HOLDFAST_TOOLS_CLI_SETUP_JOIN_H

#include "tools/cli/setup/host.h"
#include "tools/cli/status/query_nodes.h"

/* Start the node in node.conf, add it to the cluster, promote it if appropriate, and mount /locks.
 * Completed steps are skipped.
 *
 * Return: EXIT_DONE, or another exit code after printing an error. */
int join_start_node(struct cli *cli, const struct cli_setup_options *opt);

/* Move this host's node to another cluster.
 *
 * @address: client address (HOST:PORT) of a node in that cluster. */
int rejoin_cluster(struct cli *cli, const struct cli_setup_options *opt, const char *address);

/* Return true if a node refuses the certificate of this host's node, mount or gateway as revoked or
 * removed.  @addresses: the nodes to query; NULL = those that this host knows. */
bool join_is_barred(enum identity_kind kind, const char *addresses);

/* Print that the cluster refuses that certificate, and how to join again.  Return: EXIT_REFUSED. */
int join_fail_barred(enum identity_kind kind);

/* Return true if the node's client port accepts connections.  For a stopped node this fails
 * immediately, whereas a query would wait for its timeout. */
bool join_node_runs(const struct host_node *node);

/* Query the status of every member that this host's node knows of.
 *
 * @ret: receives an owned result, or NULL if the node does not respond or has no members.
 * Return: EXIT_DONE, or another exit code after printing an error. */
int join_query_members(struct cli *cli, const struct host_node *node, struct nodes_report **ret);

/* Return the entry of node `id`, or NULL if that node did not respond. */
const struct node_report *query_nodes_find(const struct nodes_report *s, uint64_t id);

#endif
