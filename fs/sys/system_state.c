#include "fs/sys/system_state.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define RESPONSE_MS 5000

bool system_has_systemd(void)
{
    return access("/run/systemd/system", F_OK) == 0;
}

/* Close `fd`, which may be -1.  Return: true if its data began with `prefix`. */
static bool starts_with(int fd, const char *prefix)
{
    char text[32] = "";
    if (fd < 0)
        return false;
    bool is_read = poll(&(struct pollfd){fd, POLLIN, 0}, 1, RESPONSE_MS) > 0 &&
                   read(fd, text, sizeof text - 1) > 0;
    (void)close(fd);
    return is_read && strncmp(text, prefix, strlen(prefix)) == 0;
}

bool system_is_stopping(void)
{
    char program[] = "systemctl", verb[] = "is-system-running";
    posix_spawn_file_actions_t actions;
    int fds[2];
    pid_t pid;
    /* In the last phase, systemd-shutdown has replaced the service manager. */
    if (starts_with(open("/proc/1/comm", O_RDONLY | O_CLOEXEC), "systemd-shutdow"))
        return true;
    if (pipe2(fds, O_CLOEXEC) < 0)
        return false;
    (void)posix_spawn_file_actions_init(&actions);
    bool is_started = posix_spawn_file_actions_adddup2(&actions, fds[1], STDOUT_FILENO) == 0 &&
                      posix_spawnp(&pid, program, &actions, NULL, (char *[]){program, verb, NULL},
                                   (char *[]){NULL}) == 0;
    (void)posix_spawn_file_actions_destroy(&actions);
    (void)close(fds[1]);
    bool is_stopping = starts_with(fds[0], "stopping");
    if (is_started) {
        (void)kill(pid, SIGKILL);
        (void)waitpid(pid, NULL, 0);
    }
    return is_stopping;
}
