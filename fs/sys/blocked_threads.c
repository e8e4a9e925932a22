#include "fs/sys/blocked_threads.h"

#include <dirent.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static bool file_contains(pid_t thread, const char *name, const char *wanted)
{
    char path[64], text[256];
    (void)snprintf(path, sizeof path, "/proc/%d/%s", (int)thread, name);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    ssize_t n = read(fd, text, sizeof text - 1);
    (void)close(fd);
    text[n > 0 ? n : 0] = '\0';
    return strstr(text, wanted) != NULL;
}

/* Return the next numeric entry of a directory, which may be NULL.  At the end, close the directory
 * and return 0. */
static pid_t next_id(DIR *d)
{
    if (d == NULL)
        return 0;
    for (const struct dirent *e = readdir(d); e != NULL; e = readdir(d)) {
        pid_t id = (pid_t)strtol(e->d_name, NULL, 10);
        if (id > 0)
            return id;
    }
    (void)closedir(d);
    return 0;
}

bool blocked_threads_has_unread(int fuse_fd)
{
    return fuse_fd < 0 || poll(&(struct pollfd){fuse_fd, POLLIN, 0}, 1, 0) != 0;
}

void blocked_threads_find(uid_t uid,
                          int fuse_fd,
                          bool is_busy,
                          void (*visit)(void *arg, pid_t thread, bool awaits_reply),
                          void *arg)
{
    bool has_unread = blocked_threads_has_unread(fuse_fd);
    DIR *processes = is_busy || has_unread ? opendir("/proc") : NULL;
    for (pid_t pid = next_id(processes); pid != 0; pid = next_id(processes)) {
        char path[64];
        struct stat st;
        (void)snprintf(path, sizeof path, "/proc/%d/task", (int)pid);
        DIR *threads = stat(path, &st) == 0 && st.st_uid == uid ? opendir(path) : NULL;
        for (pid_t thread = next_id(threads); thread != 0; thread = next_id(threads)) {
            if (file_contains(thread, "status", "\nState:\tD"))
                visit(arg, thread, false);
            else if (has_unread && file_contains(thread, "wchan", "request_wait_answer"))
                visit(arg, thread, true);
        }
    }
}
