/* Inviting machines, on a node that has the authority: for `cluster create` and `cluster invite`. */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_INVITE_H
#define HOLDFAST_TOOLS_CLI_SETUP_INVITE_H

#include "tools/cli/setup/host.h"

#include "raftstore/base/address.h"
#include "raftstore/tls/identity.h"

/* Make a join word for nodes or mounts, by the options --for and --uses.
 *
 * @ret: what it is, as JSON (holdfast-json(5)); the caller's.
 * Return: EXIT_DONE; else a sentence is printed. */
int invite_make(const struct cli *cli,
                const struct machine_node *node,
                enum identity_kind kind,
                json_t **ret);

/* Say what is to be typed on the other machines. */
void invite_print(const json_t *invitation);

/* Have joins answered while there are invitations: by the service, or the user is told what to type. */
int invite_serve(void);

/* Where this node answers them. */
int invite_address(const struct machine_node *node, struct address *ret);

#endif
