/* Forcibly releases locks, for POST /locks/break and for Terraform's force-unlock. */
#ifndef HOLDFAST_TOOLS_GATEWAY_API_BREAK_H
#define HOLDFAST_TOOLS_GATEWAY_API_BREAK_H

#include "tools/gateway/http/request.h"

/* Break one hold or all holds of a lock, and respond as POST /locks/break does.  The caller must
 * have authorized the client; the nodes authorize the gateway.
 *
 * @token: fencing token of the hold, or 0 for all holds.
 * @reason: text for the audit log; may be empty. */
void break_begin(struct http_request *request,
                 struct bytes lock_id,
                 uint64_t token,
                 struct bytes reason,
                 bool now);

#endif
