/* Counts FUSE requests by opcode and errno, and measures their latency, as they are read from and
 * written to /dev/fuse.
 *
 * A request that gets no reply while it is processed waits in a small hash table, keyed by its ID.
 * The module is single-threaded and does no I/O.  Notifications, which other threads may write,
 * have no ID and are not counted. */
#ifndef HOLDFAST_FS_STATE_FUSE_FUSE_STATS_H
#define HOLDFAST_FS_STATE_FUSE_FUSE_STATS_H

#include "raftstore/base/buckets.h"

#include <stddef.h>
#include <stdint.h>

#define FUSE_STATS_OPCODES 64u  /* Unnamed opcodes are counted at index 0. */
#define FUSE_STATS_ERRNOS  135u /* Unnamed errnos are counted at the last index. */

struct fuse_stats_slot {
    uint64_t unique; /* Request ID; 0 if the slot is empty. */
    uint32_t opcode;
    uint64_t begin_ns;
};

struct fuse_stats_kind {
    uint64_t counts[FUSE_STATS_ERRNOS]; /* Replies by errno; index 0 counts successes. */
    struct buckets took;                /* Latency, regardless of the result. */
};

struct fuse_stats {
    uint64_t n_rate_limited; /* Lock requests that the option rate= has delayed or refused. */
    /* Statistics by FUSE opcode; owned. An element is NULL until the first reply for its opcode. */
    struct fuse_stats_kind *kinds[FUSE_STATS_OPCODES];
    struct fuse_stats_slot *slots; /* Owned: requests without a reply, with linear probing. */
    size_t n_slots;                /* A power of two, or 0. */
    size_t n_pending;
    struct fuse_stats_slot now; /* The request being processed. */
    /* Non-blocking flock requests that got EWOULDBLOCK, by the errno that it replaced. */
    uint64_t try_flock_errors[FUSE_STATS_ERRNOS];
};

/* Free the statistics.  No init function is needed: a zeroed struct is valid and empty. */
void fuse_stats_deinit(struct fuse_stats *t);

/* Call before and after processing a request.  `now_ns` must come from a monotonic clock. */
void fuse_stats_begin(struct fuse_stats *t, uint32_t opcode, uint64_t unique, uint64_t now_ns);
void fuse_stats_end(struct fuse_stats *t);

/* Count the reply to a request.
 *
 * @unique: the request ID; ignored if it is 0 or unknown.
 * @error: 0 or a positive errno. */
void fuse_stats_reply(struct fuse_stats *t, uint64_t unique, uint32_t error, uint64_t now_ns);

/* Count the positive errno of a non-blocking flock that is reported as a busy lock. */
void fuse_stats_try_flock_error(struct fuse_stats *t, uint32_t error);

/* Return the name of a FUSE opcode, or "other" if it has none. */
const char *fuse_stats_name(uint32_t opcode);

#endif
