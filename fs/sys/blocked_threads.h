/* Uses /proc to find threads whose system call may be on its way to the mount. */
#ifndef HOLDFAST_FS_SYS_BLOCKED_THREADS_H
#define HOLDFAST_FS_SYS_BLOCKED_THREADS_H

#include <stdbool.h>
#include <sys/types.h>

/* Call `visit` for each visible thread of a user that may be waiting for an inode's lock, or for the
 * daemon to read its request.  Reads no file in /proc that blocks during an exec.
 *
 * @fuse_fd: /dev/fuse, or -1 if the daemon does not serve yet.
 * @is_busy: a request is in progress, for which the kernel may have locked an inode. */
void blocked_threads_find(
    uid_t uid, int fuse_fd, bool is_busy, void (*visit)(void *arg, pid_t thread), void *arg);

#endif
