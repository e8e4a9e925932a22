#include "fs/host/sys/mount_point.h"

#include "fs/host/sys/host.h"
#include "raftstore/base/log.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

/* Return whether root owns `dir` and no directory above it is world-writable. */
static bool is_lasting(const char *dir)
{
    struct stat st;
    char *path = xstrdup(dir);
    bool lasting = stat(path, &st) == 0 && st.st_uid == 0;
    for (char *slash; lasting && (slash = strrchr(path, '/')) != NULL;) {
        *slash = '\0';
        lasting = stat(slash == path ? "/" : path, &st) == 0 && (st.st_mode & S_IWOTH) == 0;
    }
    free(path);
    return lasting;
}

static unsigned count_entries(int fd)
{
    static const char *const usual[] = {".", "..", "lost+found"};
    unsigned n = 0;
    int copy = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    DIR *d = copy >= 0 ? fdopendir(copy) : NULL;
    if (d == NULL) {
        if (copy >= 0)
            (void)close(copy);
        return 0;
    }
    rewinddir(d); /* The duplicate shares the file offset of `fd`. */
    for (const struct dirent *e; (e = readdir(d)) != NULL;) {
        bool is_usual = false;
        for (size_t i = 0; i < sizeof usual / sizeof usual[0]; i++)
            is_usual |= strcmp(e->d_name, usual[i]) == 0;
        n += !is_usual;
    }
    (void)closedir(d);
    return n;
}

/* Set the immutable flag, as `chattr +i` does.  Return: 0, or a negative errno. */
static int make_immutable(int fd, const char *dir)
{
    int flags = 0; /* The kernel uses an int, although the ioctl is declared with a long. */
    int r = ioctl(fd, FS_IOC_GETFLAGS, &flags);
    if (r == 0 && (flags & FS_IMMUTABLE_FL) != 0)
        return 0;
    flags |= FS_IMMUTABLE_FL;
    if (r == 0)
        r = ioctl(fd, FS_IOC_SETFLAGS, &flags);
    int error = r < 0 ? -errno : 0;
    if (r == 0)
        LOG_INFO("made the directory underneath the mount immutable", "dir=%s undo=\"chattr -i\"",
                 log_quote(bytes_str(dir)));
    else
        LOG_INFO("the directory underneath the mount cannot be made immutable: locks taken there "
                 "while nothing is mounted are local to this host",
                 "dir=%s error=\"%s\"", log_quote(bytes_str(dir)), strerror(-error));
    return error;
}

/* Open the directory underneath the mount.  An autofs mount point is skipped: opening it would wait
 * for the mount that this process is about to create, and no process can write underneath it.
 * Return: a descriptor, or -1. */
static int open_bare(const char *dir)
{
    struct statfs fs;
    int path_fd = open(dir, O_PATH | O_NOFOLLOW | O_CLOEXEC), fd = -1;
    if (path_fd >= 0 && fstatfs(path_fd, &fs) == 0 && fs.f_type != AUTOFS_SUPER_MAGIC)
        fd = openat(path_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (path_fd >= 0)
        (void)close(path_fd);
    return fd;
}

int mount_point_prepare(const char *dir, enum guard_mode guard, unsigned *ret_hidden)
{
    int fd = open_bare(dir), r = 0;
    *ret_hidden = 0;
    if (fd < 0)
        return 0; /* Mounting reports the error. */
    *ret_hidden = count_entries(fd);
    if (*ret_hidden == 0 && (guard >= GUARD_ALWAYS || (guard == GUARD_LASTING && is_lasting(dir))))
        r = make_immutable(fd, dir);
    if (guard == GUARD_REQUIRED && count_entries(fd) > 0) /* A file was created in the meantime. */
        r = -ENOTEMPTY;
    (void)close(fd);
    return guard == GUARD_REQUIRED ? r : 0;
}

static unsigned long mount_flags(struct bytes options)
{
    static const struct {
        const char *name;
        unsigned long flag;
    } flags[] = {
        {"ro", MS_RDONLY},        {"noexec", MS_NOEXEC},   {"noatime", MS_NOATIME},
        {"sync", MS_SYNCHRONOUS}, {"dirsync", MS_DIRSYNC},
    };
    unsigned long all = MS_NOSUID | MS_NODEV; /* fusermount3 always sets these too. */
    for (size_t at = 0; at < options.size;) {
        const char *word = (const char *)options.data + at;
        const char *comma = memchr(word, ',', options.size - at);
        size_t n = comma != NULL ? (size_t)(comma - word) : options.size - at;
        for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++)
            if (strlen(flags[i].name) == n && memcmp(flags[i].name, word, n) == 0)
                all |= flags[i].flag;
        at += n + 1;
    }
    return all;
}

int mount_point_mount(const char *dir, const struct options *o)
{
    int fd = open("/dev/fuse", O_RDWR | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    char *data =
        xasprintf("fd=%d,rootmode=%o,user_id=%u,group_id=%u,default_permissions%s", fd,
                  (unsigned)S_IFDIR, getuid(), getgid(), o->allow_other ? ",allow_other" : "");
    unsigned long flags = mount_flags(buf_bytes(&o->fuse));
    int r = mount(o->source, dir, "fuse.holdfast", flags, data) == 0 ? fd : -errno;
    free(data);
    if (r < 0)
        (void)close(fd);
    return r;
}

int mount_point_remount(const char *dir, struct bytes options)
{
    if (!host_is_holdfast(dir))
        return -ENOENT;
    return mount("none", dir, NULL, MS_REMOUNT | mount_flags(options), NULL) == 0 ? 0 : -errno;
}
