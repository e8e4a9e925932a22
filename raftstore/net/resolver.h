/* The addresses that hosts have, for who must not wait for a name server.
 *
 * Each question goes to the resolver anew, on a thread of its own, since nothing can stop a
 * getaddrinfo() that runs: one that hangs holds up no pool of threads, and no process at its end.
 * Who asks for a name that is being asked for already gets that answer, too.  The last good answer
 * is kept.  It is given when the resolver fails, or is silent for a moment: one dead name server
 * costs five seconds (resolv.conf(5)), and locks don't last for several of these.
 *
 * The memory is that of the process.  names_ask() and names_leave(): on the loop's thread; the
 * others on any. */
#ifndef HOLDFAST_NET_RESOLVER_H
#define HOLDFAST_NET_RESOLVER_H

#include <netinet/in.h>
#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#define NAMES_ADDRESSES_MAX 8u /* Of one name; further ones are not looked at. */

union names_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

struct names_answer {
    union names_address list[NAMES_ADDRESSES_MAX]; /* In the resolver's order; without a port. */
    unsigned n;
};

struct names_query;

/* Is `host` no name but an IPv4 or IPv6 address?  Then *ret is the answer. */
bool names_literal(const char *host, struct names_answer *ret);

/* Ask for a name's addresses.
 *
 * @cb: called once, from the loop: 0 and at least one address; or a libuv error, and NULL.  The
 *      query is over then.
 * Return: never NULL; valid until cb is called or names_leave(). */
struct names_query *names_ask(uv_loop_t *loop,
                              const char *host,
                              void (*cb)(void *arg, int status, const struct names_answer *answer),
                              void *arg);

/* The answer is wanted no more; cb is not called. NULL is accepted. */
void names_leave(struct names_query *q);

/* Have the addresses at hand for later: ask, unless that was done just now.  Nobody is told. */
void names_foresee(const char *host);

/* What is wrong, for people: uv_strerror() says "temporary failure" of a name server. */
const char *names_error_text(int status);

/* For tests: who is asked in the place of getaddrinfo(), on a thread.  It returns 0 or a libuv
 * error.  NULL = getaddrinfo() again. */
typedef int (*names_resolver)(const char *host, struct names_answer *ret);
void names_set_resolver(names_resolver resolver);

#endif
