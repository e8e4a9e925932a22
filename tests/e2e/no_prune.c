/* An LD_PRELOAD library that imitates a kernel before Linux 6.18.  It refuses FUSE_NOTIFY_PRUNE, and
 * reports each refusal on standard error. */
#include <errno.h>
#include <linux/fuse.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#define NOTIFY_PRUNE 9

[[gnu::visibility("default")]] ssize_t writev(int fd, const struct iovec *iovec, int count)
{
    static const char line[] = "no_prune: refused a notification\n";
    struct fuse_out_header head = {};
    if (count > 0 && iovec[0].iov_len == sizeof head)
        memcpy(&head, iovec[0].iov_base, sizeof head);
    if (head.unique != 0 || head.error != NOTIFY_PRUNE)
        return syscall(SYS_writev, fd, iovec, count);
    (void)!write(STDERR_FILENO, line, sizeof line - 1);
    errno = EINVAL;
    return -1;
}
