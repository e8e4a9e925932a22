/* Uses /proc to find threads whose system call may be on its way to the mount. */
#ifndef HOLDFAST_FS_HOST_SYS_BLOCKED_THREADS_H
#define HOLDFAST_FS_HOST_SYS_BLOCKED_THREADS_H

#include <stdint.h>
#include <sys/types.h>

/* Return true if /dev/fuse has a request to read, or if `fuse_fd` is -1. */
bool blocked_threads_has_unread(int fuse_fd);

/* A search for the threads of a process and its descendants that may be waiting for an inode's lock,
 * or for the daemon to read their request.  Such a thread may be using another mount. */
struct blocked_search;

/* `visit` receives each thread that is found, and whether it may have an unread request. */
struct blocked_search *
blocked_search_new(uint32_t holder, void (*visit)(void *arg, pid_t thread, bool awaits_reply));

/* Accepts NULL. */
void blocked_search_free(struct blocked_search *s);

/* Continue a search.  From the second call on, it also finds running threads, because a reply may
 * have woken them since the first.
 *
 * @fuse_fd: /dev/fuse, or -1 if the daemon does not serve yet.
 * @budget: the number of threads to examine at most; reduced by the work done.
 * Return: true if the search is complete. */
bool blocked_search_step(struct blocked_search *s, int fuse_fd, unsigned *budget, void *arg);

/* Exclude a thread from the rest of the search.  Return: false if it was excluded already. */
bool blocked_search_exclude(struct blocked_search *s, pid_t thread);

#endif
