#include "tools/bench/peers_load/grpc.h"

#include "tools/bench/peers_load/load.h"

#include <arpa/inet.h>
#include <errno.h>
#include <nghttp2/nghttp2.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define PREFIX_BYTES  5u /* Compression flag and message length. */
#define MESSAGE_BYTES 4096u

struct grpc {
    int fd;
    nghttp2_session *http;
    const char *address;
    uint8_t request[MESSAGE_BYTES];
    size_t n_request;
    size_t n_sent;
    uint8_t reply[MESSAGE_BYTES];
    size_t n_reply;
    int status;  /* 0 if grpc-status is OK, 1 if not; -1 = not received. */
    bool closed; /* The call's stream has ended. */
};

static ssize_t on_request_read(nghttp2_session *http,
                               int32_t stream,
                               uint8_t *out,
                               size_t size,
                               uint32_t *flags,
                               nghttp2_data_source *source,
                               void *arg)
{
    struct grpc *g = arg;
    size_t n = g->n_request - g->n_sent;

    (void)http;
    (void)stream;
    (void)source;
    if (n > size)
        n = size;
    memcpy(out, g->request + g->n_sent, n);
    g->n_sent += n;
    if (g->n_sent == g->n_request)
        *flags |= NGHTTP2_DATA_FLAG_EOF;
    return (ssize_t)n;
}

static int on_data(nghttp2_session *http,
                   uint8_t flags,
                   int32_t stream,
                   const uint8_t *data,
                   size_t size,
                   void *arg)
{
    struct grpc *g = arg;

    (void)http;
    (void)flags;
    (void)stream;
    if (size > sizeof g->reply - g->n_reply)
        return NGHTTP2_ERR_CALLBACK_FAILURE;
    memcpy(g->reply + g->n_reply, data, size);
    g->n_reply += size;
    return 0;
}

static int on_header(nghttp2_session *http,
                     const nghttp2_frame *frame,
                     const uint8_t *name,
                     size_t n_name,
                     const uint8_t *value,
                     size_t n_value,
                     uint8_t flags,
                     void *arg)
{
    struct grpc *g = arg;

    (void)http;
    (void)frame;
    (void)flags;
    if (n_name == strlen("grpc-status") && memcmp(name, "grpc-status", n_name) == 0)
        g->status = n_value == 1 && value[0] == '0' ? 0 : 1;
    return 0;
}

static int on_stream_closed(nghttp2_session *http, int32_t stream, uint32_t error, void *arg)
{
    struct grpc *g = arg;

    (void)http;
    (void)stream;
    (void)error; /* A stream error shows as a missing status. */
    g->closed = true;
    return 0;
}

/* Send all pending output in one write, so that a request takes one packet. */
static int flush(struct grpc *g)
{
    uint8_t out[2 * MESSAGE_BYTES];
    size_t n = 0;
    const uint8_t *data;
    ssize_t size;

    while ((size = nghttp2_session_mem_send(g->http, &data)) > 0) {
        if ((size_t)size > sizeof out - n)
            return -EMSGSIZE;
        memcpy(out + n, data, (size_t)size);
        n += (size_t)size;
    }
    if (size < 0)
        return -EPROTO;
    for (size_t sent = 0; sent < n;) {
        ssize_t r = send(g->fd, out + sent, n - sent, MSG_NOSIGNAL);
        if (r < 0)
            return -errno;
        sent += (size_t)r;
    }
    return 0;
}

static int receive(struct grpc *g)
{
    uint8_t in[2 * MESSAGE_BYTES];
    ssize_t n = recv(g->fd, in, sizeof in, 0);

    if (n <= 0)
        return n == 0 ? -ECONNRESET : errno == EAGAIN ? -ETIMEDOUT : -errno;
    return nghttp2_session_mem_recv(g->http, in, (size_t)n) == n ? 0 : -EPROTO;
}

static int new_http(struct grpc *g)
{
    nghttp2_session_callbacks *callbacks;

    if (nghttp2_session_callbacks_new(&callbacks) != 0)
        return -ENOMEM;
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_stream_closed);
    int r = nghttp2_session_client_new(&g->http, callbacks, g);
    nghttp2_session_callbacks_del(callbacks);
    return r == 0 && nghttp2_submit_settings(g->http, NGHTTP2_FLAG_NONE, NULL, 0) == 0 ? 0
                                                                                       : -ENOMEM;
}

int grpc_open(const char *address, unsigned timeout_ms, struct grpc **ret_grpc)
{
    struct grpc *g = calloc(1, sizeof *g);

    if (g == NULL)
        return -ENOMEM;
    g->address = address;
    g->fd = load_connect(address, timeout_ms);
    int r = g->fd < 0 ? g->fd : new_http(g);
    if (r != 0) {
        grpc_close(g);
        return r;
    }
    *ret_grpc = g;
    return 0;
}

void grpc_close(struct grpc *g)
{
    if (g->http != NULL)
        nghttp2_session_del(g->http);
    if (g->fd >= 0)
        (void)close(g->fd);
    free(g);
}

static nghttp2_nv field(const char *name, const char *value)
{
    return (nghttp2_nv){.name = (uint8_t *)name,
                        .value = (uint8_t *)value,
                        .namelen = strlen(name),
                        .valuelen = strlen(value)};
}

static int submit(struct grpc *g, const char *path, const ProtobufCMessage *request)
{
    const nghttp2_data_provider body = {.read_callback = on_request_read};
    const nghttp2_nv fields[] = {
        field(":method", "POST"),
        field(":scheme", "http"),
        field(":path", path),
        field(":authority", g->address),
        field("content-type", "application/grpc"),
        field("te", "trailers"),
    };
    size_t size = protobuf_c_message_get_packed_size(request);

    if (size > sizeof g->request - PREFIX_BYTES)
        return -EMSGSIZE;
    uint32_t length = htonl((uint32_t)size);
    g->request[0] = 0;
    memcpy(g->request + 1, &length, sizeof length);
    (void)protobuf_c_message_pack(request, g->request + PREFIX_BYTES);
    g->n_request = PREFIX_BYTES + size;
    g->n_sent = 0;
    g->n_reply = 0;
    g->status = -1;
    g->closed = false;
    return nghttp2_submit_request(g->http, NULL, fields, sizeof fields / sizeof fields[0], &body,
                                  NULL) > 0
               ? 0
               : -EPROTO;
}

int grpc_call(struct grpc *g,
              const char *path,
              const ProtobufCMessage *request,
              const ProtobufCMessageDescriptor *reply_type,
              ProtobufCMessage **ret_reply)
{
    int r = submit(g, path, request);

    if (r == 0)
        r = flush(g);
    while (r == 0 && !g->closed) {
        r = receive(g);
        /* Acknowledge pings and settings and update the flow-control window. At the end of a call,
         * these frames are sent with the next request instead. */
        if (r == 0 && !g->closed && nghttp2_session_want_write(g->http))
            r = flush(g);
    }
    if (r != 0)
        return r;
    if (g->status != 0 || g->n_reply < PREFIX_BYTES)
        return -EREMOTEIO;
    *ret_reply = protobuf_c_message_unpack(reply_type, NULL, g->n_reply - PREFIX_BYTES,
                                           g->reply + PREFIX_BYTES);
    return *ret_reply != NULL ? 0 : -EBADMSG;
}
