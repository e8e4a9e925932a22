/* A preload library that makes the inspection of processes fail.
 *
 * FAILPROC names a symbolic link.  While it exists, its target "ERRNO WHAT" selects the failure:
 *
 *     pidfd       pidfd_open(2)
 *     /proc/TEXT  open(2) of a path that begins like this
 *     all         pidfd_open(2), non-blocking poll(2), and open(2) of any /proc/PID file
 *
 * A link is used because it can be read without a descriptor. */
#undef _FILE_OFFSET_BITS /* Otherwise open() is an alias of open64(). */
#undef _FORTIFY_SOURCE

#include <ctype.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

/* Return: true with errno set if the operation must fail. */
static bool must_fail(const char *operation)
{
    char target[64] = "", *what;
    const char *link = getenv("FAILPROC");
    if (link == NULL || readlink(link, target, sizeof target - 1) < 0)
        return false;
    errno = (int)strtol(target, &what, 10);
    what++;
    return strcmp(what, "all") == 0 || strncmp(operation, what, strlen(what)) == 0;
}

static void *next(const char *name)
{
    void *f = dlsym(RTLD_NEXT, name);
    if (f == NULL)
        abort();
    return f;
}

int open64(const char *path, int flags, ...)
{
    int (*real)(const char *, int, ...) = next("open64");
    va_list args;
    va_start(args, flags);
    mode_t mode = (flags & (O_CREAT | O_TMPFILE)) != 0 ? va_arg(args, mode_t) : 0;
    va_end(args);
    bool is_of_process = strncmp(path, "/proc/", 6) == 0 && isdigit((unsigned char)path[6]);
    return is_of_process && must_fail(path) ? -1 : real(path, flags, mode);
}

int poll(struct pollfd *fds, nfds_t n, int timeout)
{
    int (*real)(struct pollfd *, nfds_t, int) = next("poll");
    return timeout == 0 && must_fail("poll") ? -1 : real(fds, n, timeout);
}

long syscall(long number, ...)
{
    long (*real)(long, ...) = next("syscall");
    long a[6];
    va_list args;
    va_start(args, number);
    for (size_t i = 0; i < 6; i++)
        a[i] = va_arg(args, long);
    va_end(args);
    if (number == SYS_pidfd_open && must_fail("pidfd"))
        return -1;
    return real(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}
