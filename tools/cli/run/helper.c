#include "tools/cli/run/guard.h"

#include "raftstore/base/proc.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/syscall.h>
#include <unistd.h>

#define CLOSED_MAX 4096 /* Descriptors to close one by one if a sandbox forbids close_range(2). */

static char *line;
static size_t line_bytes;

void helper_set_command_line(int argc, char **argv)
{
    line = argv[0];
    for (int i = 0; i < argc && argv[i] == line + line_bytes; i++)
        line_bytes += strlen(argv[i]) + 1;
}

static void close_between(unsigned first, unsigned last)
{
    if (first > last || syscall(SYS_close_range, first, last, 0) == 0)
        return;
    for (unsigned fd = first; fd <= last && fd < CLOSED_MAX; fd++)
        (void)close((int)fd);
}

int helper_begin(const char *name, int link_fd)
{
    sigset_t all;
    (void)prctl(PR_SET_NAME, name);
    if (line_bytes > 0) {
        memset(line, 0, line_bytes);
        (void)snprintf(line, line_bytes, "%s", name);
    }
    proc_unreserve();
    close_between(STDERR_FILENO + 1, (unsigned)link_fd - 1);
    close_between((unsigned)link_fd + 1, ~0u);
    (void)sigfillset(&all);
    return signalfd(-1, &all, SFD_CLOEXEC | SFD_NONBLOCK);
}
