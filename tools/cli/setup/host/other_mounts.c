/* Stops the further mounts of this host's cluster, such as /lockfiles, before the host gives up its key. */
#include "tools/cli/setup/host/mount_list.h"

#include <stdlib.h>
#include <sys/stat.h>

static bool is_same_file(const char *a, const char *b)
{
    struct stat x, y;
    return stat(a, &x) == 0 && stat(b, &y) == 0 && x.st_dev == y.st_dev && x.st_ino == y.st_ino;
}

static bool is_of_cluster(const struct listed_mount *m, const struct known_members *known)
{
    if (m->tls != NULL) /* A mount with a certificate of its own keeps working. */
        return is_same_file(m->tls, HOST_MOUNT_TLS);
    char *list = xstrdup(m->source);
    bool is_found = false;
    for (char *rest = list; rest != NULL;)
        is_found |= known_members_include(known, strsep(&rest, ","));
    free(list);
    return is_found;
}

static void list_others(struct mount_list *ret)
{
    struct known_members known = known_members_read(HOST_MOUNT_TLS);
    unsigned n = 0;
    mount_list_read(ret);
    for (unsigned i = 0; i < ret->n; i++) {
        if (strcmp(ret->all[i].dir, HOST_MOUNT_POINT) != 0 && is_of_cluster(&ret->all[i], &known))
            ret->all[n++] = ret->all[i];
        else
            listed_mount_deinit(&ret->all[i]);
    }
    ret->n = n;
    known_members_deinit(&known);
}

int other_mounts_stop(const char *purpose, struct mount_list *ret)
{
    list_others(ret);
    for (const struct listed_mount *m = ret->all; m < ret->all + ret->n; m++) {
        if (m->is_in_fstab)
            return cli_fail(
                EXIT_REFUSED,
                "cannot %s: /etc/fstab mounts the cluster on %s.  Remove that line, and retry",
                purpose, m->dir);
    }
    for (const struct listed_mount *m = ret->all; m < ret->all + ret->n; m++) {
        if (m->is_mounted)
            RETURN_IF_FAILED(host_unmount_dir(m->dir, purpose));
        (void)mount_unit_control(m, "stop");
    }
    return EXIT_DONE;
}

void other_mounts_restart(struct mount_list *list)
{
    for (const struct listed_mount *m = list->all; m < list->all + list->n; m++) {
        char *cluster = m->is_mounted ? cli_cluster_of(m->dir) : NULL;
        if (m->is_mounted && cluster == NULL && !mount_unit_control(m, "start"))
            cli_report("warning: %s was unmounted; mount it again before a program uses it",
                       m->dir);
        free(cluster);
    }
    mount_list_deinit(list);
}

void other_mounts_disable(struct mount_list *list)
{
    for (unsigned i = 0; i < list->n; i++)
        (void)mount_unit_control(&list->all[i], "disable");
    mount_list_deinit(list);
}
