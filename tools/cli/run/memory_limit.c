/* Warns about memory.high of cgroup v2, above which the kernel throttles the guard with its job. */
#include "tools/cli/run/run.h"

#include "raftstore/base/proc.h"

#include <ctype.h>
#include <limits.h>
#include <stdio.h>

static bool is_limited(const char *path)
{
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return false;
    bool is_number = isdigit(fgetc(file)) != 0; /* Without a limit, the file contains "max". */
    (void)fclose(file);
    return is_number;
}

void memory_limit_warn(run_reporter *report)
{
    char text[PATH_MAX] = "\n", path[PATH_MAX + 32];
    (void)proc_read(0, "cgroup", text + 1, sizeof text - 1);
    char *group = strstr(text, "\n0::/");
    if (group == NULL)
        return;
    group += strlen("\n0::");
    /* The limit of an ancestor applies too. */
    for (char *end = strchrnul(group, '\n'); end != NULL; end = strrchr(group, '/')) {
        *end = '\0';
        (void)snprintf(path, sizeof path, "/sys/fs/cgroup%s/memory.high", group);
        if (strcmp(group, "/") != 0 && is_limited(path)) {
            report("warning: above the limit in %s, the job can outlive its locks; "
                   "use MemoryMax= instead of MemoryHigh=",
                   path);
            return;
        }
    }
}
