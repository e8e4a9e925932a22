/* Keeps one connection to the leader ready for the next client of the socket, which then waits for
 * neither the TCP nor the TLS handshake.
 *
 * Only a client causes a new spare connection.  A mount without such clients thus costs the leader
 * nothing, and a failover starts no handshakes. */
#include "fs/calls/proxy/proxy_internal.h"

#include "raftstore/wire/frame.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <stdlib.h>

/* A node sends a frame before the client's hello only to refuse the connection. */
static int on_frame(void *arg, struct bytes body)
{
    (void)arg;
    (void)body;
    return -EPROTO;
}

static void on_ended(void *arg, int status)
{
    struct proxy_spare *spare = arg;
    (void)status;
    spare->stream = NULL;
}

static void on_dialed(void *arg, int status, struct stream *s)
{
    static const struct stream_ops ops = {.frame = on_frame, .ended = on_ended};
    struct proxy_spare *spare = arg;
    spare->dial = NULL;
    if (status < 0 ||
        stream_start(s, &ops, spare, FRAME_NODE_BYTES_MAX, PROXY_USER_TIMEOUT_MS) < 0) {
        stream_close(s);
        return;
    }
    Hf__ClientHello hello = HF__CLIENT_HELLO__INIT;
    Hf__ClientFrame frame = HF__CLIENT_FRAME__INIT;
    hello.is_spare = true; /* It has no version, so a node that ignores this flag refuses it. */
    hello.host = spare->host;
    frame.body_case = HF__CLIENT_FRAME__BODY_HELLO;
    frame.hello = &hello;
    pack_add_frame(stream_out(s), &frame.base);
    spare->stream = s;
}

static bool connects(const struct proxy_spare *spare, const char *host, const char *address)
{
    return spare->host != NULL && strcmp(spare->host, host) == 0 &&
           strcmp(spare->address, address) == 0;
}

void proxy_spare_prepare(struct proxy *r, const char *host, const char *address)
{
    struct proxy_spare *spare = &r->spare;
    struct address a;
    if ((spare->dial != NULL || spare->stream != NULL) && connects(spare, host, address))
        return;
    proxy_spare_close(r);
    if (address_parse(address, &a) < 0 || a.is_unix)
        return;
    (void)snprintf(spare->address, sizeof spare->address, "%s", address);
    spare->host = xstrdup(host);
    spare->dial = dial_start(&r->hub, &a, PROXY_DIAL_MS, false, on_dialed, spare);
}

struct stream *proxy_spare_take(struct proxy *r, const char *host, const char *address)
{
    struct stream *s = connects(&r->spare, host, address) ? r->spare.stream : NULL;
    if (s != NULL)
        r->spare.stream = NULL;
    return s;
}

void proxy_spare_close(struct proxy *r)
{
    dial_cancel(r->spare.dial);
    stream_close(r->spare.stream);
    free(r->spare.host);
    r->spare = (struct proxy_spare){0};
}
