/* A preload library that crashes a mount's daemon at a chosen point, to test crash recovery.
 *
 * DEATHIO_READ    crash after reading this text, as if the request were fatal
 * DEATHIO_HANDLE  crash at the end of the handler of a FUSE request that contains this text
 * DEATHIO_PARSE   crash when a protobuf message contains this text, as on the mount's socket
 * DEATHIO_WRITE   crash before writing this text, when the request is about to reach the cluster
 * DEATHIO_UNLINK  crash after reading the kernel's request to remove this name, once the writer of
 *                 the FIFO DEATHIO_UNTIL closes it
 * DEATHIO_RENAME  crash at the next rename after this many renames; child processes are exempt
 * DEATHIO_IF      a text is fatal only while this file exists
 * DEATHIO_HANG    "sleep" or "spin": hang in this way instead of crashing */
#include <dlfcn.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/types.h>
#include <unistd.h>

static void die(void)
{
    struct rlimit none = {0};
    const char *hang = getenv("DEATHIO_HANG");
    while (hang != NULL)
        if (strcmp(hang, "sleep") == 0)
            (void)pause();
    (void)setrlimit(RLIMIT_CORE, &none);
    abort();
}

static void die_of(const char *variable, const void *data, ssize_t size)
{
    const char *text = getenv(variable), *condition = getenv("DEATHIO_IF");
    if (text != NULL && size > 0 && memmem(data, (size_t)size, text, strlen(text)) != NULL &&
        (condition == NULL || access(condition, F_OK) == 0))
        die();
}

static void die_of_unlink(const void *data, ssize_t size)
{
    const struct fuse_in_header *head = data;
    const char *name = getenv("DEATHIO_UNLINK"), *until = getenv("DEATHIO_UNTIL");
    if (name == NULL || until == NULL || size <= (ssize_t)sizeof *head ||
        head->opcode != FUSE_UNLINK || strcmp((const char *)(head + 1), name) != 0)
        return;
    int fd = open(until, O_RDONLY | O_CLOEXEC);
    for (char c; read(fd, &c, 1) > 0;) {
    }
    die();
}

ssize_t read(int fd, void *data, size_t size)
{
    static ssize_t (*real)(int, void *, size_t);
    if (real == NULL)
        real = (ssize_t (*)(int, void *, size_t))dlsym(RTLD_NEXT, "read");
    ssize_t n = real(fd, data, size);
    die_of("DEATHIO_READ", data, n);
    die_of_unlink(data, n);
    return n;
}

/* The beginning of libfuse's struct fuse_buf. */
struct request_buffer {
    size_t size;
    int flags;
    void *data;
};

void fuse_session_process_buf(void *session, const struct request_buffer *request);

void fuse_session_process_buf(void *session, const struct request_buffer *request)
{
    static void (*real)(void *, const struct request_buffer *);
    if (real == NULL)
        real = (void (*)(void *, const struct request_buffer *))dlsym(RTLD_NEXT,
                                                                      "fuse_session_process_buf");
    real(session, request);
    die_of("DEATHIO_HANDLE", request->data, (ssize_t)request->size);
}

void *protobuf_c_message_unpack(const void *type, void *allocator, size_t size, const void *data);

void *protobuf_c_message_unpack(const void *type, void *allocator, size_t size, const void *data)
{
    static void *(*real)(const void *, void *, size_t, const void *);
    if (real == NULL)
        real = (void *(*)(const void *, void *, size_t, const void *))dlsym(
            RTLD_NEXT, "protobuf_c_message_unpack");
    die_of("DEATHIO_PARSE", data, (ssize_t)size);
    return real(type, allocator, size, data);
}

[[gnu::constructor]] static void spare_children(void)
{
    if (getenv("DEATHIO_RENAME") != NULL)
        (void)unsetenv("LD_PRELOAD");
}

int rename(const char *from, const char *to)
{
    static int (*real)(const char *, const char *);
    static int n;
    const char *limit = getenv("DEATHIO_RENAME");
    if (limit != NULL && n++ >= strtol(limit, NULL, 10))
        die();
    if (real == NULL)
        real = (int (*)(const char *, const char *))dlsym(RTLD_NEXT, "rename");
    return real(from, to);
}

ssize_t write(int fd, const void *data, size_t size)
{
    static ssize_t (*real)(int, const void *, size_t);
    if (real == NULL)
        real = (ssize_t (*)(int, const void *, size_t))dlsym(RTLD_NEXT, "write");
    die_of("DEATHIO_WRITE", data, (ssize_t)size);
    return real(fd, data, size);
}
