/* Connect a stream to a TCP address (see raftstore/net/connect.h) or a Unix socket.
 *
 * Call all functions on the event loop's thread. */
#ifndef HOLDFAST_STREAM_DIAL_H
#define HOLDFAST_STREAM_DIAL_H

#include "raftstore/base/address.h"
#include "raftstore/stream/stream.h"

struct dial;

/* Start connecting.
 * @timeout_ms: timeout for each of the host's addresses.
 * @cb: called once from the event loop, with status 0 and a connected stream that it must start and
 * close, or with the last libuv error and NULL.
 * @resend_early: see stream_resend_early().  TCP sets its timer during the handshake, and an idle
 * connection would keep that value.
 * Return: never NULL; valid until `cb` is called or dial_cancel(). */
struct dial *dial_start(struct stream_hub *hub,
                        const struct address *address,
                        unsigned timeout_ms,
                        bool resend_early,
                        void (*cb)(void *arg, int status, struct stream *s),
                        void *arg);

/* Cancel a connection attempt.  Its callback is not called.  NULL is accepted. */
void dial_cancel(struct dial *d);

#endif
