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

/* With the tarball, the dynamic loader's own arguments surround argv[0]. */
static void include_loader_arguments(void)
{
    char text[PROC_STAT_BYTES];
    (void)proc_read(0, "stat", text, sizeof text);
    uintptr_t start = proc_stat_number(text, PROC_STAT_ARGUMENTS_START),
              end = proc_stat_number(text, PROC_STAT_ARGUMENTS_END), known = (uintptr_t)line;
    if (start != 0 && start <= known && known < end) {
        line -= known - start;
        line_bytes = end - start;
    }
}

static void close_between(unsigned first, unsigned last)
{
    if (first > last || syscall(SYS_close_range, first, last, 0) == 0)
        return;
    for (unsigned fd = first; fd <= last && fd < CLOSED_MAX; fd++)
        (void)close((int)fd);
}

void helper_rename(const char *name)
{
    (void)prctl(PR_SET_NAME, name);
    include_loader_arguments();
    if (line_bytes > 0) {
        memset(line, 0, line_bytes);
        (void)snprintf(line, line_bytes, "%s", name);
    }
}

int helper_begin(int link_fd)
{
    sigset_t all;
    proc_unreserve();
    close_between(STDERR_FILENO + 1, (unsigned)link_fd - 1);
    close_between((unsigned)link_fd + 1, ~0u);
    (void)sigfillset(&all);
    return signalfd(-1, &all, SFD_CLOEXEC | SFD_NONBLOCK);
}
