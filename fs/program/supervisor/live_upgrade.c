#include "fs/program/supervisor/live_upgrade.h"

#include "fs/host/saved/saved_compat.h"
#include "fs/host/sys/system_state.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/log.h"
#include "raftstore/base/notify.h"
#include "raftstore/client/resume.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#define FIRST_FD 3 /* First descriptor that systemd passes (SD_LISTEN_FDS_START). */

/* Environment variable that passes the mount to the new program in a live upgrade: "PID FUSE-FD
 * RECORDS-FD HOW SOCKET-FD", where HOW is one of the strings below.  Version 0.2.0 omits the last
 * field, and must still be told why its upgrade is refused. */
static const char variable[] = "HOLDFAST_HANDOVER";
static const char how_check[] = "check", how_mount[] = "by-mount", how_plain[] = "plain";

static bool is_config_stored; /* systemd's descriptor store contains LIVE_UPGRADE_CONFIG. */

/* ---- In the new program ---- */

static bool is_own_pid(const char *text)
{
    return text != NULL && strtol(text, NULL, 10) == (long)getpid();
}

static void take_from_systemd(struct live_upgrade *ret)
{
    const char *n = getenv("LISTEN_FDS"), *names = getenv("LISTEN_FDNAMES");
    if (!is_own_pid(getenv("LISTEN_PID")) || n == NULL || names == NULL)
        return;
    int end = FIRST_FD + (int)strtol(n, NULL, 10);
    char *copy = xstrdup(names), *rest = copy, *name;
    for (int fd = FIRST_FD; fd < end && (name = strsep(&rest, ":")) != NULL; fd++) {
        if (strcmp(name, LIVE_UPGRADE_MOUNT) == 0)
            ret->fuse_fd = fd;
        else if (strcmp(name, LIVE_UPGRADE_STATE) == 0)
            ret->records_fd = fd;
        else if (strcmp(name, LIVE_UPGRADE_CONFIG) == 0)
            ret->config_fd = fd;
    }
    is_config_stored = ret->config_fd >= 0;
    free(copy);
}

static void take_from_program(struct live_upgrade *ret)
{
    const char *text = getenv(variable);
    char how[16];
    int pid, fuse_fd, records_fd, socket_fd = -1;
    if (!is_own_pid(text))
        return;
    /* NOLINTNEXTLINE(cert-err34-c): execute() wrote the numbers. */
    if (sscanf(text, "%d %d %d %15s %d", &pid, &fuse_fd, &records_fd, how, &socket_fd) < 4)
        return;
    ret->socket_fd = socket_fd;
    ret->fuse_fd = fuse_fd;
    ret->records_fd = records_fd;
    ret->by_program = true;
    ret->is_check = strcmp(how, how_check) == 0;
    ret->by_mount = strcmp(how, how_mount) == 0;
}

/* Return whether the file system has been unmounted in the meantime. */
static bool is_gone(int fuse_fd)
{
    struct pollfd p = {.fd = fuse_fd};
    return poll(&p, 1, 0) != 0 && (p.revents & (POLLERR | POLLNVAL)) != 0;
}

void live_upgrade_take(struct live_upgrade *ret)
{
    static const char *const names[] = {"LISTEN_PID", "LISTEN_FDS", "LISTEN_FDNAMES", variable};
    *ret = (struct live_upgrade){
        .fuse_fd = -1, .records_fd = -1, .socket_fd = -1, .config_fd = -1, .predecessor_fd = -1};
    take_from_systemd(ret);
    take_from_program(ret);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        (void)unsetenv(names[i]);
    if (ret->fuse_fd >= 0 && (ret->records_fd < 0 || is_gone(ret->fuse_fd))) {
        (void)close(ret->fuse_fd);
        ret->fuse_fd = -1;
    }
    /* The remains of an ended mount would fill the store before the next restart. */
    if (is_config_stored && ret->fuse_fd < 0)
        live_upgrade_unstore();
    if (ret->socket_fd >= 0 && ret->fuse_fd < 0) {
        (void)close(ret->socket_fd);
        ret->socket_fd = -1;
    }
    if (ret->config_fd >= 0)
        (void)fcntl(ret->config_fd, F_SETFD, FD_CLOEXEC);
    if (ret->socket_fd >= 0)
        (void)fcntl(ret->socket_fd, F_SETFD, FD_CLOEXEC);
    if (ret->fuse_fd >= 0)
        (void)fcntl(ret->fuse_fd, F_SETFD, FD_CLOEXEC); /* Cannot fail: the descriptor is open. */
    if (ret->records_fd >= 0)
        (void)fcntl(ret->records_fd, F_SETFD, FD_CLOEXEC);
}

/* ---- In the old program ---- */

void live_upgrade_call_init(struct live_upgrade_call *c, char *const *argv, bool by_mount)
{
    char path[4096];
    ssize_t n = readlink("/proc/self/exe", path, sizeof path - 1);
    *c = (struct live_upgrade_call){
        .directory = getcwd(NULL, 0), .directory_fd = -1, .argv = argv, .by_mount = by_mount};
    /* AT_BASE is 0 if the dynamic loader was run as the executable, as the tarball's launcher does.
     * /proc/self/exe is then the loader, and argv[0] is the launcher. */
    if (getauxval(AT_BASE) == 0 && argv[0][0] == '/') {
        c->program = xstrdup(argv[0]);
    } else if (n > 0) {
        path[n] = '\0';
        c->program = xstrdup(path);
    }
}

void live_upgrade_call_deinit(struct live_upgrade_call *c)
{
    free(c->program);
    free(c->directory);
    buf_deinit(&c->config);
    if (c->directory_fd >= 0)
        (void)close(c->directory_fd);
}

void live_upgrade_call_set_config(struct live_upgrade_call *c, const struct config_file *config)
{
    c->config.size = 0;
    if (config->path != NULL) /* An empty file is a configuration too. */
        buf_printf(&c->config, "\n");
    for (unsigned i = 0; i < config->n_lines; i++) {
        const char *value = config->lines[i].value;
        buf_printf(&c->config, "%s%s", config->lines[i].name, value != NULL ? " \"" : "");
        for (const char *at = value; at != NULL && *at != '\0'; at++)
            buf_printf(&c->config, "%s%c", *at == '"' || *at == '\\' ? "\\" : "", *at);
        buf_printf(&c->config, "%s\n", value != NULL ? "\"" : "");
    }
}

void live_upgrade_call_set_mount(struct live_upgrade_call *c, const char *mount)
{
    size_t n = strlen(mount);
    if (c->directory != NULL && strncmp(c->directory, mount, n) == 0 &&
        (c->directory[n] == '\0' || c->directory[n] == '/'))
        c->directory_fd = open(".", O_PATH | O_DIRECTORY | O_CLOEXEC);
}

static int go_back(const struct live_upgrade_call *c)
{
    int r = c->directory_fd >= 0 ? fchdir(c->directory_fd) : chdir(c->directory);
    return r < 0 ? -errno : 0;
}

/* Execute the installed program and pass it the descriptors.  `fuse_fd` and `socket_fd` may be -1.
 * Return: a negative errno; does not return on success. */
static int execute(
    const struct live_upgrade_call *c, int fuse_fd, int records_fd, int socket_fd, const char *how)
{
    char text[80];
    if (c->program == NULL || c->directory == NULL)
        return -ENOENT;
    if ((fuse_fd >= 0 && fcntl(fuse_fd, F_SETFD, 0) < 0) || fcntl(records_fd, F_SETFD, 0) < 0)
        return -errno;
    if (socket_fd >= 0 && fcntl(socket_fd, F_SETFD, 0) < 0)
        return -errno;
    int r = go_back(c);
    if (r < 0)
        return r;
    (void)snprintf(text, sizeof text, "%d %d %d %s %d", (int)getpid(), fuse_fd, records_fd, how,
                   socket_fd);
    if (setenv(variable, text, 1) < 0)
        return -errno;
    (void)execv(c->program, c->argv);
    return -errno;
}

static int wait_for_check(pid_t pid, uint64_t limit_ms)
{
    int status = -1, pid_fd = (int)syscall(SYS_pidfd_open, pid, 0);
    struct pollfd p = {.fd = pid_fd, .events = POLLIN};
    if (pid_fd < 0 || poll(&p, 1, (int)limit_ms) <= 0)
        (void)kill(pid, SIGKILL);
    while (waitpid(pid, &status, 0) < 0 && errno == EINTR) {
    }
    if (pid_fd >= 0)
        (void)close(pid_fd);
    return status;
}

bool live_upgrade_check(const struct live_upgrade_call *c, int records_fd, uint64_t limit_ms)
{
    pid_t pid = fork();
    if (pid == 0) {
        (void)execute(c, -1, records_fd, -1, how_check);
        _exit(127);
    }
    int status = pid > 0
                     ? wait_for_check(pid, limit_ms < LIVE_UPGRADE_CHECK_MS ? limit_ms
                                                                            : LIVE_UPGRADE_CHECK_MS)
                     : -1;
    if (status != 0)
        LOG_ERROR("live upgrade refused: the installed program cannot resume this mount, so the "
                  "running version continues",
                  "program=%s status=%d",
                  log_quote(bytes_str(c->program != NULL ? c->program : "")), status);
    return status == 0;
}

/* Copy a memfd.  Return: the descriptor of the copy, or a negative errno. */
static int copy_memory(int fd)
{
    off_t at = 0;
    struct stat st;
    int copy = memfd_create("holdfast-check", MFD_CLOEXEC);
    if (copy < 0)
        return -errno;
    int r = fstat(fd, &st) < 0 || ftruncate(copy, st.st_size) < 0 ? -errno : 0;
    while (r == 0 && at < st.st_size) {
        ssize_t n = sendfile(copy, fd, &at, (size_t)(st.st_size - at));
        if (n <= 0)
            r = n < 0 ? -errno : -EIO;
    }
    if (r < 0)
        (void)close(copy);
    return r < 0 ? r : copy;
}

int live_upgrade_copy_records(int records_fd, struct records **ret)
{
    int fd = copy_memory(records_fd); /* records_open() modifies the records. */
    return fd < 0 ? fd : records_open(fd, ret);
}

int live_upgrade_check_records(int records_fd)
{
    struct records *records = NULL;
    int r = live_upgrade_copy_records(records_fd, &records);
    if (r == 0)
        r = saved_check_upgrade(records);
    if (r == 0)
        r = client_check_records(records);
    if (r < 0)
        LOG_ERROR("the mount's saved state is corrupt or incompatible", "error=\"%s\"",
                  strerror(-r));
    records_close(records);
    return r;
}

int live_upgrade_execute(const struct live_upgrade_call *c,
                         int fuse_fd,
                         int records_fd,
                         int socket_fd)
{
    int error = execute(c, fuse_fd, records_fd, socket_fd, c->by_mount ? how_mount : how_plain);
    (void)unsetenv(variable);
    (void)fcntl(fuse_fd, F_SETFD, FD_CLOEXEC);
    (void)fcntl(records_fd, F_SETFD, FD_CLOEXEC);
    if (socket_fd >= 0)
        (void)fcntl(socket_fd, F_SETFD, FD_CLOEXEC);
    (void)!chdir("/"); /* Undo the directory change of execute(). */
    return error;
}

bool live_upgrade_store(const struct live_upgrade_call *c, int fuse_fd, int records_fd)
{
    notify_systemd_fd("FDSTORE=1\nFDNAME=" LIVE_UPGRADE_MOUNT, fuse_fd);
    notify_systemd_fd("FDSTORE=1\nFDNAME=" LIVE_UPGRADE_STATE, records_fd);
    /* The sender gets no error if SELinux or a full store drops a descriptor. */
    if (system_has_systemd() && system_stored_descriptors() < 2u + is_config_stored) {
        LOG_ERROR("cannot keep the locks during this restart, so their jobs are stopped first: "
                  "systemd has not stored the mount's descriptors; check FileDescriptorStoreMax=, "
                  "and under SELinux run 'holdfast doctor'",
                  "%s", "");
        live_upgrade_unstore();
        return false;
    }
    int fd = c->config.size > 0 && !is_config_stored
                 ? memfd_create(LIVE_UPGRADE_CONFIG, MFD_CLOEXEC)
                 : -1;
    if (fd < 0)
        return true;
    is_config_stored = write(fd, c->config.data, c->config.size) == (ssize_t)c->config.size;
    if (is_config_stored)
        notify_systemd_fd("FDSTORE=1\nFDNAME=" LIVE_UPGRADE_CONFIG, fd);
    (void)close(fd);
    return true;
}

void live_upgrade_unstore(void)
{
    notify_systemd("FDSTOREREMOVE=1\nFDNAME=" LIVE_UPGRADE_MOUNT);
    notify_systemd("FDSTOREREMOVE=1\nFDNAME=" LIVE_UPGRADE_STATE);
    if (is_config_stored)
        notify_systemd("FDSTOREREMOVE=1\nFDNAME=" LIVE_UPGRADE_CONFIG);
    is_config_stored = false;
}
