/* Rate limiting with one token bucket per key, in bounded memory.
 *
 * A bucket holds up to `burst` tokens and gains one every period/number. A request takes one token,
 * or is rejected and takes none. A bucket is stored as the time at which it will be full (GCRA,
 * ITU-T I.371).
 *
 * Beyond keys_max buckets, the least recently used one is evicted, which resets it to full. So
 * choose keys_max well above the number of keys that a client can use during one refill, and limit
 * clients that can invent keys with a second table. For example, use "subject NUL owner_id" in one
 * and "subject" in the other; with owner_id alone, one client could drain another's bucket. Keys
 * are stored as SipHash-2-4 hashes with a random key per table.
 *
 * Not thread-safe. Never blocks, and allocates only in rate_table_new(). */
#ifndef HOLDFAST_AUTH_RATE_H
#define HOLDFAST_AUTH_RATE_H

#include "raftstore/base/bytes.h"

#include <stddef.h>
#include <stdint.h>

#define RATE_PER_S_MAX UINT64_C(1000000)
#define RATE_BURST_MAX UINT64_C(1000000)

struct rate_limit {
    uint64_t number;    /* Requests per period; at most RATE_PER_S_MAX per second. */
    uint64_t period_ns; /* Length of the period. */
    uint64_t burst;     /* Bucket size: 1 to RATE_BURST_MAX. */
};

struct rate_state {
    uint64_t limit;         /* RateLimit-Limit header: the bucket size (burst). */
    uint64_t remaining;     /* RateLimit-Remaining: requests that would pass now. */
    uint64_t reset_s;       /* RateLimit-Reset: seconds until the bucket is full, rounded up. */
    uint64_t retry_after_s; /* Retry-After of a refusal, rounded up, 1 or more; 0 when granted. */
    /* Parameter "t" of the RateLimit header: seconds until the bucket gains a token, rounded up; 0
     * if it is full. */
    uint64_t next_s;
};

struct rate_table;

/* Parse "NUMBER[/s|/m|/h][:BURST]", such as "50" or "600/m:100". BURST defaults to the rate per
 * second, at least 1.
 * Return: 0; -EINVAL for invalid syntax, zero, or a value out of range. */
int rate_limit_parse(const char *text, struct rate_limit *ret_limit);

/* Create a table of `keys_max` (at least 1) buckets. Each takes 32 bytes once it is used. */
struct rate_table *rate_table_new(const struct rate_limit *limit, size_t keys_max);
void rate_table_free(struct rate_table *table); /* Accepts NULL. */

/* Take a token from the key's bucket.
 * @now_ns: monotonic time.
 * @ret: receives the bucket's state; may be NULL.
 * Return: false if the limit is exceeded. */
bool rate_take(struct rate_table *table, struct bytes key, uint64_t now_ns, struct rate_state *ret);

/* Take `times` more tokens for an expensive request that rate_take() admitted. The bucket may go
 * into debt.
 * @ret: receives the bucket's state; may be NULL. */
void rate_charge(struct rate_table *table,
                 struct bytes key,
                 unsigned times,
                 uint64_t now_ns,
                 struct rate_state *ret);

/* Return true if rate_take() would succeed. Does not change the table.
 * @ret: set only if the result is false; may be NULL. */
bool rate_would_take(const struct rate_table *table,
                     struct bytes key,
                     uint64_t now_ns,
                     struct rate_state *ret);

/* Return the nanoseconds until rate_take() succeeds; 0 if it would now. */
uint64_t rate_wait_ns(const struct rate_table *table, struct bytes key, uint64_t now_ns);

/* Return the more restrictive of two bucket states, which is the one to report to the client. */
const struct rate_state *rate_tighter(const struct rate_state *a, const struct rate_state *b);

size_t rate_table_n_keys(const struct rate_table *table);

#endif
