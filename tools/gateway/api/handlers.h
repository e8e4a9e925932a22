/* The HTTP request handlers, one per endpoint.  http/request.h describes their contract. */
#ifndef HOLDFAST_TOOLS_GATEWAY_API_HANDLERS_H
#define HOLDFAST_TOOLS_GATEWAY_API_HANDLERS_H

#include "tools/gateway/http/request.h"

void handle_acquire(struct call *request);
void handle_acquire_any(struct call *request);
void handle_release(struct call *request);
void handle_renew(struct call *request);
void handle_break(struct call *request);
void handle_pre_reboot(struct call *request);
void handle_steady_state(struct call *request);
void handle_terraform_lock(struct call *request);
void handle_terraform_unlock(struct call *request);
void handle_show(struct call *request);
void handle_list(struct call *request);
void handle_events(struct call *request);
void handle_health(struct call *request);
void handle_ready(struct call *request);
void handle_metrics(struct call *request);
void handle_openapi(struct call *request);
void handle_ui(struct call *request);

#endif
