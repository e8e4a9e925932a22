/* A log-linear histogram of durations: exact below 64 ns, accurate to 1/32 above.
 *
 * It contains no pointers, so it can live in shared memory. Use one writer at a time, and read only
 * after the writer has finished. */
#ifndef HOLDFAST_BENCH_HISTOGRAM_H
#define HOLDFAST_BENCH_HISTOGRAM_H

#include <stdint.h>

#define HISTOGRAM_SUB_BITS 5u
#define HISTOGRAM_BUCKETS  ((64u - HISTOGRAM_SUB_BITS + 1u) << HISTOGRAM_SUB_BITS)

struct histogram {
    uint64_t n;                          /* Values recorded. */
    uint64_t max_ns;                     /* Largest value recorded. */
    uint64_t sum_ns;                     /* Sum of all values. */
    uint64_t buckets[HISTOGRAM_BUCKETS]; /* Number of values per bucket. */
};

/* Record one value. */
void histogram_add(struct histogram *h, uint64_t value_ns);

/* Add all values of `from`. */
void histogram_merge(struct histogram *h, const struct histogram *from);

/* The smallest value that at least `part` (0..1) of the values do not exceed, rounded up to its
 * bucket's end and never above the maximum; 0 when nothing was recorded. */
uint64_t histogram_quantile_ns(const struct histogram *h, double part);

#endif
