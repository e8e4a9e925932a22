/* Detects a relative path that would lead to a Holdfast mount if that mount were available. */
#include "tools/cli/run/run.h"

#include <dirent.h>
#include <glob.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

/* Return true if the normalized absolute path `file` is `directory` or is below it. */
static bool is_within(const char *file, const char *directory)
{
    char *top = place_join("/", directory);
    size_t n = top != NULL ? strlen(top) : 0;
    bool within = n > 0 && strncmp(file, top, n) == 0 && (file[n] == '\0' || file[n] == '/');
    free(top);
    return within;
}

/* Return true if `table`, in the format of fstab(5), lists a Holdfast mount that contains `file`. */
static bool is_listed(const char *table, const char *file)
{
    FILE *entries = setmntent(table, "re");
    const struct mntent *e;
    bool listed = false;
    if (entries == NULL)
        return false;
    while (!listed && (e = getmntent(entries)) != NULL)
        listed =
            (strcmp(e->mnt_type, "holdfast") == 0 || strcmp(e->mnt_type, "fuse.holdfast") == 0) &&
            is_within(file, e->mnt_dir);
    (void)endmntent(entries);
    return listed;
}

/* Return true if `file` is within the mount point of a configured holdfast-mount@ service.  The
 * configuration file is named after the mount point, in the encoding of systemd-escape(1). */
static bool is_configured(const char *file)
{
    glob_t found = {0};
    bool within = false;
    (void)glob("/etc/holdfast/mounts/*.conf", 0, NULL, &found); /* An error leaves no match. */
    for (size_t i = 0; i < found.gl_pathc && !within; i++) {
        char *point = strrchr(found.gl_pathv[i], '/'), *out = point;
        const char *end = strrchr(point, '.');
        for (const char *at = point; at < end; at++) {
            if (end - at >= 4 && at[0] == '\\' && at[1] == 'x') {
                *out++ = (char)strtol((char[]){at[2], at[3], '\0'}, NULL, 16);
                at += 3;
            } else {
                *out++ = (char)(*at == '-' ? '/' : *at);
            }
        }
        *out = '\0';
        within = is_within(file, point);
    }
    globfree(&found);
    return within;
}

/* Return true if `file` is within a known mount point.  The kernel's table adds the mounts of other
 * users, which deny access.  Only strings are compared, so that an unrelated mount that does not
 * respond cannot block the caller. */
static bool is_in_mount_point(const char *file, const char *mount)
{
    return is_within(file, CLI_DEFAULT_MOUNT) || (mount != NULL && is_within(file, mount)) ||
           is_listed("/etc/fstab", file) || is_listed("/proc/self/mounts", file) ||
           is_configured(file);
}

static bool is_empty_directory(const char *path)
{
    DIR *directory = opendir(path);
    const struct dirent *e;
    bool empty = true;
    if (directory == NULL)
        return false;
    while (empty && (e = readdir(directory)) != NULL)
        empty = strcmp(e->d_name, ".") == 0 || strcmp(e->d_name, "..") == 0;
    (void)closedir(directory);
    return empty;
}

/* Return true if `file` is a symbolic link that may point into a missing mount.  Such a link is
 * dangling, or its target is the empty mount point. */
static bool is_link_to_missing(const char *file, const char *mount)
{
    struct stat st;
    if (lstat(file, &st) < 0 || !S_ISLNK(st.st_mode))
        return false;
    char *target = realpath(file, NULL);
    bool missing = target == NULL || is_in_mount_point(target, mount) || is_empty_directory(target);
    free(target);
    return missing;
}

char *missing_mount_find(const char *name, const char *mount)
{
    char *here = getcwd(NULL, 0);
    if (here == NULL)
        return xstrdup("the working directory");
    char *file = place_join(here, name), *found = NULL;
    char *own_mount = mount != NULL && mount[0] != '\0' ? place_join(here, mount) : NULL;
    /* Check the working directory and then each longer prefix.  `file` is NULL if the name contains
     * "..", which name validation rejects. */
    for (size_t n = strlen(here); file != NULL && found == NULL && n <= strlen(file); n++) {
        if (file[n] != '/' && file[n] != '\0')
            continue;
        char *prefix = xasprintf("%.*s", (int)n, file);
        if (is_in_mount_point(prefix, own_mount) || is_link_to_missing(prefix, own_mount))
            found = prefix;
        else
            free(prefix);
    }
    free(own_mount);
    free(file);
    free(here);
    return found;
}
