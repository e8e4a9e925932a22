/* The subcommands that set up a cluster, change its membership and issue its certificates. */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_SETUP_H
#define HOLDFAST_TOOLS_CLI_SETUP_SETUP_H

#include "tools/cli/core/cli.h"

int cli_cluster_create(struct cli *cli, const struct cli_options *options, int n, char **words);
int cli_cluster_invite(struct cli *cli, const struct cli_options *options, int n, char **words);
int cli_cluster_serve(struct cli *cli, const struct cli_options *options, int n, char **words);
int cli_cluster_join(struct cli *cli, const struct cli_options *options, int n, char **words);
int cli_cluster_take_over(struct cli *cli, const struct cli_options *options, int n, char **words);
int cli_cert(struct cli *cli, const struct cli_options *options, int n, char **words);
int cli_member(struct cli *cli, const struct cli_options *options, int n, char **words);
int cli_leader(struct cli *cli, const struct cli_options *options, int n, char **words);

#endif
