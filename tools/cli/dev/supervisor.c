/* The supervisor of `holdfast dev`: starts the daemons, reports their state, and cleans up. */
#include "tools/cli/dev/dev.h"

#include "raftstore/base/clock.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#define START_TIMEOUT_S 60u
#define START_POLL_MS   5
#define LINK_FD         (STDERR_FILENO + 1) /* The socket to the main process. */

static const struct dev_program node_program = {"holdfastd", "raftstore/node", "holdfastd"};
static const struct dev_program gateway_program = {"holdfast-gateway", "tools/gateway",
                                                   "holdfast-gateway"};
static const struct dev_program mount_program = {"mount.holdfast", "fs", "holdfast"};

struct dev_supervisor {
    const struct workspace *workspace;
    const struct endpoints *endpoints;
    struct service node, gateway, mount;
    int signal_fd;     /* Reports SIGCHLD. */
    bool is_mounted;   /* Clients use the mount, so its failure is fatal. */
    bool is_dismissed; /* The main process has closed the link or died. */
    char *failure;     /* Why the cluster is unusable, or NULL. */
    uint64_t start_deadline_boot_ns;
};

static void report(enum supervisor_report what)
{
    const char byte = (char)what;
    (void)send(LINK_FD, &byte, 1, MSG_NOSIGNAL); /* Fails only if the main process has died. */
}

/* Wait up to `timeout_ms` (-1: forever) for a daemon to exit or for the link to close.
 *
 * Return: true if the cluster should keep running. */
static bool watch(struct dev_supervisor *s, int timeout_ms)
{
    struct pollfd fds[] = {{.fd = LINK_FD, .events = POLLIN},
                           {.fd = s->signal_fd, .events = POLLIN}};
    struct service *const services[] = {&s->node, &s->gateway, &s->mount};
    struct signalfd_siginfo info;
    (void)poll(fds, 2, timeout_ms);
    (void)!read(s->signal_fd, &info, sizeof info);
    s->is_dismissed = fds[0].revents != 0;
    for (size_t i = 0; i < sizeof services / sizeof services[0]; i++) {
        service_check(services[i]);
        if (s->failure == NULL && (services[i] != &s->mount || s->is_mounted))
            s->failure = services[i]->failure;
    }
    return !s->is_dismissed && s->failure == NULL;
}

/* Pause during startup.  Return: true if startup should continue to wait for `awaited`. */
static bool keep_waiting(struct dev_supervisor *s, const struct service *awaited)
{
    if (clock_boot_ns(clock_system()) > s->start_deadline_boot_ns)
        s->failure = xasprintf("%s was not ready within %u seconds; check the load of this host",
                               awaited->program->name, START_TIMEOUT_S);
    return watch(s, START_POLL_MS);
}

/* Wait until a daemon is ready or has failed.  Return: true if startup should continue. */
static bool await_service(struct dev_supervisor *s, const struct service *service)
{
    while (keep_waiting(s, service))
        if (service->is_ready || service->failure != NULL)
            return true;
    return false;
}

static void start_node(struct dev_supervisor *s)
{
    char *data = xasprintf("%s/data", s->workspace->directory);
    char *member = xasprintf("1=%s,%s", s->endpoints->listen[ENDPOINT_RAFT],
                             s->endpoints->listen[ENDPOINT_CLIENT]);
    const char *const arguments[] = {"--id=1", "--data",           data, "--member",
                                     member,   "--log-level=warn", NULL};
    service_start(&s->node, s->workspace, arguments);
    free(member);
    free(data);
}

static void start_gateway(struct dev_supervisor *s)
{
    const struct endpoints *e = s->endpoints;
    const char *const arguments[] = {
        "--listen",
        e->listen[ENDPOINT_GATEWAY],
        "--cluster",
        e->listen[ENDPOINT_CLIENT],
        "--log-level=warn",
        "--no-auth",
        e->is_exposed ? "--expose-unauthenticated" : NULL, /* NULL ends the list here. */
        "--insecure",
        NULL,
    };
    service_start(&s->gateway, s->workspace, arguments);
}

static void start_mount(struct dev_supervisor *s)
{
    const char *directory = s->workspace->mount_point;
    /* `noguard` keeps the mount point removable. */
    const char *const arguments[] = {
        s->endpoints->listen[ENDPOINT_CLIENT], directory, "-f", "-o",
        "fg,noguard,log_level=error",          NULL,
    };
    if (access("/dev/fuse", R_OK | W_OK) < 0)
        s->mount.failure = xasprintf("cannot open /dev/fuse: %s", strerror(errno));
    else if (mkdir(directory, 0700) < 0)
        s->mount.failure = xasprintf("cannot create %s: %s", directory, strerror(errno));
    else
        service_start(&s->mount, s->workspace, arguments);
}

/* Return: true if the cluster serves requests. */
static bool start_cluster(struct dev_supervisor *s)
{
    s->start_deadline_boot_ns = clock_boot_ns(clock_system()) + START_TIMEOUT_S * NS_PER_S;
    start_node(s);
    if (!await_service(s, &s->node))
        return false;
    start_gateway(s);
    start_mount(s);
    if (!await_service(s, &s->gateway) || !await_service(s, &s->mount))
        return false;
    while (!endpoints_are_ready(s->endpoints))
        if (!keep_waiting(s, &s->node))
            return false;
    s->is_mounted = s->mount.failure == NULL;
    if (!s->is_mounted) {
        service_stop(&s->mount);
        /* A plain directory in place of the mount would accept locks that exclude no client. */
        (void)rmdir(s->workspace->mount_point);
        cli_report("continuing without a FUSE mount: %s", s->mount.failure);
    }
    return true;
}

/* Detach from the terminal and from the caller's descriptors.  All signals are blocked, because
 * only the main process decides when the cluster stops.
 *
 * Return: a signalfd for SIGCHLD, or -1 with errno set. */
static int detach(int link_fd)
{
    sigset_t set;
    (void)setsid();
    (void)prctl(PR_SET_NAME, "holdfast-dev"); /* Survives `killall -9 holdfast`. */
    (void)prctl(PR_SET_CHILD_SUBREAPER, 1);
    (void)umask(077);
    (void)!chdir("/");
    (void)dup2(link_fd, LINK_FD);
    (void)fcntl(LINK_FD, F_SETFD, FD_CLOEXEC);
    closefrom(LINK_FD + 1);
    int null_fd = open("/dev/null", O_RDWR | O_CLOEXEC);
    (void)dup2(null_fd, STDIN_FILENO);
    (void)dup2(null_fd, STDOUT_FILENO);
    (void)sigfillset(&set);
    (void)sigprocmask(SIG_SETMASK, &set, NULL);
    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGCHLD);
    return signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
}

[[noreturn]] static void
supervise(const struct workspace *w, const struct endpoints *e, int link_fd)
{
    /* The data is discarded, so only the mount needs an orderly shutdown. */
    struct dev_supervisor s = {
        .workspace = w,
        .endpoints = e,
        .node = {.program = &node_program, .stop_signal = SIGKILL},
        .gateway = {.program = &gateway_program, .stop_signal = SIGKILL},
        .mount = {.program = &mount_program, .stop_signal = SIGTERM},
        .signal_fd = detach(link_fd),
    };
    if (s.signal_fd < 0)
        s.failure = xasprintf("signalfd: %s; check the limit on open files", strerror(errno));
    bool has_started = s.failure == NULL && start_cluster(&s);
    if (has_started) {
        report(s.is_mounted ? SUPERVISOR_READY_MOUNTED : SUPERVISOR_READY);
        while (watch(&s, -1)) {
        }
    }
    if (s.failure != NULL) {
        cli_report("%s: %s",
                   has_started ? "the temporary cluster failed"
                               : "cannot start the temporary cluster",
                   s.failure);
        report(SUPERVISOR_FAILED);
    }
    while (!s.is_dismissed) /* The main process stops the user's command first. */
        (void)watch(&s, -1);
    service_stop(&s.mount);
    service_stop(&s.gateway);
    service_stop(&s.node);
    workspace_remove(w);
    _exit(EXIT_DONE);
}

pid_t supervisor_start(const struct workspace *w, const struct endpoints *e, int *ret_fd)
{
    int fds[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds) < 0)
        return -errno;
    pid_t pid = fork();
    if (pid == 0)
        supervise(w, e, fds[1]);
    if (pid < 0) {
        pid = -errno;
        (void)close(fds[0]);
    } else {
        *ret_fd = fds[0];
    }
    (void)close(fds[1]);
    return pid;
}
