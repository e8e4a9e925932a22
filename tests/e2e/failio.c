/* A preload library that makes a write or a sync fail, to simulate a failing disk.
 *
 * FAILIO_DIR    affect only files below this directory
 * FAILIO_CALL   "write" (write, pwrite, pwritev) or "sync" (fsync, fdatasync)
 * FAILIO_AFTER  this many calls succeed, and all later ones fail with EIO
 * FAILIO_FILE   count calls only while this file exists, so that a test can choose the moment
 * FAILIO_HANG   if set, the call blocks until that file is removed instead of failing
 * FAILIO_SLOW   while this file exists, each sync takes one millisecond longer for each byte in it */
/* Define both the plain and the 64-bit name of each function, without aliasing. */
#undef _FILE_OFFSET_BITS

#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/types.h>
#include <sys/uio.h>
#include <unistd.h>

ssize_t pwrite64(int fd, const void *data, size_t size, off64_t offset);

static bool below_directory(int fd)
{
    const char *directory = getenv("FAILIO_DIR");
    char link[64];
    char path[PATH_MAX];

    if (directory == NULL)
        return false;
    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t n = readlink(link, path, sizeof path - 1);
    if (n < 0)
        return false;
    path[n] = '\0';
    return strncmp(path, directory, strlen(directory)) == 0;
}

static bool must_fail(const char *call, int fd)
{
    static _Atomic long n_calls;
    const char *wanted = getenv("FAILIO_CALL");
    const char *after = getenv("FAILIO_AFTER");
    const char *file = getenv("FAILIO_FILE");
    const char *slow = getenv("FAILIO_SLOW");
    int saved = errno;
    struct stat delay;

    if (slow != NULL && strcmp(call, "sync") == 0 && stat(slow, &delay) == 0 && below_directory(fd))
        (void)usleep((useconds_t)delay.st_size * 1000);
    bool fail = wanted != NULL && strcmp(wanted, call) == 0 &&
                (file == NULL || access(file, F_OK) == 0) && below_directory(fd) &&
                atomic_fetch_add(&n_calls, 1) >= (after != NULL ? strtol(after, NULL, 10) : 0);
    while (fail && file != NULL && getenv("FAILIO_HANG") != NULL) {
        fail = access(file, F_OK) == 0;
        (void)usleep(5000);
    }
    errno = fail ? EIO : saved;
    return fail;
}

/* Return the interposed function, which must exist because the program has called it. */
static void *next(const char *name)
{
    void *f = dlsym(RTLD_NEXT, name);
    if (f == NULL)
        abort();
    return f;
}

ssize_t write(int fd, const void *data, size_t size)
{
    ssize_t (*real)(int, const void *, size_t) = next("write");
    return must_fail("write", fd) ? -1 : real(fd, data, size);
}

ssize_t pwrite(int fd, const void *data, size_t size, off_t offset)
{
    ssize_t (*real)(int, const void *, size_t, off_t) = next("pwrite");
    return must_fail("write", fd) ? -1 : real(fd, data, size, offset);
}

ssize_t pwrite64(int fd, const void *data, size_t size, off64_t offset)
{
    ssize_t (*real)(int, const void *, size_t, off64_t) = next("pwrite64");
    return must_fail("write", fd) ? -1 : real(fd, data, size, offset);
}

ssize_t pwritev(int fd, const struct iovec *parts, int n, off_t offset)
{
    ssize_t (*real)(int, const struct iovec *, int, off_t) = next("pwritev");
    return must_fail("write", fd) ? -1 : real(fd, parts, n, offset);
}

int fsync(int fd)
{
    int (*real)(int) = next("fsync");
    return must_fail("sync", fd) ? -1 : real(fd);
}

int fdatasync(int fd)
{
    int (*real)(int) = next("fdatasync");
    return must_fail("sync", fd) ? -1 : real(fd);
}
