#include "fs/host/sys/host.h"

#include "fs/host/sys/process.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/log.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <mntent.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#define LINKS_MAX 40 /* The kernel's limit on nested symlinks. */

extern char **environ;

/* Resolve all components of a path except the last.
 * Return: a malloc()ed path, or NULL with errno set. */
static char *resolve_parent(const char *path)
{
    char *copy = xstrdup(path);
    size_t n = strlen(copy);
    while (n > 1 && copy[n - 1] == '/')
        copy[--n] = '\0';
    char *slash = strrchr(copy, '/');
    const char *name = slash != NULL ? slash + 1 : copy;
    char *whole = NULL;
    if (name[0] == '\0' || strcmp(name, ".") == 0 || strcmp(name, "..") == 0) {
        whole = realpath(copy, NULL);
        free(copy);
        return whole;
    }
    if (slash != NULL)
        *slash = '\0';
    char *parent = realpath(slash == NULL ? "." : slash == copy ? "/" : copy, NULL);
    if (parent != NULL)
        whole = xasprintf("%s/%s", strcmp(parent, "/") == 0 ? "" : parent, name);
    free(parent);
    free(copy);
    return whole;
}

char *host_mount_point(const char *dir)
{
    char target[PATH_MAX];
    char *path = resolve_parent(dir);
    for (int i = 0; path != NULL && i < LINKS_MAX; i++) {
        ssize_t n = readlink(path, target, sizeof target - 1); /* Sends no FUSE request. */
        if (n < 0)
            return path;
        target[n] = '\0';
        char *slash = strrchr(path, '/');
        *slash = '\0';
        char *next = target[0] == '/' ? xstrdup(target) : xasprintf("%s/%s", path, target);
        free(path);
        path = resolve_parent(next);
        free(next);
    }
    if (path != NULL)
        errno = ELOOP;
    free(path);
    return NULL;
}

bool host_is_holdfast(const char *dir)
{
    FILE *mounts = setmntent("/proc/self/mounts", "re");
    struct mntent entry;
    char text[8192];
    bool found = false;
    if (mounts == NULL)
        return false;
    while (getmntent_r(mounts, &entry, text, sizeof text) != NULL)
        if (strcmp(entry.mnt_dir, dir) == 0)
            found = strcmp(entry.mnt_type, "fuse.holdfast") == 0;
    (void)endmntent(mounts); /* Always returns 1. */
    return found;
}

int host_unmount(const char *dir)
{
    if (geteuid() == 0)
        return umount2(dir, MNT_DETACH | UMOUNT_NOFOLLOW) == 0 ? 0 : -errno;
    char *argv[] = {"fusermount3", "-u", "-q", "-z", "--", (char *)(uintptr_t)dir, NULL};
    pid_t pid;
    int status;
    if (posix_spawnp(&pid, argv[0], NULL, NULL, argv, environ) != 0)
        return -EIO;
    while (waitpid(pid, &status, 0) < 0)
        if (errno != EINTR)
            return -EIO;
    return WIFEXITED(status) && WEXITSTATUS(status) == 0 ? 0 : -EIO;
}

int host_clear_dead_mount(const char *dir)
{
    for (int i = 0; i < 16 && host_is_holdfast(dir); i++) {
        /* getxattr(2) always reaches the daemon, which replies without querying the cluster.  The
         * kernel could serve stat(2) from its cache. */
        if (getxattr(dir, "user.holdfast.mount", NULL, 0) >= 0 ||
            (errno != ENOTCONN && errno != ECONNABORTED))
            return -EBUSY;
        LOG_INFO("unmounting a dead mount", "dir=%s", log_quote(bytes_str(dir)));
        if (host_unmount(dir) < 0)
            return -EIO;
    }
    return 0;
}

int host_make_directory(const char *path)
{
    char *copy = xstrdup(path);
    int r = 0;
    for (char *p = copy + 1; r == 0 && *p != '\0'; p++) {
        if (*p != '/')
            continue;
        *p = '\0';
        if (mkdir(copy, 0755) < 0 && errno != EEXIST)
            r = -errno;
        *p = '/';
    }
    if (r == 0 && mkdir(copy, 0700) < 0 && errno != EEXIST)
        r = -errno;
    free(copy);
    return r;
}

static unsigned long read_sysctl(const char *path)
{
    char text[32];
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t n = fd >= 0 ? read(fd, text, sizeof text - 1) : -1;
    if (fd >= 0)
        (void)close(fd);
    if (n <= 0)
        return 0; /* An older kernel has no such limit. */
    text[n] = '\0';
    return strtoul(text, NULL, 10);
}

void host_check_request_timeout(void)
{
    static const char *const names[] = {"default_request_timeout", "max_request_timeout"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        char path[96];
        (void)snprintf(path, sizeof path, "/proc/sys/fs/fuse/%s", names[i]);
        unsigned long seconds = read_sysctl(path);
        if (seconds != 0)
            LOG_WARN("a FUSE request timeout is set, so the kernel aborts the whole mount if a "
                     "process waits longer than that for a lock; set this sysctl to 0",
                     "sysctl=fs.fuse.%s seconds=%lu", names[i], seconds);
    }
}

void host_check_pid_namespace(bool is_unprotected, bool unseen_by_uid)
{
    if (process_pid_namespace() == 0)
        return;
    if (is_unprotected)
        LOG_WARN("cannot identify processes outside this container: their leases are not "
                 "auto-renewed, and the option unseen= decides who may renew and release them; if "
                 "such processes use this mount, run the mount in the host's PID namespace",
                 "unseen=%s", unseen_by_uid ? "uid" : "token");
    else
        LOG_WARN("cannot identify processes outside this container, so they are refused locks; if "
                 "such processes use this mount, run the mount in the host's PID namespace",
                 "%s", "");
}

void host_raise_limits(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < limit.rlim_max) {
        limit.rlim_cur = limit.rlim_max;
        /* On failure, the old soft limit is usually enough. */
        (void)setrlimit(RLIMIT_NOFILE, &limit);
    }
}
