/* Open a TCP connection to a host, trying its addresses in parallel (Happy Eyeballs).
 *
 * Each address has its own timeout.  If an attempt has not finished after 250 ms, the next one
 * starts (RFC 8305, section 5), so an unreachable IPv6 address does not block IPv4.  The caller
 * gets the first established connection and can request the next one if the peer is not the
 * expected program.
 *
 * Name resolution has only the system resolver's timeout (resolver.h).  Call all functions on the
 * event loop's thread. */
#ifndef HOLDFAST_NET_CONNECT_H
#define HOLDFAST_NET_CONNECT_H

#include "raftstore/base/address.h"

#include <uv.h>

struct connector;

/* Start connecting.
 * @address: host and port, not a Unix socket.  It is copied.
 * @timeout_ms: timeout for each address.
 * @prepare: sets options on each socket before it connects; may be NULL.
 * @cb: called from the event loop, never from within these functions.  It gets status 0 and a
 * connected socket that it owns, for uv_tcp_open(); or, when no address is left, the last libuv
 * error and -1.
 * Return: never NULL; valid until connector_close(). */
struct connector *connector_start(uv_loop_t *loop,
                                  const struct address *address,
                                  unsigned timeout_ms,
                                  void (*prepare)(int fd),
                                  void (*cb)(void *arg, int status, int fd),
                                  void *arg);

/* Return true while the host name is being resolved. */
bool connector_is_resolving(const struct connector *r);

/* Return true if an address is left to try. */
bool connector_has_next(const struct connector *r);

/* Reject the connection that the callback received, and try the remaining addresses.
 * @status: the reason, as a libuv error. */
void connector_next(struct connector *r, int status);

/* Cancel all attempts and free the connector.  The callback is not called again.  NULL is accepted.
 */
void connector_close(struct connector *r);

#endif
