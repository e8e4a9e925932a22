/* A TCP connection to one of the addresses that a host has.
 *
 * Each address has a time-out of its own.  While one is silent, the next is tried beside it, a
 * quarter of a second later (RFC 8305, 5): an IPv6 address whose packets are lost does not keep
 * anybody from the IPv4 address.  The first connection that stands is given out.  Its owner finds
 * out whether the right program answers there, and asks for the next one if not.
 *
 * Resolving has no time-out but the resolver's own (resolver.h).  On the loop's thread. */
#ifndef HOLDFAST_NET_CONNECT_H
#define HOLDFAST_NET_CONNECT_H

#include "raftstore/base/address.h"

#include <stdbool.h>
#include <uv.h>

struct reach;

/* Start.
 *
 * @address: host and port; no Unix socket.  Copied.
 * @timeout_ms: for each address.
 * @cb: called from the loop, never from inside a function below: with status 0 and a connected
 *      socket, the callee's, for uv_tcp_open(); or with the libuv error of the last address that
 *      failed, and -1, when there is no other.
 * Return: never NULL; valid until reach_close(). */
struct reach *reach_start(uv_loop_t *loop,
                          const struct address *address,
                          unsigned timeout_ms,
                          void (*cb)(void *arg, int status, int fd),
                          void *arg);

/* Has no address been found yet? */
bool reach_is_resolving(const struct reach *r);

/* Is there an address that has not failed, beside the one that was given out? */
bool reach_has_next(const struct reach *r);

/* The one that was given out is no good: cb will be called for the next one.
 *
 * @status: why, a libuv error. */
void reach_next(struct reach *r, int status);

/* Be done with it, after cb or before; cb is not called any more. NULL is accepted. */
void reach_close(struct reach *r);

#endif
