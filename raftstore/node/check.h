/* Checks of files and addresses for `holdfastd --check`, run after option parsing. */
#ifndef HOLDFAST_NODE_CHECK_H
#define HOLDFAST_NODE_CHECK_H

#include "raftstore/node/options.h"

/* Validate the files and addresses that the options name, and print each problem. Blocks on file
 * I/O and DNS.
 *
 * @config: may be incomplete if some options were invalid. */
void check_node(const struct node_config *config, const struct options_telemetry *telemetry);

#endif
