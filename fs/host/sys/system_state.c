#include "fs/host/sys/system_state.h"

#include "raftstore/base/proc.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define RESPONSE_MS 15000
#define LINE_BYTES  32u

bool system_has_systemd(void)
{
    return access("/run/systemd/system", F_OK) == 0;
}

/* Run systemctl(1), and store its first line, which is empty after a failure. */
static void ask_systemctl(char **argv, char *variable, char text[LINE_BYTES])
{
    posix_spawn_file_actions_t actions;
    int fds[2];
    pid_t pid;
    memset(text, 0, LINE_BYTES);
    if (pipe2(fds, O_CLOEXEC) < 0)
        return;
    (void)posix_spawn_file_actions_init(&actions);
    bool is_started =
        posix_spawn_file_actions_adddup2(&actions, fds[1], STDOUT_FILENO) == 0 &&
        posix_spawnp(&pid, argv[0], &actions, NULL, argv, (char *[]){variable, NULL}) == 0;
    (void)posix_spawn_file_actions_destroy(&actions);
    (void)close(fds[1]);
    if (poll(&(struct pollfd){fds[0], POLLIN, 0}, 1, RESPONSE_MS) > 0)
        (void)!read(fds[0], text, LINE_BYTES - 1);
    text[strcspn(text, "\n")] = '\0';
    (void)close(fds[0]);
    if (is_started) {
        (void)kill(pid, SIGKILL);
        (void)waitpid(pid, NULL, 0);
    }
}

enum system_state system_state(void)
{
    static const char *const running[] = {"initializing", "starting", "running", "degraded",
                                          "maintenance"};
    char program[] = "systemctl", verb[] = "is-system-running", text[LINE_BYTES] = "";
    int init = open("/proc/1/comm", O_RDONLY | O_CLOEXEC); /* proc_read() is not thread-safe. */
    if (init >= 0) {
        (void)!read(init, text, sizeof text - 1);
        (void)close(init);
    }
    /* In the last phase, systemd-shutdown has replaced the service manager. */
    if (strcmp(text, "systemd-shutdow\n") == 0)
        return SYSTEM_STOPPING;
    ask_systemctl((char *[]){program, verb, NULL}, NULL, text);
    for (size_t i = 0; i < sizeof running / sizeof running[0]; i++) {
        if (strcmp(text, running[i]) == 0)
            return SYSTEM_RUNNING;
    }
    return strcmp(text, "stopping") == 0 ? SYSTEM_STOPPING : SYSTEM_UNKNOWN;
}

unsigned system_stored_descriptors(void)
{
    char program[] = "systemctl", verb[] = "show", property[] = "--property=NFileDescriptorStore",
         user[] = "--user";
    char groups[8192], runtime[48], text[LINE_BYTES], *unit = NULL;
    (void)proc_read(0, "cgroup", groups, sizeof groups);
    bool is_of_user = strstr(groups, "/user@") != NULL;
    for (char *rest = groups, *name; (name = strsep(&rest, "/\n")) != NULL;) {
        if (fnmatch("*.service", name, 0) == 0)
            unit = name;
    }
    if (unit == NULL)
        return 0;
    (void)snprintf(runtime, sizeof runtime, "XDG_RUNTIME_DIR=/run/user/%u", (unsigned)getuid());
    ask_systemctl((char *[]){program, verb, property, unit, is_of_user ? user : NULL, NULL},
                  runtime, text);
    return (unsigned)strtoul(text + strcspn(text, "0123456789"), NULL, 10);
}
