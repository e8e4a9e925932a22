#include "fs/host/job/descriptors.h"

#include "fs/host/sys/locked_proc.h"
#include "fs/host/sys/open_files.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/proc.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#define PAIRS_MAX    256u /* Descriptors that one call compares. */
#define BLOCKED_COST 256  /* A blocked read takes as long as this many others. */

uint64_t descriptors_device_of(const char *dir)
{
    struct statx st;
    if (statx(AT_FDCWD, dir, AT_STATX_DONT_SYNC, 0, &st) < 0)
        return 0;
    return makedev(st.stx_dev_major, st.stx_dev_minor);
}

static int compare(const void *a, const void *b)
{
    const struct proc_descriptor *x = a, *y = b;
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

/* Read the last `n` unread descriptors.  Return: false, without a change, if one of them is locked. */
static bool read_batch(struct descriptors *d, size_t n, long *budget)
{
    struct proc_descriptor batch[LOCKED_PROC_BATCH];
    for (size_t i = 0; i < n; i++)
        batch[i] = (struct proc_descriptor){.number = d->unread.ids[d->unread.n - 1 - i]};
    if (locked_proc_descriptors(d->thread, batch, n) < 0) {
        *budget -= BLOCKED_COST;
        return false;
    }
    for (size_t i = 0; i < n; i++) {
        if (batch[i].error == 0)
            d->list[d->n++] = batch[i];
        d->is_hidden |= batch[i].error == -EACCES;
    }
    d->unread.n -= n;
    *budget -= (long)n;
    return true;
}

/* Read up to `n` descriptors, until the first locked one.  Skip that if it is an epoll instance or
 * another anonymous file.  A file with a path may be on the mount, and stays unread for a retry. */
static void read_until_locked(struct descriptors *d, size_t n, long *budget)
{
    while (n > 0 && read_batch(d, 1, budget))
        n--;
    if (n == 0)
        return;
    int has_path = locked_proc_has_path(d->thread, d->unread.ids[d->unread.n - 1]);
    if (has_path != 1)
        d->unread.n--;
    /* Before Linux 5.14, every descriptor needs its link, which an exec may have locked. */
    d->is_hidden |= has_path == -EWOULDBLOCK;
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
    while (d->unread.n > 0) {
        if (*budget <= 0)
            return false;
        size_t n = MIN(MIN(d->unread.n, LOCKED_PROC_BATCH), (size_t)*budget);
        if (!read_batch(d, n, budget))
            read_until_locked(d, n, budget);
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
        const struct proc_descriptor key = {.ino = file->inos[i]};
        const struct proc_descriptor *at = bsearch(&key, d->list, d->n, sizeof key, compare);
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

/* A process that runs or is in an exec may have closed the descriptors that were read. */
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
    int r = locked_proc_is_same_open(a->thread, a->list[i].number, b->thread, b->list[k].number);
    if (r < 0)
        return SHARING_UNKNOWN;
    return r == 1 ? SHARING_ALL : SHARING_NONE;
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
    if (!open_files_has_program(d->thread)) /* An exec closes descriptors too. */
        return true;
    if (process_state(d->thread) == 'R')
        return false;
    ssize_t n = locked_proc_read(d->thread, "syscall", text, sizeof text);
    return n == -EWOULDBLOCK || (n > 0 && strtol(text, NULL, 10) == SYS_close);
}
