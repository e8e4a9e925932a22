#include "raftstore/base/log_out.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static bool torn; /* The last line was only partly written. */

/* Write to a pipe or terminal without blocking. Opens a private nonblocking description each time,
 * because a cached descriptor could be closed by other code. If that fails, polls first, which can
 * still block if another process fills the pipe in between. */
static ssize_t put_nonblocking(const void *data, size_t size)
{
    int fd = open("/proc/self/fd/2", O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    if (fd >= 0) {
        ssize_t n = write(fd, data, size);
        (void)close(fd);
        return n;
    }
    struct pollfd p = {.fd = STDERR_FILENO, .events = POLLOUT};
    if (poll(&p, 1, 0) != 1 || (p.revents & POLLOUT) == 0)
        return 0;
    /* After POLLOUT, only a write of up to PIPE_BUF bytes is certain not to block. */
    return write(STDERR_FILENO, data, size < PIPE_BUF ? size : PIPE_BUF);
}

/* Write to stderr without waiting for its reader. Return: the number of bytes written. */
static size_t put(const void *data, size_t size)
{
    struct stat st;
    ssize_t n = 0;
    if (fstat(STDERR_FILENO, &st) < 0)
        return 0;
    if (S_ISSOCK(st.st_mode))
        n = send(STDERR_FILENO, data, size, MSG_DONTWAIT | MSG_NOSIGNAL);
    else if (S_ISFIFO(st.st_mode) || S_ISCHR(st.st_mode))
        n = put_nonblocking(data, size);
    else
        n = write(STDERR_FILENO, data, size); /* A full disk fails without blocking. */
    return n > 0 ? (size_t)n : 0;
}

bool log_out(struct bytes line)
{
    (void)pthread_mutex_lock(&mutex);
    if (torn)
        torn = put("\n", 1) != 1;
    size_t n = torn ? 0 : put(line.data, line.size);
    torn |= n > 0 && n < line.size;
    (void)pthread_mutex_unlock(&mutex);
    return n == line.size;
}
