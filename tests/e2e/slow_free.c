/* An LD_PRELOAD library that slows down a process's main thread while the file $SLOW_FREE_FILE exists.
 *
 * Every 16th free() sleeps for 4 ms and appends one byte to the file. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

void libc_free(void *pointer) __asm__("__libc_free");

void free(void *pointer)
{
    static unsigned n_calls;
    libc_free(pointer);
    if (pointer == NULL || gettid() != getpid() || ++n_calls % 16 != 0)
        return;
    int saved_errno = errno;
    const char *path = getenv("SLOW_FREE_FILE");
    int fd = path != NULL ? open(path, O_WRONLY | O_APPEND | O_CLOEXEC) : -1;
    if (fd >= 0) {
        if (write(fd, "", 1) == 1)
            (void)usleep(4000);
        (void)close(fd);
    }
    errno = saved_errno;
}
