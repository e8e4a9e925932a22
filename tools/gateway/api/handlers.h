/* The HTTP request handlers, one per endpoint.  http/request.h describes their contract. */
#ifndef HOLDFAST_TOOLS_GATEWAY_API_HANDLERS_H
#define HOLDFAST_TOOLS_GATEWAY_API_HANDLERS_H

#include "tools/gateway/http/request.h"

void handle_acquire(struct http_request *request);
void handle_acquire_any(struct http_request *request);
void handle_acquire_all(struct http_request *request);
void handle_release(struct http_request *request);
void handle_renew(struct http_request *request);
void handle_wait(struct http_request *request);
void handle_break(struct http_request *request);
void handle_pre_reboot(struct http_request *request);
void handle_steady_state(struct http_request *request);
void handle_terraform_lock(struct http_request *request);
void handle_terraform_unlock(struct http_request *request);
void handle_show(struct http_request *request);
void handle_history(struct http_request *request);
/* Close the connection for the history, after all requests have ended. */
void history_queue_close(struct gateway *gw);
void handle_list(struct http_request *request);
void handle_events(struct http_request *request);
void handle_health(struct http_request *request);
void handle_ready(struct http_request *request);
void handle_metrics(struct http_request *request);
void handle_openapi(struct http_request *request);
void handle_ui(struct http_request *request);

#endif
