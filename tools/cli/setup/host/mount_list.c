#include "tools/cli/setup/host/mount_list.h"

#include "raftstore/options/config_file.h"

#include <dirent.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>

static bool is_ours(const struct mntent *m)
{
    return strcmp(m->mnt_type, "holdfast") == 0 || strcmp(m->mnt_type, "fuse.holdfast") == 0;
}

/* Return the value of a mount option, or NULL if it has none.  The caller frees it. */
static char *option_of(const struct mntent *m, const char *name)
{
    const char *at = hasmntopt(m, name);
    const char *value = at != NULL ? at + strlen(name) : "";
    if (*value != '=')
        return NULL;
    char *copy = xstrdup(value + 1);
    copy[strcspn(copy, ",")] = '\0';
    return copy;
}

static unsigned read_mounts(struct listed_mount *list)
{
    unsigned n = 0;
    FILE *f = setmntent("/proc/self/mounts", "re");
    for (const struct mntent *m; f != NULL && n < MOUNT_LIST_MAX && (m = getmntent(f)) != NULL;) {
        if (!is_ours(m))
            continue;
        list[n++] = (struct listed_mount){
            .dir = xstrdup(m->mnt_dir),
            .source = xstrdup(m->mnt_fsname),
            .is_mounted = true,
        };
    }
    if (f != NULL)
        (void)endmntent(f);
    return n;
}

/* Return the index of the mount on `dir`, or `n` if there is none. */
static unsigned find_dir(const struct listed_mount *list, unsigned n, const char *dir)
{
    unsigned i = 0;
    while (i < n && strcmp(list[i].dir, dir) != 0)
        i++;
    return i;
}

/* Merge the Holdfast entries of /etc/fstab into `list`.  Return: the new length. */
static unsigned read_fstab(struct listed_mount *list, unsigned n)
{
    FILE *f = setmntent("/etc/fstab", "re");
    for (const struct mntent *m; f != NULL && n < MOUNT_LIST_MAX && (m = getmntent(f)) != NULL;) {
        if (!is_ours(m))
            continue;
        unsigned i = find_dir(list, n, m->mnt_dir);
        if (i == n && hasmntopt(m, "noauto") != NULL)
            continue;
        if (i == n)
            list[n++] =
                (struct listed_mount){.dir = xstrdup(m->mnt_dir), .source = xstrdup(m->mnt_fsname)};
        list[i].is_in_fstab = true;
        if (list[i].next_source == NULL)
            list[i].next_source = xstrdup(m->mnt_fsname);
        if (list[i].tls == NULL)
            list[i].tls = option_of(m, "tls");
    }
    if (f != NULL)
        (void)endmntent(f);
    return n;
}

/* Convert a systemd instance name to an owned path: "srv-my\x2dlocks" becomes /srv/my-locks. */
static char *dir_of_unit(const char *name)
{
    struct buf dir = BUF_INIT;
    if (strcmp(name, "-") != 0)
        buf_add(&dir, "/", 1);
    for (const char *at = name; *at != '\0'; at++) {
        unsigned byte = 0;
        if (at[0] == '\\' && sscanf(at, "\\x%2x", &byte) == 1 && byte != 0)
            at += 3;
        else
            byte = *at == '-' ? '/' : (unsigned char)*at;
        buf_add(&dir, &(char){(char)byte}, 1);
    }
    buf_add(&dir, "", 1);
    return (char *)dir.data;
}

static char *value_in(const struct config_file *config, const char *name)
{
    const char *value = config_file_value(config, name);
    return value != NULL ? xstrdup(value) : NULL;
}

/* Merge the configuration files of the mount services into `list`.  Return: the new length. */
static unsigned read_units(struct listed_mount *list, unsigned n)
{
    DIR *d = opendir(MOUNT_UNIT_FILES);
    for (const struct dirent *e; d != NULL && n < MOUNT_LIST_MAX && (e = readdir(d)) != NULL;) {
        const char *end = strrchr(e->d_name, '.');
        struct config_file config;
        char *message = NULL;
        if (end == NULL || end == e->d_name || strcmp(end, MOUNT_UNIT_SUFFIX) != 0)
            continue;
        char *path = xasprintf(MOUNT_UNIT_FILES "/%s", e->d_name);
        char *unit = xasprintf("%.*s", (int)(end - e->d_name), e->d_name), *dir = dir_of_unit(unit);
        unsigned i = find_dir(list, n, dir);
        /* `holdfast doctor` reports the errors. */
        (void)config_file_read_mount(path, &config, &message);
        char *source = value_in(&config, "source");
        if (i == n)
            list[n++] = (struct listed_mount){.dir = xstrdup(dir),
                                              .source = xstrdup(source != NULL ? source : "")};
        list[i].has_cluster_service |= source != NULL && strchr(source, ':') != NULL;
        if (list[i].unit == NULL && !list[i].is_in_fstab) {
            list[i].unit = xstrdup(unit);
            list[i].next_source = source != NULL ? xstrdup(source) : NULL;
        }
        if (list[i].tls == NULL)
            list[i].tls = value_in(&config, "tls");
        config_file_deinit(&config);
        free(message);
        free(source);
        free(dir);
        free(unit);
        free(path);
    }
    if (d != NULL)
        (void)closedir(d);
    return n;
}

void mount_list_read(struct mount_list *ret)
{
    ret->n = read_units(ret->all, read_fstab(ret->all, read_mounts(ret->all)));
}

void listed_mount_deinit(struct listed_mount *m)
{
    free(m->dir);
    free(m->source);
    free(m->tls);
    free(m->unit);
    free(m->next_source);
}

void mount_list_deinit(struct mount_list *list)
{
    while (list->n > 0)
        listed_mount_deinit(&list->all[--list->n]);
}

bool mount_unit_control(const struct listed_mount *m, const char *verb)
{
    if (m->unit == NULL || !host_has_systemd())
        return false;
    char *name = xasprintf(MOUNT_UNIT "%s", m->unit);
    int status = host_run((const char *const[]){"systemctl", "--quiet", verb, name, NULL});
    free(name);
    return status == 0;
}
