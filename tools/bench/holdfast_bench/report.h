/* Prints benchmark results as a table or as JSON lines. */
#ifndef HOLDFAST_BENCH_REPORT_H
#define HOLDFAST_BENCH_REPORT_H

#include "tools/bench/holdfast_bench/bench.h"

/* Name of a mode or of a kind of operation. */
const char *report_mode_name(enum bench_mode mode);
const char *report_op_name(enum bench_op op);

/* Print the table header, unless --json is set. */
void report_begin(const struct bench_options *o);

/* Print one mode's results. `what` labels the rows; `in_flight` is the total over all clients. */
void report_results(const struct bench_options *o,
                    const char *what,
                    unsigned in_flight,
                    const struct bench_results *f);

/* Print the ratio of two median latencies, unless either is 0. */
void report_ratio(const struct bench_options *o,
                  const char *what,
                  uint64_t p50_ns,
                  uint64_t baseline_p50_ns);

#endif
