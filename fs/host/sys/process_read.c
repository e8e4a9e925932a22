/* Reads the state of one process from /proc and its pidfd, without a cache. */
#include "fs/host/sys/process_internal.h"

#include "fs/host/sys/locked_proc.h"
#include "raftstore/base/clock.h"
#include "raftstore/base/log.h"
#include "raftstore/base/proc.h"
#include "raftstore/base/process_tree.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

/* Argument of PIDFD_GET_INFO, copied from include/uapi/linux/pidfd.h of Linux 6.15 because Debian's
 * headers are older. */
struct pidfd_info_v0 {
    uint64_t mask; /* In: the requested fields.  Out: the valid fields. */
    uint64_t cgroup;
    uint32_t pid, tgid, ppid;
    uint32_t ruid, rgid, euid, egid, suid, sgid, fsuid, fsgid;
    int32_t exit_code; /* Wait status, as from waitpid(). */
};
static_assert(sizeof(struct pidfd_info_v0) == 64, "the kernel's first version has 64 bytes");

#define PIDFD_WANT_USERS  (UINT64_C(1) << 1)
#define PIDFD_WANT_EXIT   (UINT64_C(1) << 3)
#define PIDFD_GET_INFO_V0 _IOWR(0xff, 11, struct pidfd_info_v0)

unsigned process_descriptor_limit(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) < 0 || limit.rlim_cur > INT32_MAX)
        return INT32_MAX;
    return (unsigned)limit.rlim_cur;
}

#define INITIAL_PID_NAMESPACE 0xeffffffcu /* Inode number of the initial PID namespace. */

uint64_t process_pid_namespace(void)
{
    struct stat st;
    if (stat("/proc/self/ns/pid", &st) < 0 || st.st_ino == INITIAL_PID_NAMESPACE)
        return 0;
    return st.st_ino;
}

/* Interpret the result `n` of reading a file of /proc/PID.  Return: as process_read_stat(). */
static int check_read(uint32_t pid, const char *name, ssize_t n)
{
    if (n == -EWOULDBLOCK)
        return -EWOULDBLOCK;
    if (n > 0)
        return 0;
    if (n == -ESRCH || (kill((pid_t)pid, 0) < 0 && errno == ESRCH))
        return -ESRCH;
    if (n == -ENOENT || n == -EACCES || n == -EPERM) /* hidepid=, or a security module. */
        return -EACCES;
    int error = n < 0 ? (int)-n : EIO;
    LOG_WARN_LIMITED("cannot read /proc; check the daemon's descriptor and memory limits",
                     "path=/proc/%u/%s error=\"%s\"", pid, name, strerror(error));
    return -error;
}

int process_read_file(uint32_t pid, const char *name, char *out, size_t size)
{
    return check_read(pid, name, proc_read(pid, name, out, size));
}

/* Return: 0, or -EIO. */
static int parse_stat(const char *text, struct stat_line *ret)
{
    *ret = (struct stat_line){.state = proc_stat_field(text, PROC_STAT_STATE)[0],
                              .parent = (uint32_t)proc_stat_number(text, PROC_STAT_PARENT),
                              .session = (uint32_t)proc_stat_number(text, PROC_STAT_SESSION),
                              .has_terminal = proc_stat_number(text, PROC_STAT_TERMINAL) != 0,
                              .start = proc_stat_number(text, PROC_STAT_START_TICKS),
                              .n_threads = (int)proc_stat_number(text, PROC_STAT_THREADS),
                              .exit_code = (int)proc_stat_number(text, PROC_STAT_EXIT_CODE)};
    proc_stat_name(text, ret->name);
    return proc_stat_field(text, PROC_STAT_START_TICKS)[0] != '\0' ? 0 : -EIO;
}

int process_read_stat(uint32_t pid, struct stat_line *ret)
{
    char text[PROC_STAT_BYTES];
    int r = check_read(pid, "stat", locked_proc_read(pid, "stat", text, sizeof text));
    return r < 0 ? r : parse_stat(text, ret);
}

/* Describe a process whose `stat` an exec has locked.  Its terminal stays unknown.
 * Return: as process_read_file(). */
static int read_in_exec(uint32_t pid, struct stat_line *ret)
{
    *ret = (struct stat_line){.state = 'S',
                              .parent = process_parent_of(pid),
                              .session = process_job_of((struct process_id){pid, 0}).session,
                              .start = process_seen_now(pid).start | PROCESS_IN_EXEC,
                              .n_threads = 1};
    int r = process_read_file(pid, "comm", ret->name, sizeof ret->name);
    ret->name[strcspn(ret->name, "\n")] = '\0';
    return r;
}

int process_read_status(uint32_t tid, struct status_lines *ret)
{
    char text[4096];
    int r = process_read_file(tid, "status", text, sizeof text);
    if (r < 0)
        return r;
    const char *ids = proc_value(text, "NSpid"); /* One for each namespace, the innermost last. */
    const char *last = memrchr(ids, '\t', strcspn(ids, "\n"));
    ret->is_init = strtoul(last != NULL ? last : ids, NULL, 10) == 1;
    ret->leader = (uint32_t)strtoul(proc_value(text, "Tgid"), NULL, 10);
    return ret->leader != 0 ? 0 : -EIO;
}

int process_open_pidfd(uint32_t pid)
{
    int fd = (int)syscall(SYS_pidfd_open, (pid_t)pid, 0u);
    if (fd >= 0)
        return fd;
    int error = errno;
    /* EINVAL and ENOENT mean that `pid` is a thread other than the main thread. */
    if (error == ESRCH || error == EINVAL || error == ENOENT)
        return -ESRCH;
    LOG_WARN_LIMITED("cannot open a pidfd; check the daemon's descriptor and memory limits",
                     "pid=%u error=\"%s\"", pid, strerror(error));
    return -error;
}

enum liveness pidfd_liveness(int pidfd)
{
    struct pollfd p = {.fd = pidfd, .events = POLLIN};
    int n = pidfd >= 0 ? poll(&p, 1, 0) : -1;
    return n < 0 ? UNKNOWN : n > 0 ? EXITED : RUNNING;
}

int process_read_running(uint32_t pid, int pidfd, struct stat_line *ret)
{
    int r = process_read_stat(pid, ret);
    if (r == -EWOULDBLOCK)
        r = read_in_exec(pid, ret);
    enum liveness liveness = pidfd_liveness(pidfd);
    /* The state is that of the main thread, which may exit before the other threads. */
    if (r == 0 && liveness == UNKNOWN && (ret->state == 'Z' || ret->state == 'X') &&
        ret->n_threads <= 1)
        liveness = EXITED;
    return liveness == EXITED ? -ESRCH : r;
}

struct process_job process_job_of(struct process_id id)
{
    pid_t group = getpgid((pid_t)id.pid), session = getsid((pid_t)id.pid);
    return (struct process_job){group > 0 ? (uint32_t)group : 0,
                                session > 0 ? (uint32_t)session : 0};
}

/* Get the wait status of a process that its parent has already reaped. */
static bool reaped_status(int pidfd, int *ret)
{
    struct pidfd_info_v0 info = {.mask = PIDFD_WANT_EXIT};
    if (ioctl(pidfd, PIDFD_GET_INFO_V0, &info) < 0 || (info.mask & PIDFD_WANT_EXIT) == 0)
        return false;
    *ret = info.exit_code;
    return true;
}

/* Get the wait status of a process that has exited but has not been reaped. */
static bool zombie_status(struct process_id id, int *ret)
{
    char text[PROC_STAT_BYTES];
    struct stat_line s;
    int fd = process_open_pidfd(id.pid);
    enum liveness liveness = pidfd_liveness(fd);
    if (fd >= 0)
        (void)close(fd);
    if (fd == -ESRCH || liveness == RUNNING)
        return false;
    /* A zombie cannot exec, and its parent may reap it while a helper thread waits for a CPU. */
    (void)(liveness == EXITED ? proc_read : locked_proc_read)(id.pid, "stat", text, sizeof text);
    if (parse_stat(text, &s) < 0 || !process_start_matches(id, s.start) || s.state != 'Z')
        return false;
    *ret = s.exit_code;
    return true;
}

static enum process_end end_of(int status)
{
    if (WIFSIGNALED(status))
        return PROCESS_KILLED;
    return WEXITSTATUS(status) == 0 ? PROCESS_ENDED_WELL : PROCESS_FAILED;
}

enum process_end process_read_end(struct process_id id, int pidfd)
{
    int status = 0;
    /* The third attempt covers a process that was reaped between the first two. */
    if (!reaped_status(pidfd, &status) && !zombie_status(id, &status) &&
        !reaped_status(pidfd, &status))
        return PROCESS_ENDED_WELL;
    return end_of(status);
}

enum process_end process_end_of(struct process_id id)
{
    int status = 0;
    return zombie_status(id, &status) ? end_of(status) : PROCESS_ENDED_WELL;
}

struct process_id process_seen_now(uint32_t pid)
{
    uint64_t tick_ns = NS_PER_S / (uint64_t)sysconf(_SC_CLK_TCK);
    struct timespec t;
    (void)clock_gettime(CLOCK_BOOTTIME, &t); /* Start times count suspends, even with `local`. */
    uint64_t boot_ns = (uint64_t)t.tv_sec * NS_PER_S + (uint64_t)t.tv_nsec;
    return (struct process_id){pid, PROCESS_SEEN | boot_ns / tick_ns};
}

bool process_has_user(uint32_t pid, int pidfd, uint32_t uid)
{
    struct pidfd_info_v0 info = {.mask = PIDFD_WANT_USERS};
    if (ioctl(pidfd, PIDFD_GET_INFO_V0, &info) < 0 || (info.mask & PIDFD_WANT_USERS) == 0)
        return false;
    char path[32];
    (void)snprintf(path, sizeof path, "/proc/%u/status", pid);
    return (uid == info.ruid || uid == info.suid) && access(path, R_OK) == 0;
}
