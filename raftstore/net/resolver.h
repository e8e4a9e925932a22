/* Asynchronous DNS resolution with a fallback cache.
 *
 * Each lookup runs on its own detached thread, because getaddrinfo() cannot be canceled: a hung
 * call then blocks neither a thread pool nor process exit.  Concurrent queries for one name share a
 * lookup.  The last successful result is cached, and is used if a lookup fails or is slow.  One
 * dead DNS server costs five seconds (resolv.conf(5)), and a few such delays would let locks
 * expire.
 *
 * The cache is process-wide.  Call resolver_lookup() and resolver_cancel() on the event loop's
 * thread; the other functions are thread-safe. */
#ifndef HOLDFAST_NET_RESOLVER_H
#define HOLDFAST_NET_RESOLVER_H

#include <netinet/in.h>
#include <stdint.h>
#include <uv.h>

#define RESOLVER_ADDRESSES_MAX 8u /* Addresses kept per name; further ones are ignored. */

union resolver_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

struct resolver_result {
    union resolver_address
        list[RESOLVER_ADDRESSES_MAX]; /* In the resolver's order; without a port. */
    unsigned n;
};

struct resolver_query;

/* Parse `host` as an IPv4 or IPv6 literal into *ret.  Return: false if it is not one. */
bool resolver_parse_literal(const char *host, struct resolver_result *ret);

/* Start resolving a host name.
 * @cb: called once from the event loop, with 0 and at least one address, or with a libuv error and
 * NULL.
 * Return: never NULL; valid until `cb` is called or resolver_cancel(). */
struct resolver_query *
resolver_lookup(uv_loop_t *loop,
                const char *host,
                void (*cb)(void *arg, int status, const struct resolver_result *result),
                void *arg);

/* Cancel a query.  Its callback is not called.  NULL is accepted. */
void resolver_cancel(struct resolver_query *q);

/* Resolve a name in the background to fill the cache, unless a lookup finished recently. */
void resolver_prefetch(const char *host);

/* Describe a DNS or connection error for users.  uv_strerror() says only "temporary failure" when
 * DNS is down. */
const char *resolver_error_text(int status);

/* Test hook that replaces getaddrinfo().  It runs on a lookup thread and returns 0 or a libuv
 * error.  NULL restores getaddrinfo(). */
typedef int (*resolver_backend)(const char *host, struct resolver_result *ret);
void resolver_set_backend(resolver_backend resolver);

#endif
