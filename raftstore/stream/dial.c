#include "raftstore/stream/dial.h"

#include "raftstore/net/connect.h"

#include <stdlib.h>
#include <unistd.h>

struct dial {
    uv_connect_t connect; /* Used only for a Unix socket. */
    uv_timer_t timer;     /* Defers the Unix socket connect to the event loop. */
    struct stream_hub *hub;
    struct address address;
    struct connector *reach; /* NULL for a Unix socket. */
    struct stream *stream;   /* Unix stream that is connecting, or NULL. */
    bool connecting;         /* The `connect` request is in flight. */
    /* The attempt has finished; the struct is freed after libuv's last callback. */
    bool over;
    bool timer_closed;
    void (*cb)(void *arg, int status, struct stream *s);
    void *arg;
};

static void dial_unref(struct dial *d)
{
    if (d->over && !d->connecting && d->timer_closed)
        free(d);
}

static void timer_closed(uv_handle_t *handle)
{
    struct dial *d = handle->data;
    d->timer_closed = true;
    dial_unref(d);
}

static void dial_over(struct dial *d)
{
    d->over = true;
    stream_close(d->stream);
    d->stream = NULL;
    connector_close(d->reach);
    uv_close((uv_handle_t *)&d->timer, timer_closed);
}

static void dial_report(struct dial *d, int status, struct stream *s)
{
    dial_over(d);
    d->cb(d->arg, status, s);
}

/* ---- TCP ------------------------------------------------------------------------------- */

static void on_tcp_connected(void *arg, int status, int fd)
{
    struct dial *d = arg;
    struct stream *s = NULL;
    if (status == 0) {
        s = stream_new(d->hub, false, TLS_CLIENT);
        status = uv_tcp_open((uv_tcp_t *)stream_handle(s), fd);
        if (status < 0) {
            (void)close(fd);
            stream_close(s);
            s = NULL;
        }
    }
    dial_report(d, status, s);
}

/* ---- Unix sockets ---------------------------------------------------------------------- */

static void connected(uv_connect_t *req, int status)
{
    struct dial *d = req->data;
    struct stream *s = d->stream;
    d->connecting = false;
    if (d->over) {
        dial_unref(d);
        return;
    }
    d->stream = NULL;
    if (status < 0) {
        stream_close(s);
        s = NULL;
    }
    dial_report(d, status, s);
}

static void dial_unix(uv_timer_t *timer)
{
    struct dial *d = timer->data;
    d->stream = stream_new(d->hub, true, TLS_CLIENT);
    d->connect.data = d;
    d->connecting = true;
    uv_pipe_connect(&d->connect, (uv_pipe_t *)stream_handle(d->stream), d->address.host, connected);
}

struct dial *dial_start(struct stream_hub *hub,
                        const struct address *address,
                        unsigned timeout_ms,
                        bool resend_early,
                        void (*cb)(void *arg, int status, struct stream *s),
                        void *arg)
{
    struct dial *d = xcalloc(1, sizeof *d);
    d->hub = hub;
    d->address = *address;
    d->cb = cb;
    d->arg = arg;
    (void)uv_timer_init(hub->loop, &d->timer); /* Cannot fail. */
    d->timer.data = d;
    if (address->is_unix)
        (void)uv_timer_start(&d->timer, dial_unix, 0, 0);
    else
        d->reach =
            connector_start(hub->loop, address, timeout_ms,
                            resend_early ? stream_socket_resend_early : NULL, on_tcp_connected, d);
    return d;
}

void dial_cancel(struct dial *d)
{
    if (d != NULL)
        dial_over(d);
}
