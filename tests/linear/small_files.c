/* Worker operations on small files, recorded in the history (history.py): write, read, remove, and
 * create with O_EXCL.
 *
 * Each text is unique and all have the same length, so a text identifies its writer.  All workers
 * switch to new names every few seconds, because an operation with an unknown result may take
 * effect at any later time, which would make a name uncheckable.  Each history has its own names, because
 * it is checked without the writes of the others. */
#include "tests/linear/worker.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define NAMES_NS  (4000 * MS) /* How long one set of names is used. */
#define TEXT_LEN  40u
#define TEXT_SIZE 65536u

static void write_text(struct worker *w, const char *path)
{
    char text[TEXT_LEN + 1], keys[64];

    (void)snprintf(text, sizeof text, "%s-%u", w->name, w->n + 1);
    (void)snprintf(keys, sizeof keys, " text=%s", text);
    memset(text + strlen(text), '\n', TEXT_LEN - strlen(text));
    /* The operation includes the open, which leaves an empty file if the worker is killed or the
     * write fails.  The outcome of a failed write is therefore unknown. */
    unsigned n = worker_invoke(w, "write", path, keys);
    int fd = open(path, O_CREAT | O_WRONLY | O_CLOEXEC, 0666);
    if (fd < 0) {
        worker_answer(w, n, ECANCELED, "");
        return;
    }
    int error = write(fd, text, TEXT_LEN) == TEXT_LEN ? 0 : errno;
    worker_answer(w, n, error == ESTALE || error == EPERM ? EINPROGRESS : error, "");
    (void)close(fd);
}

static void read_text(struct worker *w, const char *path)
{
    static char text[TEXT_SIZE];
    char keys[64] = " held=1"; /* A lease reads as its report. */

    unsigned n = worker_invoke(w, "look", path, "");
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t size = fd < 0 ? -1 : read(fd, text, sizeof text - 1);
    int error = size < 0 ? errno : 0;
    text[size < 0 ? 0 : size] = '\0';
    if (fd < 0 && error == ENOENT)
        (void)snprintf(keys, sizeof keys, " free=1");
    else if (strncmp(text, "owner=", 6) != 0)
        (void)snprintf(keys, sizeof keys, " text=%.*s", (int)strcspn(text, "\n"), text);
    worker_answer(w, n, fd < 0 && error == ENOENT ? 0 : error, keys);
    if (fd >= 0)
        (void)close(fd);
}

static void remove_file(struct worker *w, const char *path)
{
    unsigned n = worker_invoke(w, "remove", path, "");
    worker_answer(w, n, unlink(path) < 0 ? errno : 0, "");
}

/* A file created this way is also a lock, which is released shortly afterwards. */
static void make_file(struct worker *w, const char *path)
{
    char keys[64];

    (void)snprintf(keys, sizeof keys, " ttl_ms=%" PRIu64, w->ttl_ns / MS);
    unsigned n = worker_invoke(w, "make", path, keys);
    int fd = open(path, O_CREAT | O_EXCL | O_RDWR | O_CLOEXEC, 0666);
    worker_answer(w, n, fd < 0 ? errno : 0, "");
    if (fd < 0)
        return;
    worker_pause_ms(w, 0, 20);
    (void)snprintf(keys, sizeof keys, " of=%u", n);
    n = worker_invoke(w, "unmake", path, keys);
    worker_answer(w, n, unlink(path) < 0 ? errno : 0, "");
    (void)close(fd);
}

void small_files_cycle(struct worker *w)
{
    static void (*const does[])(struct worker *w, const char *path) = {
        write_text, write_text, read_text, read_text, read_text, remove_file, make_file};
    char path[PATH_LEN];
    uint64_t i = random_below(&w->random, w->n_locks);

    /* Sometimes use the names of an earlier period. */
    uint64_t epoch = worker_now_ns() / NAMES_NS;
    bool looks_back = random_below(&w->random, 8) == 0;
    (void)snprintf(path, sizeof path, "file%" PRIu64 "/%s-%" PRIu64, i, w->history,
                   looks_back ? epoch - 1 - random_below(&w->random, 3) : epoch);
    if (looks_back)
        read_text(w, path);
    else
        does[random_below(&w->random, sizeof does / sizeof does[0])](w, path);
    worker_pause_ms(w, 1, 30);
}
