/* Benchmarks plain libraft as a baseline for Holdfast.
 *
 * Each node is a process that uses raft_apply() and libraft's own disk and network code (raft_uv:
 * O_DIRECT segments, loopback TCP). The leader proposes 64-byte entries. The "tuned" variant sets
 * TCP_NODELAY and disables tracing and snapshots; the other uses libraft's defaults. */
#ifndef HOLDFAST_BENCH_BASELINE_H
#define HOLDFAST_BENCH_BASELINE_H

#include "tools/bench/holdfast_bench/bench.h"

#define BASELINE_NODES_MAX 7u

/* Fork the nodes, wait for a leader, measure with `in_flight` entries outstanding, and kill the
 * nodes.
 *
 * @nodes: 1..BASELINE_NODES_MAX.
 * Return: 0, or a negative errno after printing an error to stderr. */
int baseline_run(const struct bench_options *o,
                 unsigned nodes,
                 unsigned in_flight,
                 bool tuned,
                 struct bench_results *f);

#endif
