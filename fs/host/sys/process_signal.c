/* Checks when the processes of a job started, and signals them on behalf of a user. */
#include "fs/host/sys/process_internal.h"

#include "raftstore/base/proc.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#define PID_REUSE_TICKS 5u    /* The kernel cannot cycle through all pids in so few clock ticks. */
#define TICK_PIDS_MAX   4096u /* Nor can it start more processes in one tick. */
#define SIGHTINGS       8192u /* A collision only costs a read of /proc. */

static bool is_root_for(uint32_t pid, uint32_t uid)
{
    FILE *map = proc_open(pid, "uid_map");
    uint32_t inner, outer;
    bool is_root = false;
    while (map != NULL && !is_root && fscanf(map, "%u %u %*u", &inner, &outer) == 2)
        is_root = inner == 0 && outer == uid;
    if (map != NULL)
        proc_close(map);
    return is_root;
}

/* Check that the user `uid` may signal a process.  Return: as process_read_file(), or -EPERM. */
static int check_signal_permission(uint32_t pid, uint32_t uid)
{
    char text[1024];
    uint32_t real, saved;
    if (uid == 0 || (uid == getuid() && uid == geteuid())) /* The kernel's own check suffices. */
        return 0;
    int r = process_read_file(pid, "status", text, sizeof text);
    if (r < 0)
        return r;
    bool is_known = sscanf(proc_value(text, "Uid"), "%u %*u %u", &real, &saved) == 2;
    return (is_known && (uid == real || uid == saved)) || is_root_for(pid, uid) ? 0 : -EPERM;
}

/* Many children of a job can be in an exec at once.  This check saves most of the delays that their
 * locked `stat` files would cause. */
static bool is_in_exec(uint32_t pid)
{
    struct proc_memory memory = proc_memory(pid);
    return memory.total > 0 && memory.text == 0;
}

/* What the search for a job has learned about a process.  The mount polls the members of a job, and
 * must not wait for a helper thread each time.  The kernel gives /proc/PID a new inode for each
 * process, so the record is valid while that inode stays. */
struct sighting {
    uint32_t pid;
    uint64_t ino;
    struct timespec created; /* That of the inode, because inode numbers wrap around. */
    uint64_t ticks;          /* When the process was first seen. */
    uint64_t start;          /* 0 until it has been read. */
};

/* Return the record of the process that has `pid` now.  It is valid until the next call. */
static struct sighting *sighting_of(uint32_t pid)
{
    static struct sighting sightings[SIGHTINGS];
    struct sighting *s = &sightings[pid % SIGHTINGS];
    char path[32];
    struct stat st = {0};
    (void)snprintf(path, sizeof path, "/proc/%u", pid);
    if (stat(path, &st) < 0 || s->pid != pid || s->ino != st.st_ino ||
        s->created.tv_sec != st.st_ctim.tv_sec || s->created.tv_nsec != st.st_ctim.tv_nsec)
        *s = (struct sighting){pid, st.st_ino, st.st_ctim, process_ticks(process_seen_now(pid)), 0};
    return s;
}

struct job_origin job_origin_now(uint32_t pid)
{
    uint64_t ticks = process_seen_now(0).start - PROCESS_SEEN;
    pid_t session = pid != 0 ? getsid((pid_t)pid) : 0;
    return (struct job_origin){ticks, proc_last_pid(), session > 0 ? (uint32_t)session : 0};
}

bool process_started_since(uint32_t pid, struct job_origin origin)
{
    struct sighting *seen = sighting_of(pid);
    struct stat_line s;
    if (seen->start == 0) {
        if (is_in_exec(pid) || process_read_stat(pid, &s) < 0)
            return true;
        seen->start = s.start;
    }
    /* The subtraction also yields a large number for a PID that has wrapped around. */
    return seen->start != origin.ticks ? seen->start > origin.ticks
                                       : origin.last_pid - pid > TICK_PIDS_MAX;
}

/* Check that `id` still runs.  Return: as process_read_running(). */
static int check_running(struct process_id id, int pidfd)
{
    struct sighting *seen = sighting_of(id.pid);
    struct stat_line s;
    enum liveness liveness = pidfd_liveness(pidfd);
    if (liveness == EXITED)
        return -ESRCH;
    bool was_seen =
        (id.start & PROCESS_SEEN) != 0 && seen->ticks <= process_ticks(id) + PID_REUSE_TICKS;
    if ((liveness == RUNNING && was_seen) || (seen->start == 0 && is_in_exec(id.pid)))
        return 0;
    /* Without a pidfd, only `stat` shows whether the process is a zombie. */
    if (liveness == UNKNOWN || seen->start == 0) {
        int r = process_read_running(id.pid, pidfd, &s);
        if (r < 0 || (s.start & PROCESS_IN_EXEC) != 0)
            return r;
        seen->start = s.start;
    }
    return process_start_matches(id, seen->start) ? 0 : -ESRCH;
}

int process_signal(struct process_id id, uint32_t uid, int number)
{
    int fd = id.pid == 0 ? -ESRCH : process_open_pidfd(id.pid);
    if (fd == -ESRCH)
        return fd;
    int r = check_running(id, fd);
    if (r == 0)
        r = check_signal_permission(id.pid, uid);
    /* Without a pidfd, the check of the start time just above is what guards against pid reuse. */
    if (r == 0 && (fd >= 0 ? syscall(SYS_pidfd_send_signal, fd, number, NULL, 0u)
                           : kill((pid_t)id.pid, number)) < 0)
        r = -errno;
    if (fd >= 0)
        (void)close(fd);
    return r;
}

int process_probe_signal(uint32_t pid, int pidfd, uint32_t uid)
{
    int r = uid == 0 || process_has_user(pid, pidfd, uid) ? 0 : check_signal_permission(pid, uid);
    return r == 0 && syscall(SYS_pidfd_send_signal, pidfd, 0, NULL, 0u) < 0 ? -errno : r;
}
