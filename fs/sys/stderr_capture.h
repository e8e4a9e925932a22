/* What a program that a library runs for us writes to standard error: fusermount3 tells only there why it refuses to
 * mount. */
#ifndef HOLDFAST_FS_SYS_STDERR_CAPTURE_H
#define HOLDFAST_FS_SYS_STDERR_CAPTURE_H

#include <stddef.h>

struct overheard {
    int stderr_fd; /* As it was; -1: nothing is overheard. */
    int pipe_fd;   /* What is written there meanwhile. */
};

/* Standard error leads to us from now on, for a call that returns when the program has ended. */
void overheard_begin(struct overheard *o);

/* It is as before, and has what was written.
 *
 * @ret_last: the last line that is none of our log's; unchanged if there is none. */
void overheard_end(struct overheard *o, char *ret_last, size_t size);

#endif
