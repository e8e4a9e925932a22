/* The `top` subcommand. */
#ifndef HOLDFAST_TOOLS_CLI_TOP_TOP_H
#define HOLDFAST_TOOLS_CLI_TOP_TOP_H

#include "tools/cli/core/cli.h"

int cli_top(struct cli *cli, const struct cli_options *options, int n, char **words);

#endif
