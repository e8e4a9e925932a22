/* Create listening TCP or Unix sockets for an address.
 *
 * All addresses of a host name are bound, up to BIND_SOCKETS_MAX.  Name resolution blocks, so use
 * this only at startup. */
#ifndef HOLDFAST_STREAM_BIND_H
#define HOLDFAST_STREAM_BIND_H

#include "raftstore/base/address.h"

#include <uv.h>

#define BIND_SOCKETS_MAX 4

struct bind_set {
    union {
        uv_handle_t handle;
        uv_stream_t stream;
        uv_tcp_t tcp;
        uv_pipe_t pipe;
    } sockets[BIND_SOCKETS_MAX];
    unsigned n_sockets;
    unsigned n_open;
    char unix_path[ADDRESS_HOST_BYTES_MAX + 1]; /* Socket file to unlink on close; "" = none. */
    void (*closed)(void *arg);
    void *arg;
};

/* Listen on an address.  `set` must be zeroed.  Each socket's handle.data is set to `arg`.
 * @insecure: allow addresses other than loopback.
 * @on_connection: libuv's callback; accept with uv_accept(server, ...).
 * @ret_message: on failure, an error message that the caller must free.
 * Return: 0, or a negative errno such as -EPERM (not loopback) or -EADDRINUSE.  Call bind_close()
 * after a failure too. */
int bind_listen(struct bind_set *set,
                uv_loop_t *loop,
                const struct address *address,
                bool insecure,
                uv_connection_cb on_connection,
                void *arg,
                char **ret_message);

/* Return the first socket's port, which is useful after listening on port 0. */
uint16_t bind_port(const struct bind_set *set);

/* Close all sockets.  `closed` is called from the event loop, or immediately if none is open. */
void bind_close(struct bind_set *set, void (*closed)(void *arg), void *arg);

#endif
