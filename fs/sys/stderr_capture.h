/* Captures the standard error of a child process that a library starts.  fusermount3 reports only
 * there why it refuses to mount. */
#ifndef HOLDFAST_FS_SYS_STDERR_CAPTURE_H
#define HOLDFAST_FS_SYS_STDERR_CAPTURE_H

#include <stddef.h>

struct stderr_capture {
    int stderr_fd; /* The original standard error; -1 if nothing is being captured. */
    int pipe_fd;   /* Read end of the pipe that replaces standard error. */
};

/* Redirect standard error to a pipe.  The child process must exit before stderr_capture_end(). */
void stderr_capture_begin(struct stderr_capture *o);

/* Restore standard error and write the captured text to it.
 *
 * @ret_last: receives the last captured line that is not one of the daemon's own log lines;
 * unchanged if there is none. */
void stderr_capture_end(struct stderr_capture *o, char *ret_last, size_t size);

#endif
