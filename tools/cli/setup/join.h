/* `holdfast cluster join`: by a word (join.c), or from another cluster of the same authority
 * (rejoin.c). */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_JOIN_H
#define HOLDFAST_TOOLS_CLI_SETUP_JOIN_H

#include "tools/cli/setup/host.h"
#include "tools/cli/status/query_nodes.h"

/* Start this machine's node as node.conf has it, make it a member, give it a vote if that is due, and mount the
 * locks.  What is done already is left as it is.
 *
 * Return: EXIT_DONE; else a sentence is printed. */
int join_start_node(struct cli *cli);

/* Bring this machine's node into the cluster of the node that answers there.
 *
 * @address: HOST:PORT, for clients. */
int join_change(struct cli *cli, const char *address);

/* Does anybody listen where this machine's node is for clients?  Known at once, unlike from one that is asked. */
bool join_node_runs(const struct machine_node *node);

/* Ask all members of the cluster that this machine's node belongs to, as that node knows them.
 *
 * @ret: owned; NULL: the node does not answer.  Its `majority` says whether that cluster works.
 * Return: EXIT_DONE; else a sentence is printed. */
int join_survey(struct cli *cli, const struct machine_node *node, struct survey **ret);

/* That of a node; NULL: it is not known. */
const struct survey_node *survey_find(const struct survey *s, uint64_t id);

#endif
