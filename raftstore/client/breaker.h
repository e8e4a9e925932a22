/* A circuit breaker that decides when a client may try to reach a node.
 *
 *     CLOSED    -> OPEN       failures_max consecutive failures, or breaker_trip()
 *     OPEN      -> HALF_OPEN  an attempt begins, normally after the backoff
 *     HALF_OPEN -> OPEN       the attempt fails or is abandoned
 *     any       -> CLOSED     the node responds
 *
 * A closed breaker allows attempts after a short backoff that doubles with each consecutive
 * failure. An open breaker has a longer backoff that doubles each time it reopens. A half-open
 * breaker has one attempt in flight and allows no other. Half of each backoff is random, to spread
 * out clients. A caller with no alternative may cap the backoff (`pause_max_ns`), so that a breaker
 * never prevents all attempts. The states follow M. Nygard, "Release It!", 2007; the delays follow
 * gRPC's connection backoff.
 *
 * Pure: no clock, randomness or allocation. Times are nanoseconds of one monotonic clock. */
#ifndef HOLDFAST_CLIENT_BREAKER_H
#define HOLDFAST_CLIENT_BREAKER_H

#include <stddef.h>
#include <stdint.h>

enum breaker_state {
    BREAKER_CLOSED, /* Initial state (all zero). */
    BREAKER_OPEN,
    BREAKER_HALF_OPEN,
    BREAKER_STATES,
};
extern const char *const breaker_state_names[BREAKER_STATES]; /* "closed", ... */

struct breaker_rule {
    unsigned failures_max; /* Consecutive failures that open the breaker. */
    uint64_t retry_ns;     /* Backoff after the first failure, while the breaker is still closed. */
    uint64_t open_ns;      /* Backoff on opening; doubles with each reopening. */
    uint64_t open_max_ns;  /* Upper bound of the backoff while the breaker is open. */
};

struct breaker {
    enum breaker_state state;
    unsigned failures; /* Consecutive failures. */
    unsigned n_again;  /* Times opened since the breaker was last closed. */
    uint64_t since_ns; /* Time of the last failure. */
    uint64_t until_ns; /* End of the current backoff. */
    uint64_t n_opened; /* Total transitions to BREAKER_OPEN. */
};

/* Return true if an attempt may begin now. Always false while half-open.
 * @pause_max_ns: the longest backoff that the caller accepts; UINT64_MAX = any. */
bool breaker_allows(const struct breaker *b, uint64_t now_ns, uint64_t pause_max_ns);

/* Return the earliest time for the next attempt; UINT64_MAX if one is in flight. */
uint64_t breaker_due_ns(const struct breaker *b, uint64_t pause_max_ns);

/* Record the start of an attempt: an open breaker becomes half-open. The caller may ignore
 * breaker_allows(). */
void breaker_begin(struct breaker *b);

/* Record an attempt that ended without an outcome: a half-open breaker is open again. */
void breaker_abandon(struct breaker *b);

/* Record a response from the node, which closes the breaker. */
void breaker_succeed(struct breaker *b);

/* Record a failed connect, a broken connection or a timeout.
 * @random: any number, for jitter.
 * Return: true if this failure opened the breaker. */
bool breaker_fail(struct breaker *b,
                  const struct breaker_rule *rule,
                  uint64_t now_ns,
                  uint64_t random);

/* Open the breaker immediately. Return: false if it was already open. */
bool breaker_trip(struct breaker *b,
                  const struct breaker_rule *rule,
                  uint64_t now_ns,
                  uint64_t random);

/* Choose a breaker to try when none allows an attempt. Prefers closed ones, then fewer failures,
 * then the oldest failure. Never chooses a half-open one.
 * @list: `n` breakers; NULL entries are skipped.
 * Return: an index, or `n` if none can be tried. */
size_t breaker_best(const struct breaker *const list[], size_t n);

#endif
