/* Runs blocking clients as fibers (coroutines) of one thread, so that they can share connections
 * without locks or context switches in the kernel. */
#ifndef HOLDFAST_BENCH_PEERS_LOAD_FIBERS_H
#define HOLDFAST_BENCH_PEERS_LOAD_FIBERS_H

/* Call run(0) to run(n - 1), each in its own fiber, and return when all calls have returned.
 *
 * @exchange: performs I/O whenever all fibers wait; returns 0 or a negative errno. It is not called
 * again after an error.
 * Return: 0, or a negative errno if the fibers cannot be created. */
int fibers_run(unsigned n, void (*run)(unsigned number), int (*exchange)(void));

/* Suspend the calling fiber until `*done` is true. Return: 0, or the error of exchange(). */
int fibers_wait(const bool *done);

#endif
