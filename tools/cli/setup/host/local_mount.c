/* Retires a local mount on /locks when the host creates or joins a cluster.
 *
 * The locks of a local mount are private to its host.  If it stayed, or came back at boot, a
 * program here and a program on another host could both hold the same lock. */
#include "tools/cli/setup/host/host.h"

#include "raftstore/base/durable_file.h"
#include "raftstore/options/config_file.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define FSTAB "/etc/fstab"
#define IS_LOCAL                                                                                   \
    HOST_MOUNT_POINT " is a local mount, whose locks are not shared with any cluster, and "
#define THEN_RETRY ", and retry:\n    umount " HOST_MOUNT_POINT

static bool is_mounted_locally(void)
{
    char *cluster = cli_cluster_of(HOST_MOUNT_POINT);
    bool is_local = cluster != NULL && strncmp(cluster, "unix:", strlen("unix:")) == 0;
    free(cluster);
    return is_local;
}

static int need_empty(void)
{
    DIR *dir = opendir(HOST_MOUNT_POINT);
    int code = EXIT_DONE;
    while (dir != NULL && code == EXIT_DONE) {
        errno = 0;
        const struct dirent *e = readdir(dir);
        if (e == NULL)
            break;
        if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0 &&
            strcmp(e->d_name, ".holdfast") != 0)
            code = cli_fail(EXIT_REFUSED,
                            IS_LOCAL "it holds locks or files ('ls -A " HOST_MOUNT_POINT
                                     "').  Stop the programs that use it, copy the files that you "
                                     "need, unmount it" THEN_RETRY);
    }
    if (code == EXIT_DONE && errno != 0)
        code = cli_fail(EXIT_REFUSED, IS_LOCAL "it cannot be listed (%s).  Unmount it" THEN_RETRY,
                        strerror(errno));
    if (dir != NULL)
        (void)closedir(dir);
    return code;
}

static bool is_configured_as_service(void)
{
    struct config_file config;
    char *message = NULL;
    (void)config_file_read_mount(HOST_MOUNT_CONF, &config,
                                 &message); /* A missing file has no lines. */
    const char *source = config_file_value(&config, "source");
    bool is_local = source != NULL && strcmp(source, "local") == 0;
    config_file_deinit(&config);
    free(message);
    return is_local;
}

int local_mount_need_idle(void)
{
    if (is_configured_as_service())
        return cli_fail(EXIT_REFUSED,
                        HOST_MOUNT_CONF
                        " configures a local mount, whose locks are not shared with any cluster.  "
                        "Stop the programs that use it, remove it, and retry:\n"
                        "    %s; rm " HOST_MOUNT_CONF,
                        host_has_systemd() ? "systemctl disable --now holdfast-mount@locks"
                                           : "umount " HOST_MOUNT_POINT);
    return is_mounted_locally() ? need_empty() : EXIT_DONE;
}

/* Unmount the local mount if it is idle.  Making it read-only first stops new locks between the
 * check and the unmount, and in containers whose bind mounts outlive the unmount. */
static int unmount_if_idle(void)
{
    struct statvfs st;
    /* A remount resets these flags, whose ST_ and MS_ values are equal. */
    unsigned long flags = statvfs(HOST_MOUNT_POINT, &st) == 0
                              ? st.f_flag & (ST_RDONLY | ST_NOSUID | ST_NODEV | ST_NOEXEC)
                              : MS_NOSUID | MS_NODEV;
    bool is_frozen = mount(NULL, HOST_MOUNT_POINT, NULL, MS_REMOUNT | MS_RDONLY | flags, NULL) == 0;
    int code = is_frozen ? need_empty() : EXIT_DONE;
    if (code == EXIT_DONE && (!is_frozen || umount2(HOST_MOUNT_POINT, 0) < 0))
        code = cli_fail(EXIT_REFUSED,
                        IS_LOCAL "it cannot be unmounted (%s).  Stop the programs that use it "
                                 "('fuser -vm " HOST_MOUNT_POINT "'), unmount it" THEN_RETRY,
                        strerror(errno));
    if (code != EXIT_DONE && is_frozen &&
        mount(NULL, HOST_MOUNT_POINT, NULL, MS_REMOUNT | flags, NULL) < 0)
        (void)cli_fail(code, "cannot make " HOST_MOUNT_POINT " writable again: %s",
                       strerror(errno));
    return code;
}

static bool is_local_entry(const char *line)
{
    char source[8], dir[sizeof HOST_MOUNT_POINT + 2], type[16];
    return sscanf(line, "%7s %8s %15s", source, dir, type) == 3 && strcmp(source, "local") == 0 &&
           (strcmp(dir, HOST_MOUNT_POINT) == 0 || strcmp(dir, HOST_MOUNT_POINT "/") == 0) &&
           (strcmp(type, "holdfast") == 0 || strcmp(type, "fuse.holdfast") == 0);
}

/* Read fstab, with the entries of the local mount turned into comments.
 *
 * Return: the number of those entries, or a negative errno. */
static int read_fstab(struct buf *ret)
{
    FILE *f = fopen(FSTAB, "re");
    char *line = NULL;
    size_t capacity = 0;
    int n = 0;
    if (f == NULL)
        return errno == ENOENT ? 0 : -errno;
    for (ssize_t size; (size = getline(&line, &capacity, f)) > 0;) {
        if (is_local_entry(line)) {
            buf_printf(ret, "# Replaced by " HOST_MOUNT_CONF ": ");
            n++;
        }
        buf_add(ret, line, (size_t)size);
    }
    if (ferror(f))
        n = -EIO;
    free(line);
    (void)fclose(f);
    return n;
}

static int remove_from_fstab(void)
{
    const char *const reload[] = {"systemctl", "daemon-reload", NULL};
    struct buf text = BUF_INIT;
    int n = read_fstab(&text);
    int rv = n > 0 ? durable_file_replace(FSTAB, buf_bytes(&text), 0644, NULL) : n;
    buf_deinit(&text);
    if (rv < 0)
        return cli_fail(EXIT_CANT_WRITE,
                        "cannot update " FSTAB
                        ": %s.  Remove the line that mounts 'local' on " HOST_MOUNT_POINT
                        ", and retry",
                        strerror(-rv));
    /* Otherwise systemd keeps the unit that it generated from the old line. */
    if (n > 0 && host_has_systemd())
        (void)host_run(reload);
    return EXIT_DONE;
}

int local_mount_retire(void)
{
    RETURN_IF_FAILED(local_mount_need_idle());
    if (is_mounted_locally())
        RETURN_IF_FAILED(unmount_if_idle());
    return remove_from_fstab();
}
