/* Uses /proc to find threads whose system call may be on its way to the mount. */
#ifndef HOLDFAST_FS_SYS_BLOCKED_THREADS_H
#define HOLDFAST_FS_SYS_BLOCKED_THREADS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* Return true if /dev/fuse has a request to read, or if `fuse_fd` is -1. */
bool blocked_threads_has_unread(int fuse_fd);

/* Call `visit` for each thread of the process `holder` and its descendants that may be waiting for an
 * inode's lock, or for the daemon to read its request (`awaits_reply`).  Such a thread may be using
 * another mount.  Reads no file in /proc that blocks during an exec.
 *
 * @fuse_fd: /dev/fuse, or -1 if the daemon does not serve yet.
 * @is_busy: a request is in progress, for which the kernel may have locked an inode. */
void blocked_threads_find(uint32_t holder,
                          int fuse_fd,
                          bool is_busy,
                          void (*visit)(void *arg, pid_t thread, bool awaits_reply),
                          void *arg);

#endif
