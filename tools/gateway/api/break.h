/* Taking locks away for calls, whatever protocol they speak. */
#ifndef HOLDFAST_TOOLS_GATEWAY_API_BREAK_H
#define HOLDFAST_TOOLS_GATEWAY_API_BREAK_H

#include "tools/gateway/http/request.h"

/* End a hold, or all of a lock, and answer the call as POST /locks/break does.  Whether the caller may has
 * been asked before; the nodes judge the gateway.
 *
 * @token:  of the hold that is meant; 0 = of all who hold the lock.
 * @reason: for the audit; may be empty. */
void break_begin(struct call *call, struct bytes lock_id, uint64_t token, struct bytes reason);

#endif
