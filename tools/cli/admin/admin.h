/* The subcommands that save a snapshot and check a policy. */
#ifndef HOLDFAST_TOOLS_CLI_ADMIN_ADMIN_H
#define HOLDFAST_TOOLS_CLI_ADMIN_ADMIN_H

#include "tools/cli/core/cli.h"

int cli_snapshot(struct cli *cli, const struct cli_options *options, int n, char **words);
int cli_policy(struct cli *cli, const struct cli_options *options, int n, char **words);

#endif
