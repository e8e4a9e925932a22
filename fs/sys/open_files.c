#include "fs/sys/open_files.h"

#include <dirent.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define DESCRIPTORS_MAX 1024u /* Maximum number of descriptors to inspect. */

/* Suffix of a /proc/PID/fd link whose file was unlinked or whose dentry was invalidated, for
 * example after another process locked and unlocked the name. */
#define DELETED " (deleted)"

static bool ends_with(const char *text, size_t size, const char *name)
{
    size_t n = strlen(name);
    return size > n && text[size - n - 1] == '/' && memcmp(text + size - n, name, n) == 0;
}

static bool is_link_to(const char *text, size_t size, const char *name)
{
    size_t n = sizeof DELETED - 1;
    return ends_with(text, size, name) || (size > n && memcmp(text + size - n, DELETED, n) == 0 &&
                                           ends_with(text, size - n, name));
}

bool open_files_has(uint32_t tid, const char *path)
{
    char name[64], target[PATH_MAX];
    const char *slash = strrchr(path, '/'), *last = slash != NULL ? slash + 1 : path;
    (void)snprintf(name, sizeof name, "/proc/%u/fd", tid);
    DIR *d = tid != 0 ? opendir(name) : NULL;
    const struct dirent *e;
    bool found = false;
    if (d == NULL)
        return false;
    for (unsigned n = 0; !found && n < DESCRIPTORS_MAX && (e = readdir(d)) != NULL; n++) {
        ssize_t size = readlinkat(dirfd(d), e->d_name, target, sizeof target);
        found = size > 0 && is_link_to(target, (size_t)size, last);
    }
    (void)closedir(d);
    return found;
}

uint32_t open_files_umask(uint32_t tid)
{
    static const char key[] = "\nUmask:";
    char name[64], text[256] = {0}; /* The umask is on the second line. */
    (void)snprintf(name, sizeof name, "/proc/%u/status", tid);
    FILE *f = fopen(name, "re");
    if (f == NULL)
        return 022;
    const char *line = fread(text, 1, sizeof text - 1, f) > 0 ? strstr(text, key) : NULL;
    (void)fclose(f);
    return line != NULL ? (uint32_t)strtoul(line + sizeof key - 1, NULL, 8) : 022;
}
