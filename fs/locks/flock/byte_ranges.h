/* The byte ranges that one lock owner holds on one file.
 *
 * Ranges never overlap, and adjacent ranges of the same mode are merged, as POSIX requires.  They
 * are kept in a red-black tree, so an operation costs O(log n) for each range that it changes. */
#ifndef HOLDFAST_FS_LOCKS_FLOCK_BYTE_RANGES_H
#define HOLDFAST_FS_LOCKS_FLOCK_BYTE_RANGES_H

#include <bsd/sys/tree.h>
#include <stddef.h>
#include <stdint.h>

#define RANGE_END UINT64_MAX /* Last byte of a whole-file range. */

/* The values match enum lock_mode. */
enum range_mode { RANGE_NONE = 0, RANGE_SHARED = 1, RANGE_EXCLUSIVE = 2 };

/* The bounds and the mode never change: byte_ranges_set() replaces the range instead. */
struct byte_range {
    uint64_t start;       /* First byte. */
    uint64_t end;         /* Last byte, inclusive. */
    enum range_mode mode; /* Never RANGE_NONE. */
    /* Location of the record that saves this range for a daemon restart; 0 if it has none. */
    uint64_t place;
    RB_ENTRY(byte_range) link;
};

/* A zeroed struct is an empty set. */
struct byte_ranges {
    RB_HEAD(byte_range_tree, byte_range) tree;
    size_t n;
    /* Points to a count of non-empty range sets, which this set keeps up to date; may be NULL. */
    uint64_t *counter;
    void (*on_remove)(void *arg, struct byte_range *r); /* Called before a range is freed. */
    void *arg;
};

void byte_ranges_deinit(struct byte_ranges *h);

/* Stop counting this set in *h->counter, the number of non-empty sets. */
void byte_ranges_uncount(struct byte_ranges *h);

/* Set the mode of the bytes start..end.  Every new range overlaps or adjoins these bytes. */
void byte_ranges_set(struct byte_ranges *h, uint64_t start, uint64_t end, enum range_mode mode);

/* Return the first range that ends at or after `offset`, or NULL. */
struct byte_range *byte_ranges_from(const struct byte_ranges *h, uint64_t offset);

/* Return the range that follows `r`, or NULL. */
struct byte_range *byte_ranges_next(struct byte_range *r);

/* Return the mode of the byte at `start`.
 *
 * @ret_end: last byte of the run that has this mode, at most `end`. */
enum range_mode
byte_ranges_piece(const struct byte_ranges *h, uint64_t start, uint64_t end, uint64_t *ret_end);

/* Return true if the whole file is held exclusively. */
bool byte_ranges_all(const struct byte_ranges *h);

/* Return true if any byte of start..end is held. */
bool byte_ranges_any(const struct byte_ranges *h, uint64_t start, uint64_t end);

#endif
