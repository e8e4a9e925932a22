#include "raftstore/base/process_tree.h"

#include "raftstore/base/buf.h"
#include "raftstore/base/proc.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define STATUS_BYTES 512 /* Enough for the lines of /proc/PID/status up to FDSize. */

/* In the directory /proc, the position of a process exceeds its PID by at least this much. */
#define FIRST_PID_OFFSET 256

void id_list_add(struct id_list *l, uint32_t id)
{
    ARRAY_RESERVE(l->ids, l->n, l->n_alloc);
    l->ids[l->n++] = id;
}

bool id_list_has(const struct id_list *l, uint32_t id)
{
    for (size_t i = 0; i < l->n; i++) {
        if (l->ids[i] == id)
            return true;
    }
    return false;
}

bool process_is_absent(int error)
{
    return error == ENOENT || error == ESRCH || error == EACCES || error == EPERM;
}

int process_list_entries(uint32_t pid, const char *name, size_t n_max, struct id_list *out)
{
    if (n_max == 0)
        return 0;
    DIR *d = proc_open_directory(pid, name);
    if (d == NULL)
        return -errno;
    for (const struct dirent *e; n_max > 0 && (e = readdir(d)) != NULL;) {
        if (e->d_name[0] >= '0' && e->d_name[0] <= '9') {
            id_list_add(out, (uint32_t)strtoul(e->d_name, NULL, 10));
            n_max--;
        }
    }
    proc_close_directory(d);
    return 0;
}

int process_list_all(struct id_list *out)
{
    return process_list_entries(0, "..", SIZE_MAX, out);
}

int process_list_range(uint32_t after, uint32_t last, size_t n_max, struct id_list *out)
{
    /* readdir(3) would make the kernel look up a thousand processes beyond `last`. */
    alignas(struct dirent64) char entries[1024];
    if (after >= last)
        return 0;
    DIR *d = proc_open_directory(0, "..");
    if (d == NULL)
        return -errno;
    ssize_t n = lseek(dirfd(d), (off_t)after + FIRST_PID_OFFSET, SEEK_SET);
    for (uint32_t pid = 0; n > 0 && pid < last && n_max > 0;) {
        n = getdents64(dirfd(d), entries, sizeof entries);
        for (ssize_t at = 0; at < n && n_max > 0;) {
            const struct dirent64 *e = (const void *)(entries + at);
            pid = (uint32_t)strtoul(e->d_name, NULL, 10);
            at += e->d_reclen;
            if (pid > after && pid <= last) {
                id_list_add(out, pid);
                n_max--;
            }
        }
    }
    int status = n < 0 ? -errno : 0;
    proc_close_directory(d);
    return status;
}

size_t process_count_threads(uint32_t pid)
{
    char path[64];
    struct stat st;
    (void)snprintf(path, sizeof path, "/proc/%u/task", pid);
    return stat(path, &st) == 0 && st.st_nlink > 2 ? st.st_nlink - 2 : 0;
}

char process_state(uint32_t tid)
{
    char text[STATUS_BYTES];
    (void)proc_read(tid, "status", text, sizeof text);
    return proc_value(text, "State")[0];
}

uint32_t process_leader_of(uint32_t tid)
{
    return (uint32_t)strtoul(proc_caller_value(tid, "Tgid"), NULL, 10);
}

uint32_t process_parent_of(uint32_t pid)
{
    return (uint32_t)proc_status_number(pid, "PPid", 10, 0);
}

bool process_search_children(uint32_t parent, struct id_list *out)
{
    struct id_list all = {0};
    bool is_complete = parent == 0 || process_list_all(&all) == 0;
    for (size_t i = 0; i < all.n; i++) {
        if (process_parent_of(all.ids[i]) == parent)
            id_list_add(out, all.ids[i]);
    }
    free(all.ids);
    return is_complete;
}

static int read_children(uint32_t pid, uint32_t tid, struct id_list *out)
{
    char name[32];
    (void)snprintf(name, sizeof name, "task/%u/children", tid);
    FILE *f = proc_open(pid, name);
    if (f == NULL)
        return -errno;
    for (uint32_t child; fscanf(f, "%u", &child) == 1;)
        id_list_add(out, child);
    proc_close(f);
    return 0;
}

static bool is_known(int status)
{
    return status == 0 || process_is_absent(-status);
}

bool process_list_children(uint32_t tid, size_t n_threads, struct id_list *out)
{
    struct id_list threads = {0};
    bool is_complete = is_known(process_list_entries(tid, "task", n_threads, &threads));
    for (size_t i = 0; i < threads.n; i++) {
        if (threads.ids[i] != tid)
            is_complete &= is_known(read_children(tid, threads.ids[i], out));
    }
    /* This thread comes last, because it adopts the children of threads that exit meanwhile. */
    int status = read_children(tid, tid, out);
    if (status == -ENOENT && threads.n > 0 && access("/proc/thread-self/children", F_OK) < 0)
        is_complete &= process_search_children(process_leader_of(tid), out);
    free(threads.ids);
    return is_complete && is_known(status);
}
