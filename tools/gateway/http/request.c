#include "tools/gateway/http/request.h"

#include "raftstore/base/log.h"
#include "tools/gateway/codec/json_write.h"
#include "tools/gateway/http/conn.h"
#include "tools/gateway/http/cors.h"
#include "tools/gateway/http/ratelimit_headers.h"
#include "tools/gateway/http/subject_quota.h"
#include "tools/gateway/http/tracing.h"

#include <assert.h>
#include <stdlib.h>

struct call *call_begin(struct gateway *gw, const char *uri)
{
    struct call *call = xmalloc(sizeof *call);
    *call = (struct call){.gw = gw, .state = CALL_HEAD, .uri = xstrdup(uri)};
    return call;
}

void call_free(struct call *call)
{
    if (call->response != NULL)
        MHD_destroy_response(call->response);
    tracing_gone(call);
    for (unsigned i = 0; i < call->n_headers; i++)
        free(call->headers[i].value);
    buf_deinit(&call->lock_id);
    buf_deinit(&call->body);
    share_give(call->gw, call->share);
    guard_caller_unref(call->caller);
    free(call->uri);
    free(call);
}

void call_body(struct call *call, const void *data, size_t size)
{
    call->body_bytes += size;
    if (call->body_bytes > CALL_BODY_BYTES_MAX)
        call->too_large = true;
    if (call->too_large || call->response != NULL)
        buf_deinit(&call->body);
    else
        buf_add(&call->body, data, size);
}

void call_gone(struct call *call)
{
    if (call->response == NULL && call->state != CALL_GONE && call->mhd != NULL)
        call->gw->metrics->in_flight--;
    call->state = CALL_GONE;
    void (*on_gone)(struct call *) = call->on_gone;
    call->on_gone = NULL;
    if (on_gone != NULL)
        on_gone(call);
}

/* ---- Responses --------------------------------------------------------------------------- */

void call_header(struct call *call, const char *name, const char *format, ...)
{
    assert(call->n_headers < sizeof call->headers / sizeof call->headers[0]);
    struct call_header *h = &call->headers[call->n_headers++];
    va_list args;
    va_start(args, format);
    *h = (struct call_header){name, xvasprintf(format, args)};
    va_end(args);
}

/* Attach the response to the request, and resume the connection if it is suspended so that
 * libmicrohttpd sends it. */
static void answer(struct call *call, unsigned status, const char *type, struct MHD_Response *r)
{
    assert(call->response == NULL && r != NULL);
    struct gateway *gw = call->gw;
    call->status = status;
    call->response = r;
    if (type != NULL)
        (void)MHD_add_response_header(r, "Content-Type", type);
    (void)MHD_add_response_header(r, "Cache-Control", "no-store");
    rate_fields_add(call, r);
    cors_add(call, r);
    for (unsigned i = 0; i < call->n_headers; i++)
        (void)MHD_add_response_header(r, call->headers[i].name, call->headers[i].value);
    tracing_answer(call, status);
    if (gw->draining)
        (void)MHD_add_response_header(r, "Connection", "close");
    gw->metrics->in_flight--;
    metrics_answered(gw->metrics, call->kind, status,
                     clock_boot_ns(clock_system()) - call->boot_ns);
    char id[TRACE_ID_HEX + 1];
    LOG_DEBUG("answered", "call=%s status=%u trace_id=%s", call_kind_name(call->kind), status,
              trace_hex(call->trace.trace_id, TRACE_ID_BYTES, id));
    if (call->state == CALL_PARKED)
        conn_resume(call->conn);
}

static void done(struct call *call)
{
    call->on_gone = NULL;
    call->op = NULL;
}

void call_answer_text(struct call *call, unsigned status, const char *type, struct buf *text)
{
    struct buf taken = *text;
    *text = BUF_INIT;
    done(call);
    answer(call, status, type,
           MHD_create_response_from_buffer(taken.size, taken.data, MHD_RESPMEM_MUST_FREE));
}

void call_answer_json(struct call *call, unsigned status, struct buf *object)
{
    json_close(object, '}');
    call_answer_text(call, status, "application/json", object);
}

void call_answer_empty(struct call *call, unsigned status)
{
    done(call);
    answer(call, status, NULL, MHD_create_response_from_buffer(0, "", MHD_RESPMEM_PERSISTENT));
}

void call_answer_static(struct call *call, const char *type, struct bytes text)
{
    done(call);
    answer(call, 200, type,
           MHD_create_response_from_buffer(text.size, (void *)(uintptr_t)text.data,
                                           MHD_RESPMEM_PERSISTENT));
}

void call_answer_stream(struct call *call,
                        const char *type,
                        MHD_ContentReaderCallback reader,
                        void *arg,
                        MHD_ContentReaderFreeCallback end)
{
    answer(call, 200, type,
           MHD_create_response_from_callback(MHD_SIZE_UNKNOWN, 4096, reader, arg, end));
}
