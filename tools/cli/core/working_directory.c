#include "tools/cli/core/working_directory.h"

#include "tools/cli/core/wait.h"

#include <errno.h>
#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

#define DETACHED " (deleted)" /* What /proc appends to the path of a detached directory. */

/* Return the path that the working directory had, if that path still leads to it. */
static char *find_detached(void)
{
    char path[PATH_MAX] = "";
    struct stat named, here;
    ssize_t n = readlink("/proc/self/cwd", path, sizeof path - 1) - (ssize_t)strlen(DETACHED);
    if (n > 0 && strcmp(path + n, DETACHED) == 0)
        path[n] = '\0';
    /* During an outage, "." fails without queueing behind other lookups of the name. */
    if (stat(".", &here) < 0 || stat(path, &named) < 0)
        return NULL;
    errno = ENOENT;
    return named.st_dev == here.st_dev && named.st_ino == here.st_ino ? xstrdup(path) : NULL;
}

char *cli_working_directory(void)
{
    char *path = getcwd(NULL, 0);
    if (path != NULL || errno != ENOENT)
        return path;
    do
        path = find_detached();
    while (path == NULL && cli_wait_retries_call("."));
    return path;
}

int cli_fail_working_directory(int code, const char *argument)
{
    if (errno == ETIMEDOUT)
        return cli_fail_mount("the working directory");
    return cli_fail(code, "cannot get the working directory for %s: %s; use an absolute path",
                    argument, strerror(errno));
}
