/* Stops programs that try one name after another until one is free, as mkstemp(3) does up to
 * 238,328 times.
 *
 * Under another holder's tree lock no name is free (fs/locks/file/tree_lock.h), and such a search would
 * load the cluster for minutes.  The mount therefore eventually returns an error other than EEXIST.
 * A thread that retries its first name is polling for a lock, and is not stopped. */
#ifndef HOLDFAST_FS_CALLS_COMMAND_MKSTEMP_GUARD_H
#define HOLDFAST_FS_CALLS_COMMAND_MKSTEMP_GUARD_H

#include <stdint.h>

/* Number of refused file names after which a thread's search for a free name is stopped. */
#define MKSTEMP_GUARD_NAMES_MAX 256u
#define MKSTEMP_GUARD_THREADS   64u /* Number of threads that can be tracked at a time. */

struct mkstemp_search {
    uint64_t first; /* Hash of the first name that the thread tried. */
    uint32_t thread;
    unsigned n; /* Number of refused names; 0 if no search is in progress. */
};

/* The searches in progress, indexed by thread ID.  A colliding thread replaces the slot's entry.  A
 * zeroed struct is empty. */
struct mkstemp_guard {
    struct mkstemp_search places[MKSTEMP_GUARD_THREADS];
};

/* Count a file name that a thread could not create because of another holder's tree lock.
 * Return: true if the thread has reached the limit, which also resets its count. */
bool mkstemp_guard_count(struct mkstemp_guard *s, uint32_t thread, const char *path);

#endif
