#include "fs/sys/system_state.h"

#include "raftstore/base/proc.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define RESPONSE_MS 15000

bool system_has_systemd(void)
{
    return access("/run/systemd/system", F_OK) == 0;
}

/* Read the output of `systemctl is-system-running`. */
static enum system_state read_state(int fd)
{
    static const char *const running[] = {"initializing", "starting", "running", "degraded",
                                          "maintenance"};
    char text[32] = "";
    if (poll(&(struct pollfd){fd, POLLIN, 0}, 1, RESPONSE_MS) <= 0 ||
        read(fd, text, sizeof text - 1) <= 0)
        return SYSTEM_UNKNOWN;
    text[strcspn(text, "\n")] = '\0';
    for (size_t i = 0; i < sizeof running / sizeof running[0]; i++) {
        if (strcmp(text, running[i]) == 0)
            return SYSTEM_RUNNING;
    }
    return strcmp(text, "stopping") == 0 ? SYSTEM_STOPPING : SYSTEM_UNKNOWN;
}

enum system_state system_state(void)
{
    char program[] = "systemctl", verb[] = "is-system-running", name[PROC_NAME_BYTES] = "";
    posix_spawn_file_actions_t actions;
    int fds[2],
        init = open("/proc/1/comm", O_RDONLY | O_CLOEXEC); /* proc_read() is not thread-safe. */
    pid_t pid;
    if (init >= 0) {
        (void)!read(init, name, sizeof name - 1);
        (void)close(init);
    }
    /* In the last phase, systemd-shutdown has replaced the service manager. */
    if (strcmp(name, "systemd-shutdow\n") == 0)
        return SYSTEM_STOPPING;
    if (pipe2(fds, O_CLOEXEC) < 0)
        return SYSTEM_UNKNOWN;
    (void)posix_spawn_file_actions_init(&actions);
    bool is_started = posix_spawn_file_actions_adddup2(&actions, fds[1], STDOUT_FILENO) == 0 &&
                      posix_spawnp(&pid, program, &actions, NULL, (char *[]){program, verb, NULL},
                                   (char *[]){NULL}) == 0;
    (void)posix_spawn_file_actions_destroy(&actions);
    (void)close(fds[1]);
    enum system_state state = read_state(fds[0]);
    (void)close(fds[0]);
    if (is_started) {
        (void)kill(pid, SIGKILL);
        (void)waitpid(pid, NULL, 0);
    }
    return state;
}
