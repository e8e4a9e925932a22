/* Creates join tokens on the host that has the CA, for `cluster create` and `cluster invite`. */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_INVITE_H
#define HOLDFAST_TOOLS_CLI_SETUP_INVITE_H

#include "tools/cli/setup/host/host.h"

#include "raftstore/base/address.h"
#include "raftstore/tls/identity.h"

/* Create a join token, limited by --for and --uses.
 *
 * @https_names: as in struct invitation.
 * @ret: receives its JSON description (holdfast-json(5)), which the caller owns.
 * Return: EXIT_DONE, or another exit code after printing an error. */
int invite_make(const struct cli_setup_options *opt,
                const struct host_node *node,
                enum identity_kind kind,
                const char *https_names,
                json_t **ret);

/* Print the join command to run on the other hosts. */
void invite_print(const json_t *invitation);

/* Start the service that accepts joins.  Without systemd, print how to start it manually. */
int invite_serve(void);

/* Compute the address at which this host accepts joins: the node's client port plus one. */
int invite_address(const struct host_node *node, struct address *ret);

#endif
