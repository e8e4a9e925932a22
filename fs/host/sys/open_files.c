#include "fs/host/sys/open_files.h"

#include "raftstore/base/proc.h"

#include <dirent.h>
#include <limits.h>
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

/* On some kernels, the links in /proc/TID/fd are locked from the time that exec(2) unmaps the old
 * program until just before it maps the new one, and exec(2) sends its FLUSH in between. */
bool open_files_has_program(uint32_t tid)
{
    uint64_t size = tid != 0 ? proc_status_number(tid, "VmExe", 10, UINT64_MAX) : 0;
    /* A long list of groups can push the line beyond the part that is read. */
    return (size != UINT64_MAX ? size : proc_memory(tid).text) > 0;
}

bool open_files_has(uint32_t tid, const char *path)
{
    char target[PATH_MAX];
    const char *slash = strrchr(path, '/'), *last = slash != NULL ? slash + 1 : path;
    DIR *d = open_files_has_program(tid) ? proc_open_directory(tid, "fd") : NULL;
    const struct dirent *e;
    bool found = false;
    if (d == NULL)
        return false;
    for (unsigned n = 0; !found && n < DESCRIPTORS_MAX && (e = readdir(d)) != NULL; n++) {
        ssize_t size = readlinkat(dirfd(d), e->d_name, target, sizeof target);
        found = size > 0 && is_link_to(target, (size_t)size, last);
    }
    proc_close_directory(d);
    return found;
}

int open_files_groups(uint32_t tid, int n_max, gid_t *ret_groups)
{
    char *end;
    int n = 0;
    const char *at = tid != 0 ? proc_caller_value(tid, "Groups") : "";
    for (; *at >= '0' && *at <= '9' && n < n_max; at = end + strspn(end, " "))
        ret_groups[n++] = (gid_t)strtoul(at, &end, 10);
    return *at == '\n' ? n : -1;
}

uint32_t open_files_umask(uint32_t tid)
{
    const char *value = tid != 0 ? proc_caller_value(tid, "Umask") : "";
    return value[0] != '\0' ? (uint32_t)strtoul(value, NULL, 8) : 022;
}
