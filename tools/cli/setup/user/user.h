/* The subcommand that manages the users of the gateways. */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_USER_H
#define HOLDFAST_TOOLS_CLI_SETUP_USER_H

#include "tools/cli/core/cli.h"

int cli_user(struct cli *cli, const struct cli_options *options, int n, char **words);

#endif
