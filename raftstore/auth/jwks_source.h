/* The current set of keys, kept fresh on a libuv loop from a file or a URL.
 *
 * All functions run on the loop's thread and none blocks (but jwks_source_open()): fetching runs on
 * libuv's thread pool.  Lines about fetched, changed and failed sets go to the log.
 *
 *   - Each refresh_ms the document is fetched; a good one replaces the set, so that keys which the
 *     server took out stop working: all of them, if it has none left.  What is no key set (an error
 *     page, an answer cut short) changes nothing: the last good set stays.
 *   - A server without keys for us is asked again after refetch_min_ms, then ever later, or when it
 *     wants to be asked: jwks_retry.h.  A file is read again after refetch_min_ms.
 *   - A token by an unknown key may mean that the server has a new one: jwks_source_refetch()
 *     fetches at once, but at most once in refetch_min_ms, so that made-up key ids can't make us
 *     flood the server, and not at all while it is left alone after a failure.
 *   - Fail-closed: a set that could not be confirmed for stale_max_ms is no longer given out. */
#ifndef HOLDFAST_AUTH_JWKS_SOURCE_H
#define HOLDFAST_AUTH_JWKS_SOURCE_H

#include "raftstore/auth/jwks.h"
#include "raftstore/auth/jwks_fetch.h"
#include "raftstore/base/clock.h"

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>
#include <uv.h>

struct jwks_source;

struct jwks_source_config {
    struct jwks_place place; /* Copied. */
    const char *issuer;  /* A URL may have its OpenID configuration, which says where the keys are;
                                NULL = it has the keys themselves.  Copied. */
    uint64_t refresh_ms; /* 0 = 5 min for a URL, 10 s for a file. */
    uint64_t refetch_min_ms; /* 0 = 10 s for a URL, 1 s for a file. */
    uint64_t stale_max_ms;   /* 0 = 24 h. */
    uint64_t timeout_ms;     /* Of one document; 0 = 10 s. */
    const struct clock *clock;
};

/* Somebody who waits for a fetch to end.  Owned by the caller, who fills `fn`. */
struct jwks_waiter {
    void (*fn)(
        struct jwks_waiter *waiter); /* Called once, from the loop: look at the keys again. */
    LIST_ENTRY(jwks_waiter) entry;   /* The source's. */
    bool waits;                      /* The source's: true between refetch and fn. */
};

/* Make a source and fetch once, before it returns: this one call may block, up to twice timeout_ms.
 *
 * Return: 0, *ret_source is the caller's; from a URL also if that first fetch failed (the server
 * may come later: until then there are no keys).  -EINVAL: the location is no good, or the file
 * can't be read or has no proper set; *ret_message (owned by the caller) says so. */
int jwks_source_open(uv_loop_t *loop,
                     const struct jwks_source_config *config,
                     struct jwks_source **ret_source,
                     char **ret_message);

/* End it: waiters are called, a running fetch is cut off.  `closed` is called once, from the loop,
 * when the memory is free. */
void jwks_source_close(struct jwks_source *source, void (*closed)(void *arg), void *arg);

/* The keys now, at least one of them usable.  Don't keep the pointer across a return to the loop.
 *
 * Return: NULL: none could be had, the server has none that can be used, or the last are too old:
 * answer 503. */
const struct jwks *jwks_source_keys(const struct jwks_source *source);

/* Without keys: append why, in a sentence without a full stop and without secrets. */
void jwks_source_explain(const struct jwks_source *source, struct buf *out);

/* Did the last fetch fail, so that there may be keys that are not known? */
bool jwks_source_is_failing(const struct jwks_source *source);

/* In how many seconds the keys are fetched again; at least 1. */
uint64_t jwks_source_next_s(const struct jwks_source *source);

/* Since the last good fetch; if there was none yet, since the first. */
uint64_t jwks_source_age_ns(const struct jwks_source *source);

/* A number that changes with each change of what jwks_source_keys() returns. */
uint64_t jwks_source_generation(const struct jwks_source *source);

/* A token names a key that is not there (JWT_NO_KEY): fetch, if it is time, and wait for it.
 *
 * Return: true: waiter->fn will be called, once; check the token again there, and take its answer
 * for final.  False: the keys are fresh enough, the token is refused. */
bool jwks_source_refetch(struct jwks_source *source, struct jwks_waiter *waiter);

/* Would jwks_source_refetch() fetch, or wait for a fetch that is under way? */
bool jwks_source_may_refetch(const struct jwks_source *source);

/* Stop waiting: fn is not called any more.  Fine if it does not wait. */
void jwks_waiter_cancel(struct jwks_waiter *waiter);

/* Fetch now, whatever the intervals say (SIGHUP). */
void jwks_source_reload(struct jwks_source *source);

#endif
