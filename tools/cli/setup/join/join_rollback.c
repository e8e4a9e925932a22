#include "tools/cli/setup/join/join_rollback.h"

#include "tools/cli/setup/cert/cert.h"
#include "tools/cli/setup/host/advice.h"
#include "tools/cli/setup/host/gateway.h"
#include "tools/cli/setup/join/join.h"

#include "raftstore/base/durable_file.h"
#include "raftstore/base/text_file.h"

#include <errno.h>
#include <glob.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define TLS_PATHS(dir)                                                                             \
    dir, dir "/tls.key", dir "/ca.crt", dir "/ca.crl", dir "/tls.crt", dir "/" CERT_STATE_FILE,    \
        dir "/" HOST_MACHINE_FILE, dir "/" HOST_INTERFACES_FILE

/* A directory precedes its entries, because the paths are restored in reverse order. */
static const char *const paths[] = {
    CERT_LOCK_FILE,
    TLS_PATHS(HOST_ROOT_TLS),
    TLS_PATHS(HOST_NODE_TLS),
    CERT_AUTHORITY,
    CERT_AUTHORITY_OLD,
    TLS_PATHS(HOST_MOUNT_TLS),
    TLS_PATHS(HOST_GATEWAY_TLS),
    (HOST_GATEWAY_TLS "/" JOIN_STATE_FILE),
    HOST_NODE_DATA,
    HOST_POLICY,
    HOST_NODE_CONF,
    "/etc/fstab",
    "/etc/holdfast/mounts",
    HOST_MOUNT_CONF,
    HOST_GATEWAY_PASSWORDS,
    HOST_GATEWAY_POLICY,
    HOST_GATEWAY_CONF,
};
#define N_PATHS (sizeof paths / sizeof paths[0])

static const struct joined_service {
    enum host_service service;
    enum identity_kind kind;
    const char *conf;
} services[] = {
    {SERVICE_GATEWAY, IDENTITY_GATEWAY, HOST_GATEWAY_CONF},
    {SERVICE_MOUNT, IDENTITY_MOUNT, HOST_MOUNT_CONF},
    {SERVICE_NODE, IDENTITY_NODE, HOST_NODE_CONF},
};
#define N_SERVICES (sizeof services / sizeof services[0])

struct saved_path {
    bool exists, is_kept;
    struct stat st;
    struct buf data;
};

static struct saved_host {
    struct cli *cli;
    bool is_active, has_data, has_mount_point, is_mounted;
    int lock_fd;
    pid_t gateway_pid;
    bool has_service[N_SERVICES];
    struct saved_path paths[N_PATHS];
} saved;

/* Unlike stat(), readlink() does not wait for a mount that has lost its cluster. */
static bool exists(const char *path)
{
    char first;
    return readlink(path, &first, 1) >= 0 || errno == EINVAL;
}

/* Return true if the node's data directory has files.  @removes: also remove them. */
static bool scan_data(bool removes)
{
    glob_t list = {0};
    bool found = false;
    (void)glob(HOST_NODE_DATA "/*", GLOB_MARK, NULL, &list);
    for (size_t i = 0; i < list.gl_pathc; i++) {
        found |= strrchr(list.gl_pathv[i], '/')[1] != '\0';
        if (removes)
            (void)unlink(list.gl_pathv[i]); /* Directories such as lost+found stay. */
    }
    globfree(&list);
    return found;
}

/* Return: 0 or a negative errno.  The caller always calls forget(). */
[[nodiscard]] static int save(const char *path, struct saved_path *ret)
{
    *ret = (struct saved_path){.exists = exists(path)};
    if (stat(path, &ret->st) < 0 || !S_ISREG(ret->st.st_mode))
        return 0;
    return text_file_read(path, (size_t)ret->st.st_size, &ret->data);
}

static void forget(struct saved_path *s)
{
    if (s->data.size > 0)
        explicit_bzero(s->data.data, s->data.size);
    buf_deinit(&s->data);
}

[[nodiscard]] static int restore(const char *path, const struct saved_path *old)
{
    const struct durable_file_owner owner = {old->st.st_uid, old->st.st_gid};
    struct bytes data = buf_bytes(&old->data);
    struct saved_path now;
    bool is_same = save(path, &now) == 0 && now.exists && bytes_equal(data, buf_bytes(&now.data));
    forget(&now);
    if (old->is_kept || (!old->exists && !now.exists))
        return 0;
    if (!old->exists) /* A directory with a kept key is not empty. */
        return remove(path) == 0 || errno == ENOTEMPTY ? durable_file_sync_parent(path) : -errno;
    if (S_ISREG(old->st.st_mode) && !is_same)
        return durable_file_replace(path, data, old->st.st_mode, &owner);
    if (old->st.st_mode == 0 || (now.st.st_mode == old->st.st_mode && now.st.st_uid == owner.uid &&
                                 now.st.st_gid == owner.gid))
        return 0;
    return chown(path, owner.uid, owner.gid) < 0 || chmod(path, old->st.st_mode & 07777) < 0
               ? -errno
               : 0;
}

static void on_signal(int number)
{
    (void)number;
    saved.cli->interrupted = true;
}

int join_begin(struct cli *cli)
{
    const struct sigaction action = {.sa_handler = on_signal,
                                     .sa_flags = (int)(SA_RESETHAND | SA_RESTART)};
    const char *dirs[CERT_DIRS_MAX];
    saved.cli = cli;
    saved.is_active = true;
    /* A host without certificates runs no renewal, and must not get a lock file. */
    saved.lock_fd = cert_dirs(&(struct cli){0}, dirs) > 0 ? cert_lock() : -1;
    saved.has_data = host_has_node_config() || scan_data(false);
    saved.has_mount_point = exists(HOST_MOUNT_POINT);
    saved.is_mounted = host_is_mounted();
    saved.gateway_pid = service_pid(SERVICE_GATEWAY);
    for (unsigned i = 0; i < N_SERVICES; i++)
        saved.has_service[i] =
            join_is_complete(services[i].kind) || service_pid(services[i].service) != 0;
    for (unsigned i = 0; i < N_PATHS; i++) {
        int rv = save(paths[i], &saved.paths[i]);
        if (rv < 0) {
            join_commit();
            return cli_fail(EXIT_CANT_WRITE, "cannot read %s: %s", paths[i], strerror(-rv));
        }
    }
    (void)sigaction(SIGINT, &action, NULL);
    (void)sigaction(SIGTERM, &action, NULL);
    return EXIT_DONE;
}

void join_keep_key(const char *dir)
{
    char *key = xasprintf("%s/tls.key", dir);
    for (unsigned i = 0; i < N_PATHS; i++)
        saved.paths[i].is_kept |= !saved.paths[i].exists && strcmp(paths[i], key) == 0;
    free(key);
}

void join_commit(void)
{
    if (!saved.is_active)
        return;
    saved.is_active = false;
    for (unsigned i = 0; i < N_PATHS; i++)
        forget(&saved.paths[i]);
    cert_unlock(saved.lock_fd);
}

void join_rollback(void)
{
    if (!saved.is_active)
        return;
    for (unsigned i = 0; i < N_SERVICES; i++)
        if (!saved.has_service[i] && exists(services[i].conf))
            (void)service_control(services[i].service, "disable", "--now");
    if (!saved.has_data && exists(HOST_NODE_CONF) && service_pid(SERVICE_NODE) == 0)
        (void)scan_data(true);
    for (unsigned i = N_PATHS; i-- > 0;) {
        int rv = restore(paths[i], &saved.paths[i]);
        if (rv < 0)
            (void)cli_fail(EXIT_DONE,
                           "warning: cannot restore %s: %s.  Fix this, and repeat the join",
                           paths[i], strerror(-rv));
    }
    /* In an ordinary directory, programs would get locks that exclude no other host. */
    if (!saved.has_mount_point)
        (void)rmdir(HOST_MOUNT_POINT);
    if (saved.is_mounted && !host_is_mounted() &&
        (join_is_complete(IDENTITY_MOUNT)
             ? host_mount(NULL, NULL)
             : host_run((const char *const[]){"mount", HOST_MOUNT_POINT, NULL})) != 0)
        (void)cli_fail(EXIT_DONE,
                       "warning: cannot restore the mount on " HOST_MOUNT_POINT ": mount it again");
    if (saved.gateway_pid != 0 && service_pid(SERVICE_GATEWAY) != saved.gateway_pid)
        (void)service_control(SERVICE_GATEWAY, "restart", NULL);
    join_commit();
}
