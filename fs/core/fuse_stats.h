/* How many requests of the kernel were answered how, and after what time.  Counted where they all
 * pass: at what is read from and written to /dev/fuse.
 *
 * What was not answered while it was processed is remembered in a small table, by its number,
 * until it is.  One thread; notifications, which other threads may write, have no number and are
 * not looked at.  Pure. */
#ifndef HOLDFAST_FS_CORE_FUSE_STATS_H
#define HOLDFAST_FS_CORE_FUSE_STATS_H

#include "raftstore/base/buckets.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define FUSE_STATS_OPCODES 64u  /* Kinds of requests; those without a name count as 0. */
#define FUSE_STATS_ERRNOS  135u /* Those without a name count as the last. */

struct fuse_stats_slot {
    uint64_t unique; /* 0 = empty. */
    uint32_t opcode;
    uint64_t begin_ns;
};

struct fuse_stats_kind {
    uint64_t counts[FUSE_STATS_ERRNOS]; /* By errno; 0: success. */
    struct buckets took;                /* All of them. */
};

struct fuse_stats {
    struct fuse_stats_kind *kinds[FUSE_STATS_OPCODES]; /* NULL: none came. Owned. */
    struct fuse_stats_slot *slots; /* Unanswered requests: linear probing; owned. */
    size_t n_slots;                /* A power of two, or 0. */
    size_t n_pending;
    struct fuse_stats_slot now; /* The request at hand. */
};

/* Zeroed memory is an empty tally. */
void fuse_stats_deinit(struct fuse_stats *t);

/* A request is going to be processed, or was.  now_ns: of a clock that never runs back. */
void fuse_stats_begin(struct fuse_stats *t, uint32_t opcode, uint64_t unique, uint64_t now_ns);
void fuse_stats_end(struct fuse_stats *t);

/* A request was answered.
 *
 * @unique: 0, or one that is not known: ignored.
 * @error: 0 or a positive errno. */
void fuse_stats_answer(struct fuse_stats *t, uint64_t unique, uint32_t error, uint64_t now_ns);

/* The kind's name; "other" for one without. */
const char *fuse_stats_name(uint32_t opcode);

#endif
