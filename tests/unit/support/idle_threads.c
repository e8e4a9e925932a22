#include "tests/unit/support/idle_threads.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define SWITCHES_FIELD "\nvoluntary_ctxt_switches:"

/* Return the number of times that the thread has blocked, or -1 if it is not blocked now. */
static int64_t times_blocked(int tasks, const char *thread)
{
    char path[300], text[16384];
    (void)snprintf(path, sizeof path, "%s/status", thread);
    int fd = openat(tasks, path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return -1; /* The thread is exiting. */
    ssize_t size = read(fd, text, sizeof text - 1);
    (void)close(fd);
    text[size > 0 ? size : 0] = '\0';
    const char *switches = strstr(text, SWITCHES_FIELD);
    if (switches == NULL || strstr(text, "\nState:\tS") == NULL)
        return -1;
    return strtoll(switches + strlen(SWITCHES_FIELD), NULL, 10);
}

/* Return the sum of times_blocked() over the other threads, or -1 if one of them is not blocked. */
static int64_t scan_threads(void)
{
    DIR *tasks = opendir("/proc/self/task");
    if (tasks == NULL) {
        perror("open /proc/self/task");
        abort();
    }
    int64_t sum = 0;
    for (struct dirent *e; sum >= 0 && (e = readdir(tasks)) != NULL;) {
        if (e->d_name[0] == '.' || strtol(e->d_name, NULL, 10) == gettid())
            continue;
        int64_t n = times_blocked(dirfd(tasks), e->d_name);
        sum = n < 0 ? -1 : sum + n + 1;
    }
    (void)closedir(tasks);
    return sum;
}

bool threads_are_idle(void)
{
    /* A scan is not atomic: a thread can wake one that was already scanned and then block.  Two equal
     * scans show that no thread ran in between. */
    int64_t first = scan_threads();
    return first == 0 || (first > 0 && scan_threads() == first);
}

void threads_wait_idle(void)
{
    while (!threads_are_idle())
        (void)usleep(200);
}
