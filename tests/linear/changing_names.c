/* flock on ordinary files while their names are renamed, linked and removed.
 *
 * The history names each lock by the inode number of its file, so the checkers require one lock for
 * a file under all its names.  The name changes are not recorded: they must not affect any lock. */
#include "tests/linear/worker.h"

#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define DIRECTORY "inode0"
#define N_NAMES   3u

static void random_name(struct worker *w, char path[static PATH_LEN])
{
    (void)snprintf(path, PATH_LEN, DIRECTORY "/%u", (unsigned)random_below(&w->random, N_NAMES));
}

/* The file has contents before it gets the name; otherwise a descriptor would lock the name. */
static void publish(struct worker *w, const char *path)
{
    char temporary[PATH_LEN];

    (void)snprintf(temporary, sizeof temporary, DIRECTORY "/%s", w->name);
    int fd = open(temporary, O_CREAT | O_WRONLY | O_CLOEXEC, 0666);
    if (fd < 0)
        return;
    bool written = write(fd, "x", 1) == 1;
    if (close(fd) == 0 && written)
        (void)rename(temporary, path);
}

/* Failures are expected: a name may be missing, taken, or locked on another mount. */
void changing_names_change(struct worker *w)
{
    char from[PATH_LEN], to[PATH_LEN];
    uint64_t choice = random_below(&w->random, 8);

    random_name(w, from);
    random_name(w, to);
    if (choice < 3)
        (void)rename(from, to);
    else if (choice < 6)
        (void)!link(from, to);
    else if (choice == 6)
        (void)unlink(from);
}

bool changing_names_open(struct worker *w, struct hold *h)
{
    char path[PATH_LEN];
    struct stat st;

    random_name(w, path);
    h->fd = open(path, O_RDWR | O_CLOEXEC);
    if (h->fd < 0) {
        if (errno == ENOTCONN || errno == ECONNABORTED)
            w->dead = true;
        else if (errno == ENOENT)
            publish(w, path);
        return false;
    }
    if (fstat(h->fd, &st) < 0)
        return false;
    (void)snprintf(h->path, sizeof h->path, DIRECTORY "/inode-%ju", (uintmax_t)st.st_ino);
    changing_names_change(w);
    return true;
}

/* Return true if the open file is known to have one of the names. */
static bool has_name(int fd)
{
    struct stat own, named;

    if (fstat(fd, &own) < 0)
        return false;
    for (unsigned i = 0; i < N_NAMES; i++) {
        char path[PATH_LEN];
        (void)snprintf(path, sizeof path, DIRECTORY "/%u", i);
        if (stat(path, &named) == 0 && named.st_ino == own.st_ino)
            return true;
    }
    return false;
}

int changing_names_acquire(struct worker *w, struct hold *h, bool wait)
{
    int error = worker_flock(w, h, wait);
    /* A removed file cannot be locked.  A non-blocking flock reports that as a busy lock. */
    return error == ESTALE || (error == EAGAIN && !has_name(h->fd)) ? ECANCELED : error;
}

int changing_names_check(struct worker *w, struct hold *h)
{
    (void)w;
    return fsync(h->fd) < 0 ? errno : 0;
}
