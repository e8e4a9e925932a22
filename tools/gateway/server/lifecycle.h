/* Starts, reloads (SIGHUP) and stops the gateway. */
#ifndef HOLDFAST_TOOLS_GATEWAY_SERVER_LIFECYCLE_H
#define HOLDFAST_TOOLS_GATEWAY_SERVER_LIFECYCLE_H

#include "tools/gateway/core/gateway.h"

/* Start serving on the loop.
 *
 * @gw: zeroed except for loop, options, on_stopped and arg, which must stay valid until
 * on_stopped().
 * @ret_message: on failure, an error message that the caller frees.
 * Return: 0, or a negative errno.  Call gateway_stop() to clean up in either case. */
int gateway_start(struct gateway *gw, char **ret_message);

/* Shut down gracefully: stop accepting, finish accepted requests (lock waiters get 503), undo
 * abandoned grants, and close everything. */
void gateway_stop(struct gateway *gw);

/* Reload the certificates, keys and policy, and reopen the audit log.  If a file is invalid, log
 * the error and keep the previous version. */
void gateway_reload(struct gateway *gw);

#endif
