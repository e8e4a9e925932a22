/* Lets a test wait for background threads that offer no completion callback. */
#ifndef HOLDFAST_TESTS_IDLE_THREADS_H
#define HOLDFAST_TESTS_IDLE_THREADS_H

/* Return true if all other threads of this process were blocked at the same moment.  A thread that is
 * runnable or waits for the disk does not count as blocked. */
bool threads_are_idle(void);

/* Wait until threads_are_idle() is true. */
void threads_wait_idle(void);

#endif
