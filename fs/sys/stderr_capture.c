#include "fs/sys/stderr_capture.h"

#include "raftstore/base/log_out.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

void stderr_capture_begin(struct stderr_capture *o)
{
    int fds[2];
    *o = (struct stderr_capture){.stderr_fd = -1, .pipe_fd = -1};
    if (pipe2(fds, O_CLOEXEC | O_NONBLOCK) < 0) /* Output beyond the pipe's capacity is lost. */
        return;
    o->stderr_fd = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    if (o->stderr_fd >= 0 && dup2(fds[1], STDERR_FILENO) >= 0) {
        o->pipe_fd = fds[0];
    } else {
        if (o->stderr_fd >= 0)
            (void)close(o->stderr_fd);
        o->stderr_fd = -1;
        (void)close(fds[0]);
    }
    (void)close(fds[1]);
}

void stderr_capture_end(struct stderr_capture *o, char *ret_last, size_t size)
{
    char text[8192];
    if (o->stderr_fd < 0)
        return;
    (void)dup2(o->stderr_fd, STDERR_FILENO); /* Cannot fail: both descriptors are open. */
    (void)close(o->stderr_fd);
    ssize_t n = read(o->pipe_fd, text, sizeof text - 1);
    (void)close(o->pipe_fd);
    if (n <= 0)
        return;
    text[n] = '\0';
    (void)log_out(bytes_of(text, (size_t)n)); /* Forward the captured text to the log. */
    char *rest = text, *line;
    while ((line = strsep(&rest, "\n")) != NULL)
        if (line[0] != '\0' && strncmp(line, "ts=", 3) != 0)
            (void)snprintf(ret_last, size, "%s", line);
}
