#include "fs/calls/proxy/socket_dir.h"

#include "fs/host/config/options.h"
#include "fs/host/sys/host.h"
#include "raftstore/base/buf.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

/* Maximum number of names to try for the socket's directory.  Mounts in different containers can
 * have the same path, and so compete for the same name. */
#define TRIES_MAX  100
#define NAME_BYTES 32

/* Return the parent of the user's socket directories: the runtime directory, or else one in the
 * state directory. May return NULL. */
static char *name_parent(void)
{
    const char *runtime = getenv("XDG_RUNTIME_DIR");
    if (geteuid() == 0)
        return xstrdup("/run/holdfast");
    if (runtime != NULL && runtime[0] == '/')
        return xasprintf("%s/holdfast", runtime);
    char *state = options_data_default(false, getenv("XDG_STATE_HOME"), getenv("HOME"));
    char *path = state != NULL ? xasprintf("%s/run", state) : NULL;
    if (state != NULL)
        (void)host_make_directory(state); /* make_parent() reports a failure. */
    free(state);
    return path;
}

/* Create the parent of this user's socket directories. Other users may search it, but not list it.
 */
static int make_parent(char **ret)
{
    struct stat st;
    char *path = name_parent();
    if (path == NULL)
        return -ENOENT;
    int r = mkdir(path, 0711) < 0 && errno != EEXIST ? -errno : 0;
    if (r == 0 && lstat(path, &st) < 0)
        r = -errno;
    if (r == 0 && (!S_ISDIR(st.st_mode) || st.st_uid != geteuid() || (st.st_mode & 022) != 0))
        r = -EPERM; /* Another user could replace the socket. */
    if (r < 0)
        free(path);
    else
        *ret = path;
    return r;
}

/* Return a directory name such as "locks-1a2b3c4d": the mount point's base name and a hash of its
 * path. */
static char *name_of(const char *mount)
{
    const char *slash = strrchr(mount, '/');
    char name[NAME_BYTES + 1];
    uint32_t hash = UINT32_C(0x811c9dc5); /* FNV-1a. */
    (void)snprintf(name, sizeof name, "%s",
                   slash != NULL ? slash + 1 : mount); /* Truncation is intended. */
    for (char *p = name; *p != '\0'; p++)
        if (!isalnum((unsigned char)*p) && *p != '-' && *p != '_')
            *p = '_';
    for (const char *p = mount; *p != '\0'; p++)
        hash = (hash ^ (uint8_t)*p) * UINT32_C(0x01000193);
    return xasprintf("%s-%08x", name, hash);
}

/* Create and lock a socket directory. Return: 0; -EAGAIN if another mount uses it; another negative
 * errno. */
static int lock_directory(struct socket_dir *p, const char *directory, mode_t mode)
{
    struct stat st, now;
    if (strlen(directory) + sizeof "/socket" > sizeof((struct sockaddr_un *)0)->sun_path)
        return -ENAMETOOLONG;
    if (mkdir(directory, 0700) < 0 && errno != EEXIST)
        return -errno;
    int fd = open(directory, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT ? -EAGAIN : -errno;
    int r = flock(fd, LOCK_EX | LOCK_NB) < 0 ? -errno : 0;
    /* The mount that used the directory before may have removed it between open() and flock(). */
    if (r == 0 && (fstat(fd, &st) < 0 || lstat(directory, &now) < 0 || st.st_ino != now.st_ino))
        r = -EAGAIN;
    if (r == 0 && fchmod(fd, mode) < 0)
        r = -errno;
    if (r < 0) {
        (void)close(fd);
        return r;
    }
    p->lock_fd = fd;
    p->directory = xstrdup(directory);
    p->socket = xasprintf("%s/socket", directory);
    return 0;
}

static int lock_unused_directory(struct socket_dir *p, const char *first, mode_t mode)
{
    int r = lock_directory(p, first, mode);
    for (int i = 1; i < TRIES_MAX && r == -EAGAIN; i++) {
        char *directory = xasprintf("%s.%d", first, i);
        r = lock_directory(p, directory, mode);
        free(directory);
    }
    return r;
}

static bool is_listening(const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    (void)snprintf(address.sun_path, sizeof address.sun_path, "%s", path);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return false;
    bool listening =
        connect(fd, (struct sockaddr *)&address, sizeof address) == 0 || errno == EAGAIN;
    (void)close(fd);
    return listening;
}

/* Reuse the inherited listening socket p->listen_fd: lock its directory, if its path begins with
 * `prefix`.
 *
 * Return: true if clients can still reach the socket there. */
static bool adopt(struct socket_dir *p, const char *prefix, mode_t mode)
{
    struct sockaddr_un address = {0};
    socklen_t size = sizeof address - 1;
    if (getsockname(p->listen_fd, (struct sockaddr *)&address, &size) < 0 ||
        strncmp(address.sun_path, prefix, strlen(prefix)) != 0)
        return false;
    *strrchr(address.sun_path, '/') = '\0';
    return lock_directory(p, address.sun_path, mode) == 0 && is_listening(p->socket);
}

/* Create the listening socket under a temporary name and then rename it, so that a client never
 * finds it with the wrong mode or not yet listening. */
static int create_socket(struct socket_dir *p, mode_t mode)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    (void)snprintf(address.sun_path, sizeof address.sun_path, "%s/new", p->directory);
    (void)unlink(address.sun_path);
    p->listen_fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (p->listen_fd >= 0 && bind(p->listen_fd, (struct sockaddr *)&address, sizeof address) == 0 &&
        chmod(address.sun_path, mode) == 0 && listen(p->listen_fd, PROXY_BACKLOG) == 0 &&
        rename(address.sun_path, p->socket) == 0)
        return 0;
    int error = -errno;
    (void)unlink(address.sun_path);
    return error;
}

static void close_socket(struct socket_dir *p)
{
    if (p->listen_fd >= 0)
        (void)close(p->listen_fd);
    p->listen_fd = -1;
}

static int take(struct socket_dir *p, const char *first, bool allow_other)
{
    mode_t directory_mode = allow_other ? 0711 : 0700, socket_mode = allow_other ? 0666 : 0600;
    if (p->listen_fd >= 0 && adopt(p, first, directory_mode))
        return chmod(p->socket, socket_mode) < 0 ? -errno : 0;
    close_socket(p);
    int r = p->lock_fd >= 0 ? 0 : lock_unused_directory(p, first, directory_mode);
    return r < 0 ? r : create_socket(p, socket_mode);
}

int socket_dir_acquire(struct socket_dir *p,
                       const char *mount,
                       bool allow_other,
                       char **ret_message)
{
    char *parent = NULL;
    socket_dir_unlock(p);
    int r = make_parent(&parent);
    if (r == 0) {
        char *name = name_of(mount), *first = xasprintf("%s/%s", parent, name);
        r = take(p, first, allow_other);
        if (r < 0)
            *ret_message =
                xasprintf("cannot create the mount's socket in %s: %s", first, strerror(-r));
        free(first);
        free(name);
    } else {
        *ret_message = xasprintf("cannot create the directory for the mount's socket (in /run for "
                                 "root, otherwise in $XDG_RUNTIME_DIR or the state directory): %s",
                                 strerror(-r));
    }
    if (r < 0)
        socket_dir_release(p);
    free(parent);
    return r;
}

void socket_dir_unlock(struct socket_dir *p)
{
    if (p->lock_fd >= 0)
        (void)close(p->lock_fd);
    free(p->directory);
    free(p->socket);
    *p = (struct socket_dir){.lock_fd = -1, .listen_fd = p->listen_fd};
}

void socket_dir_release(struct socket_dir *p)
{
    if (p->lock_fd >= 0) {
        (void)unlink(p->socket);
        (void)rmdir(p->directory); /* The lock ensures that no other mount uses it. */
    }
    socket_dir_unlock(p);
    close_socket(p);
}
