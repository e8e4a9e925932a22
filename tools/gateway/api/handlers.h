/* The HTTP request handlers, one per endpoint.  http/request.h describes their contract. */
#ifndef HOLDFAST_TOOLS_GATEWAY_API_HANDLERS_H
#define HOLDFAST_TOOLS_GATEWAY_API_HANDLERS_H

#include "tools/gateway/http/request.h"

void handle_acquire(struct call *call);
void handle_acquire_any(struct call *call);
void handle_release(struct call *call);
void handle_renew(struct call *call);
void handle_break(struct call *call);
void handle_pre_reboot(struct call *call);
void handle_steady_state(struct call *call);
void handle_state_lock(struct call *call);
void handle_state_unlock(struct call *call);
void handle_show(struct call *call);
void handle_list(struct call *call);
void handle_events(struct call *call);
void handle_health(struct call *call);
void handle_ready(struct call *call);
void handle_metrics(struct call *call);
void handle_openapi(struct call *call);
void handle_ui(struct call *call);

#endif
