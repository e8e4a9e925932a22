#include "fs/sys/process_tree.h"

#include "raftstore/base/buf.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define STATUS_BYTES 512 /* Enough for the lines of /proc/PID/status up to FDSize. */

void id_list_add(struct id_list *l, uint32_t id)
{
    if ((l->n & (l->n - 1)) == 0) /* The capacity doubles at each power of two. */
        l->ids = xrealloc(l->ids, (l->n > 0 ? 2 * l->n : 1) * sizeof id);
    l->ids[l->n++] = id;
}

static void list_numbers(const char *path, size_t n_max, struct id_list *out)
{
    DIR *d = n_max > 0 ? opendir(path) : NULL;
    if (d == NULL)
        return;
    for (const struct dirent *e; n_max > 0 && (e = readdir(d)) != NULL;) {
        if (e->d_name[0] >= '0' && e->d_name[0] <= '9') {
            id_list_add(out, (uint32_t)strtoul(e->d_name, NULL, 10));
            n_max--;
        }
    }
    (void)closedir(d);
}

void process_list_entries(uint32_t pid, const char *name, size_t n_max, struct id_list *out)
{
    char path[64];
    (void)snprintf(path, sizeof path, "/proc/%u/%s", pid, name);
    list_numbers(path, n_max, out);
}

size_t process_count_threads(uint32_t pid)
{
    char path[64];
    struct stat st;
    (void)snprintf(path, sizeof path, "/proc/%u/task", pid);
    return stat(path, &st) == 0 && st.st_nlink > 2 ? st.st_nlink - 2 : 0;
}

/* Read the start of /proc/TID/status into `text`.  Return: what follows `key` there, or "". */
static const char *status_value(uint32_t tid, const char *key, char text[STATUS_BYTES])
{
    (void)snprintf(text, STATUS_BYTES, "/proc/%u/status", tid);
    int fd = open(text, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return "";
    ssize_t n = read(fd, text, STATUS_BYTES - 1);
    (void)close(fd);
    text[n > 0 ? n : 0] = '\0';
    const char *found = strstr(text, key);
    return found != NULL ? found + strlen(key) : "";
}

char process_state(uint32_t tid)
{
    char text[STATUS_BYTES];
    return status_value(tid, "\nState:\t", text)[0];
}

size_t process_descriptor_slots(uint32_t pid)
{
    char text[STATUS_BYTES];
    return strtoul(status_value(pid, "\nFDSize:", text), NULL, 10);
}

static void search_children(uint32_t tid, struct id_list *out)
{
    char text[STATUS_BYTES];
    struct id_list all = {0};
    unsigned long parent = strtoul(status_value(tid, "\nTgid:", text), NULL, 10);
    list_numbers("/proc", parent != 0 ? SIZE_MAX : 0, &all);
    for (size_t i = 0; i < all.n; i++) {
        if (strtoul(status_value(all.ids[i], "\nPPid:", text), NULL, 10) == parent)
            id_list_add(out, all.ids[i]);
    }
    free(all.ids);
}

static bool read_children(uint32_t pid, uint32_t tid, struct id_list *out)
{
    char path[64];
    (void)snprintf(path, sizeof path, "/proc/%u/task/%u/children", pid, tid);
    FILE *f = fopen(path, "re");
    if (f == NULL)
        return false;
    for (uint32_t child; fscanf(f, "%u", &child) == 1;)
        id_list_add(out, child);
    (void)fclose(f);
    return true;
}

void process_list_children(uint32_t tid, size_t n_threads, struct id_list *out)
{
    struct id_list threads = {0};
    process_list_entries(tid, "task", n_threads, &threads);
    for (size_t i = 0; i < threads.n; i++) {
        if (threads.ids[i] != tid)
            (void)read_children(tid, threads.ids[i], out);
    }
    /* This thread comes last, because it adopts the children of threads that exit meanwhile. */
    if (!read_children(tid, tid, out) && threads.n > 0 &&
        access("/proc/thread-self/children", F_OK) < 0)
        search_children(tid, out);
    free(threads.ids);
}
