#include "raftstore/store/store_files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "raftstore/base/buf.h"
#include "raftstore/store/store_sql.h"
#include "raftstore/store/store_wal.h"

char *files_path(const char *directory, const char *name)
{
    return xasprintf("%s/%s", directory, name);
}

char *files_log_path(const char *directory, uint64_t seq)
{
    return xasprintf("%s/log-%08" PRIu64 ".db", directory, seq);
}

char *files_snapshot_path(const char *directory, uint64_t index)
{
    return xasprintf("%s/snapshot-%" PRIu64 ".db", directory, index);
}

/* Report that the data directory cannot be created. A missing parent is a mistake in the path, so
 * its message omits the remedy for disk errors. */
static int fail_mkdir(int error, const char *directory, char **ret_message)
{
    if (error != -ENOENT && error != -ENOTDIR)
        return fail_with(error, directory, "cannot create the data directory", ret_message);
    *ret_message =
        xasprintf("%s: cannot create the data directory: %s; %s", directory, strerror(-error),
                  directory[0] == '~' ? "\"~\" is not expanded here, so use an absolute path"
                                      : "create its parent directory or correct the path");
    return error;
}

int files_lock_directory(const char *directory, int *ret_fd, char **ret_message)
{
    if (mkdir(directory, 0700) != 0 && errno != EEXIST)
        return fail_mkdir(-errno, directory, ret_message);
    char *path = files_path(directory, "LOCK");
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    int error = 0;
    if (fd < 0)
        error = fail_with(-errno, path, "cannot open", ret_message);
    else if (flock(fd, LOCK_EX | LOCK_NB) != 0)
        error = fail_with(errno == EWOULDBLOCK ? -EBUSY : -errno, path,
                          "the data directory is in use by another process", ret_message);
    free(path);
    if (error != 0) {
        if (fd >= 0)
            (void)close(fd);
        return error;
    }
    *ret_fd = fd;
    return 0;
}

int files_sync(const char *path, char **ret_message)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return fail_with(-errno, path, "cannot open", ret_message);
    int error = fsync(fd) != 0 ? -errno : 0;
    (void)close(fd); /* Nothing was written through this descriptor. */
    return error == 0 ? 0 : fail_with(error, path, "cannot sync to disk", ret_message);
}

int files_rename(const char *from, const char *to, char **ret_message)
{
    if (rename(from, to) != 0)
        return fail_with(-errno, from, "cannot rename", ret_message);
    return 0;
}

int files_remove(const char *path, char **ret_message)
{
    if (unlink(path) != 0 && errno != ENOENT)
        return fail_with(-errno, path, "cannot remove", ret_message);
    return 0;
}

int files_remove_database(const char *path, char **ret_message)
{
    static const char *const suffixes[] = {"-wal", "-shm", "-journal", ""};
    for (size_t i = 0; i < sizeof suffixes / sizeof *suffixes; i++) {
        char *name = xasprintf("%s%s", path, suffixes[i]);
        int error = files_remove(name, ret_message);
        free(name);
        if (error != 0)
            return error;
    }
    return 0;
}

[[nodiscard]] static int write_zeros(int fd, size_t size)
{
    static const uint8_t zeros[64 * 1024];
    for (size_t done = 0; done < size;) {
        size_t chunk = size - done < sizeof zeros ? size - done : sizeof zeros;
        ssize_t n = pwrite(fd, zeros, chunk, (off_t)done);
        if (n < 0 && errno == EINTR)
            continue;
        if (n <= 0)
            return n < 0 ? -errno : -EIO;
        done += (size_t)n;
    }
    return fdatasync(fd) != 0 ? -errno : 0;
}

/* Return true if a spare WAL of this size is available for reuse. */
static bool spare_fits(const char *spare, size_t size)
{
    struct stat st;
    return spare != NULL && lstat(spare, &st) == 0 && S_ISREG(st.st_mode) &&
           (size_t)st.st_size == size;
}

int files_make_wal(const char *path, const char *spare, size_t size_bytes, char **ret_message)
{
    bool reuse = spare_fits(spare, size_bytes);
    const char *made = reuse ? spare : path;
    int fd =
        open(made, reuse ? O_WRONLY | O_CLOEXEC : O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0)
        return fail_with(-errno, made, "cannot open", ret_message);
    /* SQLite treats a WAL with a zeroed header as empty. The zeros must be durable before the
     * rename, or the old pages could be replayed into the new database. */
    int error = write_zeros(fd, reuse ? WAL_HEADER_BYTES : size_bytes);
    if (close(fd) != 0 && error == 0)
        error = -errno;
    if (error != 0)
        return fail_with(error, made, "cannot write", ret_message);
    return reuse ? files_rename(spare, path, ret_message) : 0;
}

bool files_exist(const char *path)
{
    struct stat st;
    return lstat(path, &st) == 0;
}

uint64_t files_size(const char *path)
{
    struct stat st;
    return lstat(path, &st) == 0 ? (uint64_t)st.st_size : 0;
}

/* Match PREFIX, a number and SUFFIX. Return: the text after the suffix, or NULL if there is no
 * match. */
static const char *
match(const char *name, const char *prefix, const char *suffix, uint64_t *ret_number)
{
    size_t n = strlen(prefix);
    if (strncmp(name, prefix, n) != 0 || name[n] < '0' || name[n] > '9')
        return NULL;
    char *end;
    errno = 0;
    uint64_t number = strtoull(name + n, &end, 10);
    if (errno != 0 || strncmp(end, suffix, strlen(suffix)) != 0)
        return NULL;
    *ret_number = number;
    return end + strlen(suffix);
}

static enum files_kind kind_of(const char *name, uint64_t *ret_number)
{
    *ret_number = 0;
    const char *rest;
    if (strcmp(name, "meta.db") == 0)
        return FILES_META;
    if (strncmp(name, "meta-new.db", 11) == 0)
        return FILES_TEMPORARY;
    if ((rest = match(name, "log-", ".db", ret_number)) != NULL)
        return *rest == '\0' ? FILES_LOG : *rest == '-' ? FILES_AUXILIARY : FILES_OTHER;
    if ((rest = match(name, "snapshot-", ".db", ret_number)) != NULL)
        return *rest == '\0' ? FILES_SNAPSHOT : *rest == '-' ? FILES_AUXILIARY : FILES_OTHER;
    if (match(name, "incoming-", ".db", ret_number) != NULL ||
        match(name, "image-", ".db", ret_number) != NULL)
        return FILES_TEMPORARY;
    return FILES_OTHER;
}

int files_visit(const char *directory,
                int (*visit)(void *arg, enum files_kind kind, const char *name, uint64_t number),
                void *arg,
                char **ret_message)
{
    DIR *d = opendir(directory);
    if (d == NULL)
        return fail_with(-errno, directory, "cannot read", ret_message);
    int error = 0;
    for (;;) {
        errno = 0;
        struct dirent *e = readdir(d);
        if (e == NULL) {
            if (errno != 0)
                error = fail_with(-errno, directory, "cannot read", ret_message);
            break;
        }
        uint64_t number;
        enum files_kind kind = kind_of(e->d_name, &number);
        error = visit(arg, kind, e->d_name, number);
        if (error != 0)
            break;
    }
    (void)closedir(d); /* Read-only, so errors do not matter. */
    return error;
}
