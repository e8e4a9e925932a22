/* Responds to one request of the join server.  The client is not authenticated. */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_JOIN_REQUEST_H
#define HOLDFAST_TOOLS_CLI_SETUP_JOIN_REQUEST_H

#include "tools/cli/setup/join/admission.h"

/* Admit a new host, or renew the certificates of a host that has joined before.  The caller frees
 * the response and both strings.
 *
 * @ret_log: receives key=value pairs that describe the outcome.
 * @ret_new_node: receives the client address of an admitted node, or NULL. */
json_t *join_request_respond(const struct admission *a,
                             struct bytes request,
                             char **ret_log,
                             char **ret_new_node);

#endif
