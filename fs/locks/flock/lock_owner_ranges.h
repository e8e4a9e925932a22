/* Changes a lock owner's byte ranges and keeps their saved records (fs/host/saved/saved.h) up to date.
 *
 * A few ranges are saved in the owner's own record, which is rewritten on every change. Above
 * LOCK_OWNER_RANGES_INLINE_MAX each range has a SAVED_RANGE record instead, so that the cost of a
 * change does not grow with the number of ranges. Version 0.2.0 saved all ranges inline. */
#ifndef HOLDFAST_FS_LOCKS_FLOCK_LOCK_OWNER_RANGES_H
#define HOLDFAST_FS_LOCKS_FLOCK_LOCK_OWNER_RANGES_H

#include "fs/locks/flock/lock_owner.h"

#include "saved_locks.pb-c.h"

#ifdef SAVED_CHECKED
/* A low limit, because the simulator's processes hold only a few ranges. */
#define LOCK_OWNER_RANGES_INLINE_MAX 1u
#else
#define LOCK_OWNER_RANGES_INLINE_MAX 32u
#endif

/* Initialize the empty range set of a new lock owner. */
void lock_owner_ranges_init(struct lock_owner *l);

/* Set the mode of the bytes start..end. The caller marks the lock owner's record as changed. */
void lock_owner_ranges_set(struct lock_owner *l,
                           uint64_t start,
                           uint64_t end,
                           enum range_mode mode);

/* Storage for the ranges in a lock owner's saved record (Saved__LockOwner), which points into this
 * struct after lock_owner_ranges_fill(). */
struct inline_ranges {
    Saved__Range ranges[LOCK_OWNER_RANGES_INLINE_MAX];
    Saved__Range *list[LOCK_OWNER_RANGES_INLINE_MAX];
};

void lock_owner_ranges_fill(const struct lock_owner *l,
                            struct inline_ranges *memory,
                            Saved__LockOwner *out);

/* The byte ranges that the previous daemon saved as separate records, sorted by lock owner and
 * offset. */
struct range_records {
    struct range_record *list; /* Owned. */
    size_t n;
};

/* Load the byte ranges that the previous daemon saved as separate records.
 *
 * Return: 0; -EBADMSG if a record is corrupt.  In either case the caller frees `ret->list`. */
int range_records_load(struct fs *fs, struct range_records *ret);

/* Restore the ranges of a lock owner whose `number` is already set.
 *
 * Return: 0; -EBADMSG if ranges are missing, overlap or are invalid. */
int lock_owner_ranges_restore(struct lock_owner *l,
                              const Saved__LockOwner *m,
                              struct range_records *all);

static inline Saved__Range saved_range(uint64_t start, uint64_t end, enum range_mode mode)
{
    Saved__Range out = SAVED__RANGE__INIT;
    out.start = start;
    out.end_inverted = UINT64_MAX - end;
    out.mode = (uint32_t)mode;
    return out;
}

#endif
