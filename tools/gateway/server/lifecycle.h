/* The gateway's beginning and end, and what SIGHUP asks of it. */
#ifndef HOLDFAST_TOOLS_GATEWAY_SERVER_LIFECYCLE_H
#define HOLDFAST_TOOLS_GATEWAY_SERVER_LIFECYCLE_H

#include "tools/gateway/core/gateway.h"

/* Start serving on the loop.
 *
 * @gw: zeroed but for loop, options, on_stopped and arg; all must live until on_stopped().
 * @ret_message: owned; set on failure: what went wrong.
 * Return: 0; negative errno, and gateway_stop() cleans up all the same. */
int gateway_start(struct gateway *gw, char **ret_message);

/* Accept nothing more, finish what was accepted (what waits for a lock is answered with 503), give
 * back what nobody wants any more, then close everything. */
void gateway_stop(struct gateway *gw);

/* Read what can be read again: certificates, keys, policy; and open the audit file again.  What is
 * bad is logged, and the old one stays. */
void gateway_reload(struct gateway *gw);

#endif
