#include "raftstore/base/stdio_fds.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

void stdio_fds_reserve(void)
{
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++)
        if (fcntl(fd, F_GETFD) < 0 && errno == EBADF &&
            open("/", O_PATH | O_CLOEXEC) != fd) /* open() returns the lowest free descriptor. */
            abort();                             /* Safer than writing to an arbitrary file. */
}
