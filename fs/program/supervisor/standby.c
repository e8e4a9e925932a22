#include "fs/program/supervisor/standby.h"

#include "raftstore/base/log.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

struct probe {
    int root_fd;
    int ended[2];          /* A pipe, which is closed when the request has ended. */
    atomic_bool is_served; /* A daemon has replied.  Otherwise the mount has ended. */
};

/* A daemon replies to listxattr(2) on the root without the cluster. */
static void *probe_mount(void *arg)
{
    struct probe *probe = arg;
    char path[32];
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d", probe->root_fd);
    probe->is_served =
        listxattr(path, NULL, 0) >= 0 || (errno != ENOTCONN && errno != ECONNABORTED);
    (void)close(probe->root_fd);
    (void)close(probe->ended[1]);
    return NULL;
}

static void stand_by(struct holders *holders, struct probe *probe)
{
    pthread_t thread;
    (void)prctl(PR_SET_NAME, "mount-standby");
    /* Without the probe, the locks must be presumed lost. */
    if (pthread_create(&thread, NULL, probe_mount, probe) == 0) {
        (void)pthread_detach(thread);
        if (!lost_signal_send_until(holders, probe->ended[0]))
            return;
    }
    if (probe->is_served) {
        lost_signal_hand_over(holders);
    } else {
        lost_signal_send_final(holders);
        lost_signal_finish(holders);
    }
}

/* Fork the standby from a short-lived child of the supervisor.  Return: an exit status. */
static int detach(struct holders *holders, const char *dir)
{
    static struct probe probe; /* The probing thread may outlive this function. */
    closefrom(STDERR_FILENO + 1);
    probe.root_fd = open(dir, O_PATH | O_CLOEXEC); /* O_PATH sends no request. */
    if (probe.root_fd < 0 || pipe2(probe.ended, O_CLOEXEC) < 0)
        return 1;
    pid_t pid = fork();
    if (pid == 0)
        stand_by(holders, &probe);
    return pid < 0;
}

bool standby_start(struct holders *holders, const char *dir)
{
    int status = -1;
    if (lost_signal_due_boot_ns(holders) == UINT64_MAX)
        return true;
    pid_t pid = fork();
    if (pid == 0)
        _exit(detach(holders, dir));
    while (pid > 0 && waitpid(pid, &status, 0) < 0 && errno == EINTR) {
    }
    if (status != 0)
        LOG_ERROR("cannot pass the mount to a new program: cannot start the process that signals "
                  "lock holders if that program fails; check the process and descriptor limits",
                  "dir=%s", log_quote(bytes_str(dir)));
    return status == 0;
}
