#include "fs/host/sys/container.h"

#include <fcntl.h>
#include <sched.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

/* Read the host name in the UTS namespace of `fd`, and return to that of `own_fd`. */
static bool read_name(int own_fd, int fd, char name[CONTAINER_NAME_BYTES])
{
    /* The first call proves that the thread can return. */
    if (setns(own_fd, CLONE_NEWUTS) < 0 || setns(fd, CLONE_NEWUTS) < 0)
        return false;
    bool is_read = gethostname(name, CONTAINER_NAME_BYTES) == 0;
    (void)setns(own_fd, CLONE_NEWUTS);
    return is_read;
}

/* A daemon in a pod has another host name than the processes of its host. */
static bool is_name_of_init(int own_fd, const char *name)
{
    char other[CONTAINER_NAME_BYTES];
    int fd = (int)syscall(SYS_pidfd_open, 1, 0u); /* /proc/1/ns/uts is locked during an exec. */
    if (fd < 0)
        return false;
    bool is_same = read_name(own_fd, fd, other) && strcmp(name, other) == 0;
    (void)close(fd);
    return is_same;
}

void container_name(int pidfd, char name[CONTAINER_NAME_BYTES])
{
    char own[CONTAINER_NAME_BYTES];
    int own_fd = open("/proc/thread-self/ns/uts", O_RDONLY | O_CLOEXEC);
    if (own_fd < 0 || gethostname(own, sizeof own) < 0 || !read_name(own_fd, pidfd, name) ||
        strcmp(name, own) == 0 || is_name_of_init(own_fd, name))
        name[0] = '\0';
    if (own_fd >= 0)
        (void)close(own_fd);
}
