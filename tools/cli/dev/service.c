/* Starts, monitors and stops one daemon of `holdfast dev`. */
#include "tools/cli/dev/dev.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#define ARGUMENTS_MAX 16u
#define STOP_MS       2000 /* Time that a daemon has to exit before it is killed. */
#define STOP_POLL_MS  5

/* Open a socket for sd_notify(3) messages.  It has an abstract name that the kernel chooses, so the
 * length of $TMPDIR does not matter.
 *
 * Return: the value for $NOTIFY_SOCKET, which the caller frees; NULL with errno set on failure. */
static char *open_notify_socket(struct service *s)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    socklen_t size = sizeof address - 1;
    s->notify_fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (s->notify_fd < 0 ||
        bind(s->notify_fd, (struct sockaddr *)&address, sizeof address.sun_family) < 0 ||
        getsockname(s->notify_fd, (struct sockaddr *)&address, &size) < 0)
        return NULL;
    return xasprintf("@%s", address.sun_path + 1);
}

[[noreturn]] static void
exec_daemon(const struct service *s, const char *path, const char *const *arguments, pid_t parent)
{
    const char *argv[ARGUMENTS_MAX + 2] = {path};
    sigset_t none;
    for (unsigned i = 0; i < ARGUMENTS_MAX && arguments[i] != NULL; i++)
        argv[i + 1] = arguments[i];
    (void)setpgid(0, 0);
    (void)signal(SIGTERM, SIG_DFL);
    (void)sigemptyset(&none);
    (void)sigprocmask(SIG_SETMASK, &none, NULL);
    int log_fd = open(s->log, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (prctl(PR_SET_PDEATHSIG, s->stop_signal) == 0 && getppid() == parent && log_fd >= 0 &&
        dup2(log_fd, STDOUT_FILENO) >= 0 && dup2(log_fd, STDERR_FILENO) >= 0)
        (void)execv(path, (char *const *)(uintptr_t)argv);
    _exit(cli_fail(EXIT_OS, "cannot run %s: %s", path, strerror(errno)));
}

void service_start(struct service *s, const struct workspace *w, const char *const *arguments)
{
    char *path = dev_program_find(s->program);
    if (path == NULL) {
        s->failure = xasprintf("%s is not installed; install the package %s, or add the program's "
                               "directory to PATH",
                               s->program->name, s->program->package);
        return;
    }
    s->log = xasprintf("%s/%s.log", w->directory, s->program->name);
    char *notify_socket = open_notify_socket(s);
    pid_t parent = getpid(), pid = notify_socket != NULL ? fork() : -1;
    if (pid == 0) {
        environment_clear_for_daemon();
        (void)setenv("NOTIFY_SOCKET", notify_socket, 1);
        (void)setenv("XDG_RUNTIME_DIR", w->runtime, 1);
        exec_daemon(s, path, arguments, parent);
    }
    if (pid > 0)
        s->pid = pid;
    else
        s->failure = xasprintf("cannot run %s: %s; check the limits on processes and open files",
                               path, strerror(errno));
    free(notify_socket);
    free(path);
}

/* Return the end of the daemon's log as one line, which the caller frees.  The log itself is
 * deleted with the workspace. */
static char *log_tail(const struct service *s)
{
    char text[600];
    struct stat st;
    ssize_t n = 0;
    off_t offset = 0;
    int fd = open(s->log, O_RDONLY | O_CLOEXEC);
    if (fd >= 0 && fstat(fd, &st) == 0) {
        offset = st.st_size < (off_t)sizeof text ? 0 : st.st_size - (off_t)sizeof text + 1;
        n = pread(fd, text, sizeof text - 1, offset);
    }
    if (fd >= 0)
        (void)close(fd);
    text[n > 0 ? n - 1 : 0] = '\0'; /* Drops the final newline. */
    const char *start = offset > 0 ? strchr(text, '\n') : NULL;
    for (char *at = text; (at = strchr(at, '\n')) != NULL;)
        *at = ' ';
    return xstrdup(start != NULL ? start + 1 : text);
}

/* Return true if the daemon has exited.  It is not reaped, so its process group stays valid. */
static bool has_exited(const struct service *s, siginfo_t *ret_info)
{
    ret_info->si_pid = 0;
    return waitid(P_PID, (id_t)s->pid, ret_info, WEXITED | WNOHANG | WNOWAIT) == 0 &&
           ret_info->si_pid != 0;
}

void service_check(struct service *s)
{
    char message[64];
    siginfo_t info;
    ssize_t n;
    if (s->pid == 0 || s->failure != NULL)
        return;
    while ((n = recv(s->notify_fd, message, sizeof message, 0)) > 0)
        s->is_ready |= memmem(message, (size_t)n, "READY=1", strlen("READY=1")) != NULL;
    if (!has_exited(s, &info))
        return;
    char *tail = log_tail(s);
    s->failure =
        xasprintf("%s %s %d%s%s", s->program->name,
                  info.si_code == CLD_EXITED ? "exited with status" : "was killed by signal",
                  info.si_status, tail[0] != '\0' ? "; its log ends with: " : "", tail);
    free(tail);
}

void service_stop(struct service *s)
{
    siginfo_t info;
    if (s->pid == 0)
        return;
    (void)kill(s->pid, s->stop_signal);
    for (int ms = 0; ms < STOP_MS && !has_exited(s, &info); ms += STOP_POLL_MS)
        (void)poll(NULL, 0, STOP_POLL_MS);
    (void)kill(s->pid, SIGKILL);
    (void)kill(-s->pid, SIGKILL);
    (void)waitpid(s->pid, NULL, 0);
    while (waitpid(-s->pid, NULL, 0) > 0) { /* The supervisor is the subreaper of the group. */
    }
    s->pid = 0;
}
