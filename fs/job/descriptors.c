#include "fs/job/descriptors.h"

#include "fs/sys/open_files.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/proc.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/kcmp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#define PAIRS_MAX 256u /* Descriptors that one call compares. */

struct descriptor {
    uint64_t ino;
    uint32_t number;
    uint32_t mount_id;
    uint32_t access_mode;
};

uint64_t descriptors_device_of(const char *dir)
{
    struct statx st;
    if (statx(AT_FDCWD, dir, AT_STATX_DONT_SYNC, 0, &st) < 0)
        return 0;
    return makedev(st.stx_dev_major, st.stx_dev_minor);
}

/* Return: 0, or a negative errno. */
static int read_descriptor(uint32_t pid, uint32_t number, struct descriptor *ret)
{
    char path[64], text[128];
    struct statx st;
    (void)snprintf(path, sizeof path, "fdinfo/%u", number);
    ssize_t n = proc_read(pid, path, text, sizeof text);
    if (n <= 0)
        return n < 0 ? (int)n : -ENOENT;
    const char *ino = proc_value(text, "ino");
    *ret = (struct descriptor){strtoull(ino, NULL, 10), number,
                               (uint32_t)strtoul(proc_value(text, "mnt_id"), NULL, 10),
                               (uint32_t)strtoul(proc_value(text, "flags"), NULL, 8) & O_ACCMODE};
    if (ino[0] != '\0')
        return 0;
    /* Linux before 5.14 lacks that line, and does not lock the link. */
    (void)snprintf(path, sizeof path, "/proc/%u/fd/%u", pid, number);
    if (statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, STATX_INO, &st) < 0)
        return -errno;
    ret->ino = st.stx_ino;
    return 0;
}

static int compare(const void *a, const void *b)
{
    const struct descriptor *x = a, *y = b;
    return (x->ino > y->ino) - (x->ino < y->ino);
}

/* /proc/PID shows no descriptor after the main thread has exited. */
static uint32_t living_thread(uint32_t pid)
{
    struct id_list threads = {0};
    if (process_count_threads(pid) > 1 && proc_memory(pid).total == 0)
        (void)process_list_entries(pid, "task", 2, &threads);
    uint32_t thread = threads.n > 0 ? threads.ids[threads.n - 1] : pid;
    free(threads.ids);
    return thread;
}

bool descriptors_read(struct descriptors *d, long *budget)
{
    if (d->is_read)
        return true;
    if (d->list == NULL) {
        d->thread = living_thread(d->pid);
        d->is_hidden = process_list_entries(d->thread, "fdinfo", SIZE_MAX, &d->unread) == -EACCES;
        d->list = xcalloc(d->unread.n + 1, sizeof d->list[0]);
    }
    for (; d->unread.n > 0; --*budget) {
        if (*budget <= 0)
            return false;
        int r = read_descriptor(d->thread, d->unread.ids[--d->unread.n], &d->list[d->n]);
        d->n += r == 0;
        d->is_hidden |= r == -EACCES;
    }
    qsort(d->list, d->n, sizeof d->list[0], compare);
    d->is_hidden = d->is_hidden && d->n == 0 && process_state(d->thread) != 'Z';
    d->is_read = true;
    return true;
}

/* Return true if the process sees `mount_id` as another file system, such as a second mount of the
 * cluster.  A detached mount is not listed, and counts as this one. */
static bool is_other_mount(uint32_t pid, uint32_t mount_id, uint64_t device)
{
    unsigned id = 0, major_number = 0, minor_number = 0;
    bool found = false;
    FILE *f = device != 0 ? proc_open(pid, "mountinfo") : NULL;
    if (f == NULL)
        return false;
    while (!found && fscanf(f, "%u %*u %u:%u%*[^\n]", &id, &major_number, &minor_number) == 3)
        found = id == mount_id;
    proc_close(f);
    return found && makedev(major_number, minor_number) != device;
}

/* Return the positions in `d->list` of the descriptors for `file`. */
static struct id_list find(struct descriptors *d, const struct file_identity *file)
{
    struct id_list found = {0};
    assert(d->is_read);
    for (unsigned i = 0; i < FILE_IDENTITY_INOS && found.n == 0; i++) {
        const struct descriptor key = {.ino = file->inos[i]};
        const struct descriptor *at = bsearch(&key, d->list, d->n, sizeof key, compare);
        if (at == NULL || key.ino == 0)
            continue;
        while (at > d->list && at[-1].ino == key.ino)
            at--;
        for (; at < d->list + d->n && at->ino == key.ino; at++) {
            if (!is_other_mount(d->thread, at->mount_id, file->device))
                id_list_add(&found, (uint32_t)(at - d->list));
        }
    }
    return found;
}

bool descriptors_may_have(struct descriptors *d, const struct file_identity *file)
{
    struct id_list found = find(d, file);
    free(found.ids);
    return found.n > 0 || d->is_hidden;
}

/* kcmp(2) blocks during an exec, which a running process can begin at any moment. */
static bool can_compare(uint32_t pid)
{
    char state = process_state(pid);
    return (state == 'S' || state == 'T') && open_files_has_program(pid);
}

/* @i, @k: positions in the two lists. */
static enum sharing
compare_opens(const struct descriptors *a, uint32_t i, const struct descriptors *b, uint32_t k)
{
    if (a->list[i].access_mode != b->list[k].access_mode)
        return SHARING_NONE;
    if (!can_compare(a->thread) || !can_compare(b->thread))
        return SHARING_UNKNOWN;
    long r = syscall(SYS_kcmp, (pid_t)a->thread, (pid_t)b->thread, KCMP_FILE,
                     (unsigned long)a->list[i].number, (unsigned long)b->list[k].number);
    if (r < 0)
        return SHARING_UNKNOWN;
    return r == 0 ? SHARING_ALL : SHARING_NONE;
}

size_t descriptors_count_opens(struct descriptors *d, const struct file_identity *file)
{
    struct id_list found = find(d, file);
    size_t n = found.n;
    for (size_t i = 1; i < found.n && found.n <= PAIRS_MAX; i++)
        n -= compare_opens(d, found.ids[i - 1], d, found.ids[i]) == SHARING_ALL;
    free(found.ids);
    return n;
}

enum sharing
descriptors_compare(struct descriptors *a, struct descriptors *b, const struct file_identity *file)
{
    struct id_list x = find(a, file), y = find(b, file);
    bool has_all = x.n > 0 && y.n > 0 && x.n * y.n <= PAIRS_MAX, has_none = has_all;
    for (size_t k = 0; k < y.n && (has_all || has_none); k++) {
        enum sharing pair = SHARING_NONE;
        for (size_t i = 0; i < x.n && pair == SHARING_NONE; i++)
            pair = compare_opens(a, x.ids[i], b, y.ids[k]);
        has_all &= pair == SHARING_ALL;
        has_none &= pair == SHARING_NONE;
    }
    free(x.ids);
    free(y.ids);
    if (has_all)
        return SHARING_ALL;
    return has_none ? SHARING_NONE : SHARING_UNKNOWN;
}

bool descriptors_are_closing(const struct descriptors *d)
{
    char text[16];
    if (d->n == 0)
        return !d->is_hidden;
    /* The read below blocks during an exec, which closes descriptors too. */
    if (!open_files_has_program(d->thread))
        return true;
    return process_state(d->thread) != 'R' &&
           proc_read(d->thread, "syscall", text, sizeof text) > 0 &&
           strtol(text, NULL, 10) == SYS_close;
}
