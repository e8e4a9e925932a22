/* From a request's method and path to the handler of its kind, past the guard (tools/gateway/http/auth.h). */
#ifndef HOLDFAST_TOOLS_GATEWAY_SERVER_ROUTER_H
#define HOLDFAST_TOOLS_GATEWAY_SERVER_ROUTER_H

#include "tools/gateway/http/request.h"

/* The head came: finds the call's kind.  An answer may be there already (404, 405, 401, ...).
 *
 * @malformed: NULL, or what is wrong with it: then that is the answer, and the connection's last.
 */
void router_head(struct call *call, const char *method, const char *malformed);

/* The request is complete, and there is no answer yet: run its handler. */
void router_run(struct call *call);

#endif
