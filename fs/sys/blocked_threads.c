#include "fs/sys/blocked_threads.h"

#include "fs/sys/process_tree.h"

#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define FEW_THREADS 256u /* The caller can remember this many sleeping threads of one holder. */

static bool is_in_request(pid_t thread)
{
    char path[64], text[256];
    (void)snprintf(path, sizeof path, "/proc/%d/wchan", (int)thread);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    ssize_t n = read(fd, text, sizeof text - 1);
    (void)close(fd);
    text[n > 0 ? n : 0] = '\0';
    /* A compiler may inline the function that waits into one of its callers. */
    return strstr(text, "request_wait_answer") != NULL ||
           (strstr(text, "fuse_") != NULL && strstr(text, "request") != NULL);
}

bool blocked_threads_has_unread(int fuse_fd)
{
    return fuse_fd < 0 || poll(&(struct pollfd){fuse_fd, POLLIN, 0}, 1, 0) != 0;
}

void blocked_threads_find(uint32_t holder,
                          int fuse_fd,
                          bool is_busy,
                          void (*visit)(void *arg, pid_t thread, bool awaits_reply),
                          void *arg)
{
    bool has_unread = blocked_threads_has_unread(fuse_fd);
    struct id_list processes = {0}, threads = {0};
    if (holder != 0 && (is_busy || has_unread))
        id_list_add(&processes, holder);
    for (size_t i = 0; i < processes.n; i++) {
        process_list_entries(processes.ids[i], "task", SIZE_MAX, &threads);
        process_list_children(processes.ids[i], SIZE_MAX, &processes);
    }
    /* Some kernels do not show where a thread sleeps.  The unread requests will identify their
     * threads, so any sleeping thread can be a candidate. */
    bool takes_all = fuse_fd >= 0 && threads.n <= FEW_THREADS;
    for (size_t i = 0; i < threads.n; i++) {
        pid_t thread = (pid_t)threads.ids[i];
        char state = process_state(threads.ids[i]);
        if (state == 'D')
            visit(arg, thread, false);
        else if (has_unread && state == 'S' && (takes_all || is_in_request(thread)))
            visit(arg, thread, true);
    }
    free(processes.ids);
    free(threads.ids);
}
