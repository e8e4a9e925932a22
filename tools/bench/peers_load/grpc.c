#include "tools/bench/peers_load/grpc.h"

#include "tools/bench/peers_load/fibers.h"
#include "tools/bench/peers_load/load.h"

#include <arpa/inet.h>
#include <errno.h>
#include <nghttp2/nghttp2.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define PREFIX_BYTES  5u /* Compression flag and message length. */
#define MESSAGE_BYTES 1024u
#define BATCH_BYTES   32768u /* Holds a request or response of each of 64 clients. */

struct grpc {
    int fd;
    nghttp2_session *http;
    const char *address;
    unsigned timeout_ms;
    bool shared;
};

/* A call in flight; the user data of its stream. */
struct grpc_stream {
    uint8_t request[MESSAGE_BYTES];
    size_t n_request;
    size_t n_sent;
    uint8_t reply[MESSAGE_BYTES];
    size_t n_reply;
    bool ok; /* The server has sent grpc-status OK. */
    bool closed;
};

static ssize_t on_request_read(nghttp2_session *http,
                               int32_t stream,
                               uint8_t *out,
                               size_t size,
                               uint32_t *flags,
                               nghttp2_data_source *source,
                               void *arg)
{
    struct grpc_stream *call = source->ptr;
    size_t n = call->n_request - call->n_sent;

    (void)http;
    (void)stream;
    (void)arg;
    if (n > size)
        n = size;
    memcpy(out, call->request + call->n_sent, n);
    call->n_sent += n;
    if (call->n_sent == call->n_request)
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
    struct grpc_stream *call = nghttp2_session_get_stream_user_data(http, stream);

    (void)flags;
    (void)arg;
    if (call == NULL || size > sizeof call->reply - call->n_reply)
        return NGHTTP2_ERR_CALLBACK_FAILURE;
    memcpy(call->reply + call->n_reply, data, size);
    call->n_reply += size;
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
    struct grpc_stream *call = nghttp2_session_get_stream_user_data(http, frame->hd.stream_id);

    (void)flags;
    (void)arg;
    if (call != NULL && n_name == strlen("grpc-status") && memcmp(name, "grpc-status", n_name) == 0)
        call->ok = n_value == 1 && value[0] == '0';
    return 0;
}

static int on_stream_closed(nghttp2_session *http, int32_t stream, uint32_t error, void *arg)
{
    struct grpc_stream *call = nghttp2_session_get_stream_user_data(http, stream);

    (void)error; /* A stream error shows as a missing status. */
    (void)arg;
    if (call != NULL)
        call->closed = true;
    return 0;
}

static int send_all(int fd, const uint8_t *data, size_t size)
{
    for (size_t sent = 0; sent < size;) {
        ssize_t r = send(fd, data + sent, size - sent, MSG_NOSIGNAL);
        if (r < 0)
            return -errno;
        sent += (size_t)r;
    }
    return 0;
}

/* Send the pending output in as few writes as possible, so that concurrent requests share a packet. */
static int flush(struct grpc *g)
{
    uint8_t out[BATCH_BYTES];
    size_t n = 0;
    const uint8_t *data;
    ssize_t size;

    while ((size = nghttp2_session_mem_send(g->http, &data)) > 0) {
        if ((size_t)size > sizeof out)
            return -EMSGSIZE;
        if ((size_t)size > sizeof out - n) {
            int r = send_all(g->fd, out, n);
            if (r != 0)
                return r;
            n = 0;
        }
        memcpy(out + n, data, (size_t)size);
        n += (size_t)size;
    }
    return size < 0 ? -EPROTO : send_all(g->fd, out, n);
}

static int receive(struct grpc *g)
{
    uint8_t in[BATCH_BYTES];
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
    int r = nghttp2_session_client_new(&g->http, callbacks, NULL);
    nghttp2_session_callbacks_del(callbacks);
    return r == 0 && nghttp2_submit_settings(g->http, NGHTTP2_FLAG_NONE, NULL, 0) == 0 ? 0
                                                                                       : -ENOMEM;
}

int grpc_open(const char *address, unsigned timeout_ms, bool shared, struct grpc **ret_grpc)
{
    struct grpc *g = calloc(1, sizeof *g);

    if (g == NULL)
        return -ENOMEM;
    g->address = address;
    g->timeout_ms = timeout_ms;
    g->shared = shared;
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

static int
submit(struct grpc *g, struct grpc_stream *call, const char *path, const ProtobufCMessage *request)
{
    const nghttp2_data_provider body = {.source.ptr = call, .read_callback = on_request_read};
    const nghttp2_nv fields[] = {
        field(":method", "POST"),
        field(":scheme", "http"),
        field(":path", path),
        field(":authority", g->address),
        field("content-type", "application/grpc"),
        field("te", "trailers"),
    };
    size_t size = protobuf_c_message_get_packed_size(request);

    if (size > sizeof call->request - PREFIX_BYTES)
        return -EMSGSIZE;
    uint32_t length = htonl((uint32_t)size);
    memcpy(call->request + 1, &length, sizeof length);
    (void)protobuf_c_message_pack(request, call->request + PREFIX_BYTES);
    call->n_request = PREFIX_BYTES + size;
    return nghttp2_submit_request(g->http, NULL, fields, sizeof fields / sizeof fields[0], &body,
                                  call) > 0
               ? 0
               : -EPROTO;
}

/* Perform the I/O of the only call on a connection that is not shared. */
static int complete(struct grpc *g, const struct grpc_stream *call)
{
    int r = flush(g);

    while (r == 0 && !call->closed) {
        r = receive(g);
        /* Acknowledge pings and settings and update the flow-control window. At the end of a call,
         * these frames are sent with the next request instead. */
        if (r == 0 && !call->closed && nghttp2_session_want_write(g->http))
            r = flush(g);
    }
    return r;
}

int grpc_call(struct grpc *g,
              const char *path,
              const ProtobufCMessage *request,
              const ProtobufCMessageDescriptor *reply_type,
              ProtobufCMessage **ret_reply)
{
    struct grpc_stream call = {0};
    int r = submit(g, &call, path, request);

    if (r == 0)
        r = g->shared ? fibers_wait(&call.closed) : complete(g, &call);
    if (r != 0)
        return r;
    if (!call.ok || call.n_reply < PREFIX_BYTES)
        return -EREMOTEIO;
    *ret_reply = protobuf_c_message_unpack(reply_type, NULL, call.n_reply - PREFIX_BYTES,
                                           call.reply + PREFIX_BYTES);
    return *ret_reply != NULL ? 0 : -EBADMSG;
}

int grpc_exchange(struct grpc *const *connections, unsigned n)
{
    struct pollfd fds[LOAD_TARGETS_MAX];
    int timeout_ms = 0;
    int r = 0;

    for (unsigned i = 0; i < n && r == 0; i++) {
        struct grpc *g = connections[i];
        fds[i] = (struct pollfd){.fd = g != NULL ? g->fd : -1, .events = POLLIN};
        if (g != NULL) {
            timeout_ms = (int)g->timeout_ms;
            r = flush(g);
        }
    }
    if (r != 0)
        return r;
    int n_ready = poll(fds, n, timeout_ms);
    if (n_ready <= 0)
        return n_ready == 0 ? -ETIMEDOUT : -errno;
    for (unsigned i = 0; i < n && r == 0; i++)
        if (connections[i] != NULL && fds[i].revents != 0)
            r = receive(connections[i]);
    return r;
}
