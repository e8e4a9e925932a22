/* Helpers for multi-process load generators: shared memory and the servers' CPU time. */
#ifndef HOLDFAST_BENCH_PROCESSES_H
#define HOLDFAST_BENCH_PROCESSES_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#define BENCH_PIDS_MAX 256

/* Parse comma-separated process ids and append them to `pids`, updating *n_pids.
 * Return: 0, or -EINVAL if the list is malformed or exceeds BENCH_PIDS_MAX. */
int bench_pids_parse(const char *text, pid_t *pids, unsigned *n_pids);

/* Return the total CPU time of the processes; exited ones count as 0. */
uint64_t bench_cpu_ns(const pid_t *pids, unsigned n_pids);

/* Allocate zeroed memory shared with child processes. Exits on failure. */
void *bench_shared_alloc(size_t size);

#endif
