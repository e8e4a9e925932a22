/* A 4 KiB logarithmic histogram of recent latencies, with percentiles accurate to about 6%.
 *
 * Two windows alternate, so that a percentile covers the last 10 to 20 seconds. */
#ifndef HOLDFAST_LISTENER_HISTOGRAM_H
#define HOLDFAST_LISTENER_HISTOGRAM_H

#include <stdint.h>

#define HISTOGRAM_BUCKETS   512u
#define HISTOGRAM_WINDOW_NS UINT64_C(10000000000)

struct histogram {
    uint32_t counts[2][HISTOGRAM_BUCKETS];
    unsigned current;
    uint64_t begin_ns; /* Start of the current window. */
};

/* Record a value, in any unit, at time `now_ns`. */
void histogram_add(struct histogram *h, uint64_t now_ns, uint64_t value);

/* Return the given quantile (500 = median) of the recent values, or 0 if there are none. */
uint64_t histogram_permille(const struct histogram *h, unsigned permille);

#endif
