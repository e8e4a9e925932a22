/* Support code for the fuzz targets.
 *
 * A target defines LLVMFuzzerTestOneInput() and is linked twice: with libFuzzer by tests/fuzz/run,
 * and with main.c into a unit test that replays corpus/TARGET with any compiler.  A target must be
 * a pure function of its input, with no clock, randomness or state between runs.  The keys and
 * dates of pki.h are the exception: they differ in each process, but do not decide the outcome.
 *
 * A target fails by a sanitizer report, an assertion or fuzz_fail().
 *
 * The targets, with their input and what they check in addition to crashes:
 *
 * - `replica`
 *     input: well-formed but false Raft messages and snapshots
 *     checks: the limits in replica.h
 * - `clients`
 *     input: client requests to a node
 *     checks: Responses are complete, invariants hold, and the node keeps running.
 * - `library`
 *     input: node messages to the client library
 *     checks: Each call completes once.
 * - `peers`
 *     input: peer handshakes and snapshot transfers
 *     checks: Unknown peers are rejected, and connections close.
 * - `log`
 *     input: log entries and stored logs
 *     checks: The fast decoders match protobuf-c, and inconsistent stores are rejected.
 * - `import`, `image`
 *     input: false or corrupt snapshots
 *     checks: Accepted data satisfies all invariants and can be exported and reimported.
 * - `lock`
 *     input: commands
 *     checks: The lock table matches the naive model.  At feature levels 5 and 8, with quotas, wait
 *       leases, lapsed sessions and fences, its invariants hold and three replicas agree.
 * - `http`
 *     input: gateway requests and cluster responses
 *     checks: No response is a 500, and 128 lenient parsers agree on each accepted body's length.
 * - `auth`
 *     input: key sets, access tokens, policies
 *     checks: Unsigned tokens are rejected, and both policy evaluators agree.
 * - `text`
 *     input: options, addresses, names, written commands
 *     checks: Accepted values round-trip and stay on one line.
 * - `join`
 *     input: join and renewal requests from unauthenticated clients
 *     checks: Every request gets a response.  Only a valid join token admits a host, and only a
 *       node's token adds a node.
 * - `certificates`
 *     input: JSON requests of `holdfast cert` to any node
 *     checks: Only a member receives the CA key, revoked hosts are refused, and a renewal keeps the
 *       key and name.
 * - `identities`
 *     input: JSON requests that list and change the registry of identities
 *     checks: Each request gets one response.  Only a recorded caller adds keys, and a member's key
 *       stays recorded.
 *
 * The last three targets create a temporary CA.  Their inputs are text, with placeholders such as
 * `$0` for its certificates (`tests/fuzz/pki.h`).  Most of their mutations change one JSON value
 * and keep the syntax valid. */
#ifndef HOLDFAST_FUZZ_H
#define HOLDFAST_FUZZ_H

#include "raftstore/base/bytes.h"

#include <stddef.h>
#include <stdint.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Report a violated invariant and abort. */
[[gnu::format(printf, 1, 2)]] [[noreturn]] void fuzz_fail(const char *format, ...);

#define fuzz_require(condition, ...)                                                               \
    do {                                                                                           \
        if (!(condition))                                                                          \
            fuzz_fail(__VA_ARGS__);                                                                \
    } while (0)

/* Let a short input reach the product's size limit.  If `text` has a part between two pairs of the
 * bytes FE FD, that part is repeated until the text has `limit` bytes, or one more if the part has an
 * even length.  Return: `text`, or its stretched copy, which is valid until the next call. */
struct bytes fuzz_stretch(struct bytes text, size_t limit);

/* Reads decisions from the fuzzer's input. After its end, every read returns 0. */
struct feed {
    const uint8_t *next;
    const uint8_t *end;
};

static inline struct feed feed_of(const uint8_t *data, size_t size)
{
    return (struct feed){data, data + size};
}

static inline bool feed_is_empty(const struct feed *f)
{
    return f->next == f->end;
}

static inline uint8_t feed_u8(struct feed *f)
{
    return f->next == f->end ? 0 : *f->next++;
}

static inline uint64_t feed_u64(struct feed *f) /* Eight bytes. */
{
    uint64_t v = 0;
    for (unsigned i = 0; i < 8; i++)
        v |= (uint64_t)feed_u8(f) << (8 * i);
    return v;
}

/* A number in [0, n), from one byte; n is 1 to 256. */
static inline unsigned feed_below(struct feed *f, unsigned n)
{
    return feed_u8(f) % n;
}

/* Read a length byte and up to `max` bytes. The result points into the input. */
static inline struct bytes feed_bytes(struct feed *f, size_t max)
{
    size_t n = feed_u8(f);
    if (n > max)
        n = max;
    if (n > (size_t)(f->end - f->next))
        n = (size_t)(f->end - f->next);
    struct bytes b = bytes_of(f->next, n);
    f->next += n;
    return b;
}

/* Return the rest of the input, without copying it. */
static inline struct bytes feed_rest(struct feed *f)
{
    struct bytes b = bytes_of(f->next, (size_t)(f->end - f->next));
    f->next = f->end;
    return b;
}

/* Return a number that is usually near one of `bases`. One byte selects the base, and one the
 * offset. */
static inline uint64_t feed_near(struct feed *f, const uint64_t *bases, unsigned n_bases)
{
    uint8_t choice = feed_u8(f);
    if (choice >= 0xf0)
        return feed_u64(f);
    uint64_t base = bases[choice % n_bases];
    return base + (uint64_t)(int64_t)(int8_t)feed_u8(f);
}

#endif
